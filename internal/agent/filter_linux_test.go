//go:build integration

package agent

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/vip/filter"
	"hacluster/vip/stack"
)

var currentTurn sync.Mutex

// takeTurns is like t.Parallel, but its callers do not run beside each other. Each of them sends 1,000 packets a second and
// depends on a short lease. With the race detector, several of them need more than two processors.
func takeTurns(t *testing.T) {
	t.Parallel()
	currentTurn.Lock()
	t.Cleanup(currentTurn.Unlock)
}

// When the agent is frozen, the kernel enforces the lease: the owner stops answering IP and ARP before the
// takeover. It must not answer again when the agent thaws (S1).
func TestFrozenOwnerIsSilentAfterExpiry(t *testing.T) {
	takeTurns(t)
	g := startVIPCluster(t, filterTiming)
	if l := g.nodes["b"].agent.timing.Current(); l.Layer != lease.Filter {
		t.Fatalf("the kernel lease in force is %s", l.Layer)
	}
	g.moveToChildProcess()
	restarted := clock.Now()
	g.waitForVIP("a")
	g.waitForOtherLeader("a")
	g.waitFor("the previous agent's extended lease has expired", func() error {
		if left := g.nodes["w"].agent.timing.Current().Longest - clock.Now().Sub(restarted); left > 0 {
			return fmt.Errorf("%v left", left)
		}
		return nil
	})
	p := g.ping(time.Millisecond)
	defer p.close()
	g.waitForReplies(p, "a", 20)
	g.nodes["b"].stop() // without a takeover, the client keeps sending to the frozen node
	_, n := p.repliesFrom("a")
	g.waitForReplies(p, "a", n+50)
	frozen := clock.Now()
	if err := g.child.Process.Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	d := g.nodes["w"].agent.timing.Current().ExtendedLease // the lease while one of three voters is down
	g.waitFor("the lease has expired", func() error {
		if left := d - clock.Now().Sub(frozen) + 100*time.Millisecond; left > 0 {
			return fmt.Errorf("%v left", left)
		}
		return nil
	})
	last, _ := p.repliesFrom("a")
	t.Logf("lease %v: the frozen owner answered last %v after the freeze", d, last.Sub(frozen))
	if last.Sub(frozen) > d {
		t.Errorf("the frozen owner answered %v after the freeze; its lease lasted %v at most (S1)", last.Sub(frozen), d)
	}
	if g.hasARPResponder() {
		t.Error("a node still answers ARP for the VIP (S1)")
	}
	g.nodes["b"].start()
	g.waitForReplies(p, "b", 20)
	_, before := p.repliesFrom("a")
	if err := g.child.Process.Signal(unix.SIGCONT); err != nil {
		t.Fatal(err)
	}
	thawed := clock.Now()
	g.waitFor("the thawed node has taken its address away", func() error {
		if clock.Now().Sub(thawed) < 500*time.Millisecond {
			return errors.New("the observation period is not over")
		}
		if out := sh(t, "ip", "-n", netnsName(t, "a"), "-4", "-o", "addr"); strings.Contains(out, testVIP.Addr().String()) {
			return errors.New(out)
		}
		return nil
	})
	if _, after := p.repliesFrom("a"); after != before {
		t.Errorf("the thawed node answered %d times (S1)", after-before)
	}
}

// A restart of the agent leaves the filter open, so no packet is lost (L3).
func TestAgentRestartLosesNoPackets(t *testing.T) {
	takeTurns(t)
	g := startVIPCluster(t, lanTiming)
	g.waitForOtherLeader("a")
	p := g.ping(time.Millisecond)
	defer p.close()
	g.waitForReplies(p, "a", 100)
	for range 3 {
		g.nodes["a"].stop()
		shown := sh(t, "ip", "-n", netnsName(t, "a"), "-o", "addr", "show", "to", testVIP.Addr().String())
		if !regexp.MustCompile(`valid_lft [3-9]sec`).MatchString(shown) {
			t.Errorf("the address goes before the lease that the next agent inherits: %s", shown)
		}
		g.nodes["a"].start()
		_, n := p.repliesFrom("a")
		g.waitForReplies(p, "a", n+500)
	}
	g.wantAllAnsweredBy(p, "a")
}

