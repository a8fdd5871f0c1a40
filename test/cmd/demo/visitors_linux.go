package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

const (
	userCount  = 10
	buyerCount = 5
	userPause  = 200 * time.Millisecond // between a response and the user's next request
)

// visitors are the simulated people who use the service during the demo.
type visitors struct {
	lab   *lab.Lab
	users *lab.Users // They are logged in, and request a quick page.

	ledger     *lab.Ledger // It counts the orders of the buyers. Only the shop takes orders, so it can be nil.
	stopBuyers func()
	hasUploads bool
	uploads    []int // The orders whose upload the shop has confirmed, and has not lost so far.
}

// impact is what the visitors have noticed of one event.
type impact struct {
	longestWait                     time.Duration
	failed, storedTwice, lostLogins int
	lostUploads                     []int
}

func (d *demo) startVisitors(c *e2e.Cluster) (_ *visitors, err error) {
	v := &visitors{lab: c.Lab, hasUploads: d.hasUploads()}
	url := fmt.Sprintf("http://%s:%d", c.VIP.Addr(), e2e.Port)
	if d.service == "tomcat" {
		url += "/shop"
		if v.ledger, err = lab.StartLedger(c.Lab.Client()); err != nil {
			return nil, err
		}
		v.stopBuyers = v.ledger.StartBuyers(url+"/order", buyerCount)
	}
	v.users = lab.StartUsers(lab.UserOptions{From: c.Lab.Client(), URL: url + "/session", Count: userCount,
		Pause: userPause, Timeout: time.Minute, RepeatsPosts: true})
	return v, nil
}

func (v *visitors) close() {
	v.users.Close()
	if v.ledger != nil {
		v.stopBuyers()
		v.ledger.Close()
	}
}

// waitServed waits until no visitor is still waiting because of an earlier event.
func (v *visitors) waitServed(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for !v.users.Answered(time.Second) {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("waiting until all users are served (%s): %w", v.users.Report(), ctx.Err())
		}
	}
	if v.ledger == nil {
		return nil
	}
	return v.ledger.WaitResults(ctx)
}

// takeImpact returns what has happened since the previous call. An upload is lost if the owner lacks it.
func (v *visitors) takeImpact(owner *lab.Node) impact {
	users := v.users.Report()
	v.users.Mark()
	i := impact{longestWait: users.Outage, failed: users.Failed, storedTwice: users.Repeated, lostLogins: users.Lost}
	if v.ledger == nil {
		return i
	}

	orders := v.ledger.TakeReport()
	i.failed += orders.Failed
	i.storedTwice += len(orders.StoredTwice)
	if !v.hasUploads {
		return i
	}

	var present []int
	for _, number := range slices.Concat(v.uploads, orders.Numbers) {
		if info, err := os.Stat(filepath.Join(locateUploads(v.lab, owner), strconv.Itoa(number))); err == nil && info.Size() > 0 {
			present = append(present, number)
		} else {
			i.lostUploads = append(i.lostUploads, number)
		}
	}
	v.uploads = present
	return i
}
