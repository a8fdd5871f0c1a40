//go:build windows && wine

package vip

import (
	"net/netip"
	"os/exec"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/windows"
)

// Wine cannot change addresses, so test builds with the tag "wine" run the Linux host's ip command instead.
// This exercises the sequence of calls, but proves nothing about Windows itself.

func initAddress(*windows.MibUnicastIpAddressRow) error { return nil }

func createAddress(r *windows.MibUnicastIpAddressRow) error { return runIP("replace", r) }

// renewals tracks the renewals that run in the background. Wine needs up to a second to start a program, and
// an agent that blocked that long would appear frozen.
var renewals struct {
	sync.Mutex
	ends map[netip.Addr]chan struct{}
}

func renewAddress(r *windows.MibUnicastIpAddressRow) error {
	renewals.Lock()
	defer renewals.Unlock()
	a := fromSockaddr(r.Address)
	next := *r
	if renewals.ends[a] != nil {
		return nil // a renewal is already running
	}
	if renewals.ends == nil {
		renewals.ends = map[netip.Addr]chan struct{}{}
	}
	end := make(chan struct{})
	renewals.ends[a] = end
	go func() {
		defer close(end)
		_ = runIP("change", &next)
		renewals.Lock()
		defer renewals.Unlock()
		delete(renewals.ends, a)
	}()
	return nil
}

// deleteAddress first waits for a running renewal, which would recreate the address.
func deleteAddress(r *windows.MibUnicastIpAddressRow) error {
	renewals.Lock()
	end := renewals.ends[fromSockaddr(r.Address)]
	renewals.Unlock()
	if end != nil {
		<-end
	}
	return runIP("del", r)
}

// runIP runs "ip address" and polls the address table for the result, because Wine reports no exit status.
func runIP(verb string, r *windows.MibUnicastIpAddressRow) error {
	on := windows.MibIfRow2{InterfaceIndex: r.InterfaceIndex}
	if err := windows.GetIfEntry2Ex(windows.MibIfEntryNormal, &on); err != nil {
		return err
	}
	own := addressRow{MibUnicastIpAddressRow: *r}
	args := []string{"/unix", "/usr/sbin/ip", "address", verb,
		netip.PrefixFrom(own.addr(), int(r.OnLinkPrefixLength)).String(), "dev", windows.UTF16ToString(on.Alias[:])}
	if verb != "del" {
		args = append(args, "valid_lft", strconv.Itoa(int(r.ValidLifetime)), "preferred_lft", "0")
	}
	_ = exec.Command("start", args...).Run()
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		copies, err := findCopies(own.addr())
		present, wantPresent := len(copies) > 0, verb != "del"
		if err != nil || present == wantPresent {
			return err
		}
	}
	return nil
}