// Each restart of nftables.service flushes the rule set. Clients must not be affected. The owner restores the
// filter with its next renewal, and other nodes with their periodic check. TestFilterRestoreLatency has a strict
// time limit.
func TestFlushedFilterIsRestored(t *testing.T) {
	takeTurns(t)
	checkFilterRestored(t, lanTiming+"\nlease_enforcement = \"gate\"", ioTimeout)
}

// checkFilterRestored damages the filter in several ways. The owner must repair a flush within limit.
func checkFilterRestored(t *testing.T, timing string, limit time.Duration) {
	g := startVIPCluster(t, timing)
	g.waitForOtherLeader("a")
	p := g.ping(time.Millisecond)
	defer p.close()
	g.waitForReplies(p, "a", 100)
	for i, damage := range []string{"flush ruleset", "delete table inet had", "flush table arp had"} {
		for _, node := range []string{"a", "b"} {
			g.nft(node, damage)
			flushed := time.Now()
			g.waitFor(fmt.Sprintf("%s on %s is fixed", damage, node), func() error { return g.checkFilter(node, node == "a") })
			t.Logf("%s on %s: fixed after %v", damage, node, time.Since(flushed).Round(time.Millisecond))
			if node == "a" && i == 0 && time.Since(flushed) > limit {
				t.Errorf("the owner's filter was missing for %v", time.Since(flushed))
			}
		}
	}
	g.wantAllAnsweredBy(p, "a")
}

// A VIP remains for one second after its lease has expired, while another node may already have it. It must
// stay silent even if a flush removes the filter (S1).
func TestExpiredVIPStaysSilentAfterFlush(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
	a, p := g.nodes["a"].agent, g.ping(time.Millisecond)
	defer p.close()
	g.waitForReplies(p, "a", 100)
	g.nodes["b"].stop()
	g.nodes["w"].stop()
	var ended time.Time
	g.waitFor("a full pass has seen the expiry", func() error {
		if ended.IsZero() && a.leases.Remaining() == 0 {
			ended = a.clock()
		}
		if ended.IsZero() || a.reconciler.lastFullPassTime().Sub(ended) < 50*time.Millisecond {
			return errors.New("not yet")
		}
		return nil
	})
	_, before := p.repliesFrom("a")
	g.nft("a", "flush ruleset")
	g.waitFor("the address is gone, and nothing is muted", func() error {
		if left := sh(t, "ip", "-n", netnsName(t, "a"), "-o", "addr", "show", "to", testVIP.Addr().String()); left != "" {
			return errors.New(left)
		}
		if tables := g.nft("a", "list", "tables"); strings.Contains(tables, "-mute") {
			return errors.New(tables)
		}
		return nil
	})
	if _, n := p.repliesFrom("a"); n != before {
		t.Errorf("it answered %d times without a lease", n-before)
	}
}

// A switchover closes the old owner's filter, and `had release` removes all of the agent's tables.
func TestSwitchoverClosesFilterAndReleaseRemovesIt(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, fastTiming)
	g.mustWrite(api.MoveRequest{Group: "web", Node: "b"})
	g.waitForVIP("b")
	if err := g.checkFilter("a", false); err != nil { // closed now, without waiting for the expiry
		t.Error(err)
	}
	p := g.ping(time.Millisecond)
	defer p.close()
	g.waitForReplies(p, "b", 50)
	if _, n := p.repliesFrom("a"); n != 0 {
		t.Errorf("a answered %d times (S1)", n)
	}
	for _, name := range []string{"a", "b"} {
		g.nodes[name].stop()
		err := inNetns(netnsName(t, name), func() error {
			s, err := stack.Open(discard())
			if err != nil {
				return err
			}
			_, err = s.Release()
			return errors.Join(err, s.TakeDown(), s.Close())
		})
		if out := g.nft(name, "list", "tables"); err != nil || strings.Contains(out, filter.TableName) {
			t.Errorf("%s: %v, tables left: %s", name, err, out)
		}
	}
	if g.hasARPResponder() {
		t.Error("a node still answers ARP after the release")
	}
}

// Connections that cannot be drained are reset, so that an idle client learns of a switchover or of the group going
// offline. TestConnectionResetLatency has a strict time limit.
func TestSwitchoverResetsConnections(t *testing.T) {
	t.Parallel()
	checkConnectionsReset(t, ioTimeout)
}

