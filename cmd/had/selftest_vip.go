package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/vip"
)

var (
	addressUsable   = selftestCheck{"address-usable", "an added address is usable"}
	addressRemoved  = selftestCheck{"address-removed", "the address can be removed"}
	neighborLearns  = selftestCheck{"neighbor-learns", "a neighbor learns the address"}
	renewalMissing  = selftestCheck{"renewal-of-missing-address", "renewal of a missing address"}
	addressExpires  = selftestCheck{"address-expires", "an address that is not renewed expires"}
	addressNotEarly = selftestCheck{"address-not-early", "an address does not expire early"}
	addressHeld     = selftestCheck{"address-held", "a renewed address keeps its connections"}
)

const (
	// The shortest lifetime that the agent sets, and the longest interval at which it renews that lifetime.
	holdLifetime        = time.Second
	holdRenewalInterval = 300 * time.Millisecond
	// maxEarlyExpiry is how early an address may expire. More would leave too little time for a delayed renewal.
	maxEarlyExpiry = 250 * time.Millisecond
)

// checkVIP adds, announces, renews and removes a VIP as the agent would, and saves whether the agent can rely on
// address lifetimes. It always reports every check, so that scripts find the same IDs.
func (cmd *selftest) checkVIP(ctx context.Context) {
	var skip error
	if !cmd.spec.Address.IsValid() {
		skip = skipReason("give an unused address, as in had selftest 10.0.0.250/24")
	}
	check := func(c selftestCheck, run func() finding) outcome {
		if skip != nil {
			run = func() finding { return finding{err: skip} }
		}
		return cmd.check(ctx, c, run)
	}
	if check(addressUsable, cmd.checkUsable) == outcomeFailed {
		skip = skipReason("the address could not be added")
	}
	if check(addressRemoved, cmd.checkRemoval) == outcomeFailed {
		skip = skipReason("the address could not be removed")
	}
	check(neighborLearns, func() finding { return cmd.checkNeighbor(ctx) })
	if checkRenewalOfMissing != nil {
		check(renewalMissing, func() finding { return checkRenewalOfMissing(cmd.spec) })
	}
	var expiry vip.ExpiryRange
	expires := check(addressExpires, func() (f finding) {
		expiry, f.err = cmd.network.VIPs.MeasureExpiry(ctx, cmd.spec)
		f.seen = fmt.Sprintf("up to %v after its lifetime", expiry.Late.Round(time.Millisecond))
		f.measurements = map[string]int64{"late_ms": expiry.Late.Milliseconds()}
		return f
	})
	notEarly := check(addressNotEarly, func() finding {
		if expires != outcomePassed {
			return finding{err: skipReason("the expiry could not be measured")}
		}
		return judgeEarlyExpiry(expiry.Early)
	})
	held := check(addressHeld, func() finding { return cmd.checkHold(ctx) })

	if cmd.spec.Address.IsValid() {
		if err := cmd.network.VIPs.Remove(cmd.spec); err != nil {
			cmd.fail(selftestCheck{"cleanup", "the test address is removed"}, err)
		}
	}
	// A run that proves nothing leaves the previous result in place.
	unreliable := expires == outcomeFailed || notEarly == outcomeFailed || held == outcomeFailed
	if unreliable || held == outcomePassed {
		if err := vip.SaveExpiryDelay(expiry.Late, unreliable); err != nil {
			cmd.fail(selftestCheck{"result-saved", "the result is saved"}, err)
		}
	}
}

// fail records a failure outside the regular checks, even after an interruption.
func (cmd *selftest) fail(check selftestCheck, err error) {
	cmd.check(context.Background(), check, func() finding { return finding{err: err} })
}

// checkUsable adds the VIP and measures how long it takes until a program can listen on it.
func (cmd *selftest) checkUsable() finding {
	began := time.Now()
	l, err := cmd.addAndListen(time.Minute)
	if err != nil {
		return finding{err: err}
	}
	took := time.Since(began).Round(time.Millisecond)
	return finding{fmt.Sprintf("after %v", took), map[string]int64{"usable_ms": took.Milliseconds()}, l.Close()}
}

func (cmd *selftest) checkRemoval() finding {
	return finding{seen: "gone", err: cmd.network.VIPs.Remove(cmd.spec)}
}

// addAndListen adds the VIP and listens on it as soon as the operating system allows.
func (cmd *selftest) addAndListen(lifetime time.Duration) (net.Listener, error) {
	if err := cmd.network.VIPs.Add(cmd.spec, lifetime); err != nil {
		return nil, err
	}
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		l, err := net.Listen("tcp", netip.AddrPortFrom(cmd.spec.Address.Addr(), 0).String())
		if err == nil || time.Since(began) > 10*time.Second {
			return l, err
		}
	}
}

func judgeEarlyExpiry(early time.Duration) finding {
	early = early.Round(time.Millisecond)
	f := finding{seen: fmt.Sprintf("up to %v before its lifetime ends", early),
		measurements: map[string]int64{"early_ms": early.Milliseconds()}}
	if early > maxEarlyExpiry {
		f.err = fmt.Errorf("the address was removed %v before its lifetime ended (limit: %v)", early, maxEarlyExpiry)
	}
	return f
}

// checkHold renews the VIP with the shortest lifetime for cmd.holdFor, and sends data through one connection to it.
func (cmd *selftest) checkHold(ctx context.Context) finding {
	fmt.Fprintf(cmd.progress, "%-12s holding the address for %v\n", "...", cmd.holdFor)
	l, err := cmd.addAndListen(15 * time.Second)
	if err != nil {
		return finding{err: err}
	}
	defer l.Close()
	client, err := net.DialTimeout("tcp", l.Addr().String(), 5*time.Second)
	if err != nil { // Seen with IPv6 on a busy machine, probably because Linux had not yet added the local route.
		client, err = net.DialTimeout("tcp", l.Addr().String(), 5*time.Second)
	}
	if err != nil {
		return finding{err: err}
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		return finding{err: err}
	}
	defer server.Close()

	began := time.Now()
	var renewals int64
	for previous := began; time.Since(began) < cmd.holdFor; renewals++ {
		now := time.Now()
		// The lifetime is rounded down to whole seconds.
		err := cmd.network.VIPs.Renew([]vip.Spec{cmd.spec}, holdLifetime+900*time.Millisecond)
		interval := time.Since(previous).Round(time.Millisecond)
		if err != nil && interval > holdLifetime-maxEarlyExpiry {
			return finding{err: skipReason(fmt.Sprintf("this machine was too busy to renew the address for %v. "+
				"Run the test again", interval))}
		}
		if err == nil {
			err = errors.Join(sendByte(client, server), sendByte(server, client))
		}
		if err != nil {
			held := time.Since(began).Round(time.Millisecond)
			return finding{err: fmt.Errorf("failed after %v: %w", held, err),
				measurements: map[string]int64{"held_ms": held.Milliseconds(), "renewals": renewals}}
		}
		previous = now
		if !clock.Sleep(ctx, holdRenewalInterval-time.Since(now)) {
			return finding{err: ctx.Err()}
		}
	}
	return finding{seen: fmt.Sprintf("for %v, with %d renewals", cmd.holdFor, renewals),
		measurements: map[string]int64{"held_ms": time.Since(began).Milliseconds(), "renewals": renewals}}
}

// sendByte passes one byte between the two ends of a connection.
func sendByte(from, to net.Conn) error {
	b := []byte{0}
	if _, err := from.Write(b); err != nil {
		return err
	}
	if err := to.SetReadDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	_, err := io.ReadFull(to, b)
	return err
}