// checkConnectionsReset checks that a client gets the reset within limit after the last reply from the VIP.
func checkConnectionsReset(t *testing.T, limit time.Duration) {
	g := startVIPCluster(t, lanTiming)
	server := map[string]net.Listener{}
	for _, name := range []string{"a", "b"} {
		if err := inNetns(netnsName(t, name), func() (err error) {
			server[name], err = net.Listen("tcp", ":80")
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { server[name].Close() })
	}
	for _, step := range []struct {
		from string
		w    api.Request
	}{{"a", api.MoveRequest{Group: "web", Node: "b"}},
		{"b", api.GroupStateRequest{Offline: true, Group: "web"}}} {
		g.waitForVIP(step.from)
		var c net.Conn
		if err := inNetns(g.client, func() (err error) {
			c, err = silentDialer.Dial("tcp", netip.AddrPortFrom(testVIP.Addr(), 80).String())
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		p := g.ping(time.Millisecond)
		g.waitForReplies(p, step.from, 20)
		ended := make(chan error, 1)
		var at time.Time
		go func() {
			_, err := c.Read(make([]byte, 1))
			at = clock.Now()
			ended <- err
		}()
		g.mustWrite(step.w)
		select {
		case err := <-ended:
			last, _ := p.repliesFrom(step.from)
			t.Logf("%s: %v, %v after its last answer", step.w.Info().Endpoint, err, at.Sub(last))
			if !errors.Is(err, unix.ECONNRESET) || at.Sub(last) > limit {
				t.Errorf("%s: the connection ended with %v, %v after the last answer of %s", step.w.Info().Endpoint,
					err, at.Sub(last), step.from)
			}
		case <-time.After(ioTimeout):
			t.Errorf("%s: the client still waits", step.w.Info().Endpoint)
		}
		p.close()
	}
}

// If the lease depends on the filter and the filter cannot be installed, the owner gives up its VIP and
// reports the reason. Another node takes over.
func TestOwnerWithoutFilterFailsOver(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, fastTiming)
	g.nft("a", "delete table inet had; add table inet had; add chain inet had mine") // now a foreign table
	g.waitForVIP("b")
	if out := sh(t, "ip", "-n", netnsName(t, "a"), "-4", "-o", "addr"); strings.Contains(out, testVIP.Addr().String()) {
		t.Errorf("a still has it: %s", out)
	}
	if ok, why := g.nodes["a"].agent.vips.filter.IsUsable(); ok || !strings.Contains(why, "not created by had") {
		t.Errorf("a reports filter support %v, %q", ok, why)
	}
}

// lease_enforcement is changed back and forth while the VIP is in use. The timing must follow, and no packet may
// be lost.
func TestLeaseEnforcementChangeLosesNoPackets(t *testing.T) {
	takeTurns(t)
	checkLeaseEnforcementChange(t, fastTiming)
}

// checkLeaseEnforcementChange switches lease_enforcement several times. timing holds the other timing keys.
func checkLeaseEnforcementChange(t *testing.T, timing string) {
	g := startVIPCluster(t, timing)
	g.waitForOtherLeader("a")
	p := g.ping(time.Millisecond)
	defer p.close()
	layers := []string{"address", "gate", "address", "auto"}
	for _, layer := range layers {
		g.apply(fmt.Sprintf("%s\nlease_enforcement = %q", timing, layer))
		g.waitFor("a uses "+layer, func() error {
			if l := g.nodes["a"].agent.timing.Current().Layer; (l == lease.Filter) != (layer != "address") {
				return errors.New(string(l))
			}
			out := g.nft("a", "list", "tables")
			if there := strings.Contains(out, filter.TableName); there != (layer != "address") {
				return fmt.Errorf("tables: %s", out)
			}
			return nil
		})
		_, n := p.repliesFrom("a")
		g.waitForReplies(p, "a", n+3000) // longer than any lifetime that the previous setting may have left
		t.Logf("%s: longest without an answer so far: %v", layer, p.longestGap())
	}
	g.wantAllAnsweredBy(p, "a")
}

// Even a short suspend invalidates the lease.
func TestVIPIsRestoredAfterSuspend(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
	g.waitForOtherLeader("a")
	g.nodes["a"].slept.Store(int64(100 * time.Millisecond))
	g.waitFor("the address was taken away and put back under another lease", func() error {
		if g.nodes["a"].agent.deadline.suspend.Total() == 0 {
			return errors.New("not noticed")
		}
		return g.checkFilter("a", true)
	})
	g.waitForVIP("a")
}
