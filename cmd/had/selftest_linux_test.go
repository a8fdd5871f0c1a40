//go:build integration && release

package main

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/vip"
	"hacluster/vip/stack"
	"hacluster/vip/viptest"
)

func newSelftestIn(nw *viptest.Network, ns string, address netip.Prefix) *selftest {
	cmd := &selftest{spec: vip.Spec{Address: address}, holdFor: 3 * time.Second, progress: io.Discard}
	nw.In(ns, func() (err error) {
		cmd.network, err = stack.Open(slog.New(slog.DiscardHandler))
		return err
	})
	nw.T.Cleanup(func() { cmd.network.Close() })
	return cmd
}

// writerFunc lets a test react to the progress of a self-test.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// startNeighbor runs --listen on the client until it has served one check, and returns its result.
func startNeighbor(nw *viptest.Network, address netip.Prefix) <-chan error {
	neighbor := newSelftestIn(nw, nw.Client, address)
	printed := make(chan struct{}, 2)
	neighbor.progress = writerFunc(func() { printed <- struct{}{} })
	result := make(chan error, 1)
	go func() {
		result <- testutil.InNamespace(nw.Client, func() error { return neighbor.actAsNeighbor(nw.T.Context(), "7402") })
	}()
	select {
	case <-printed:
	case err := <-result:
		nw.T.Fatal(err)
	}
	return result
}

func TestSelftestWithNeighbor(t *testing.T) {
	for _, address := range []netip.Prefix{viptest.V4, viptest.V6} {
		t.Run(address.Addr().String(), func(t *testing.T) {
			t.Parallel()
			nw := viptest.New(t)
			neighbor := startNeighbor(nw, address)
			cmd := newSelftestIn(nw, nw.N1, address)
			cmd.neighbor = "198.18.0.3:7402"
			nw.In(nw.N1, func() error {
				scan, err := net.Dial("tcp", cmd.neighbor) // A port scan must not end the neighbor.
				if err != nil {
					return err
				}
				scan.Close()
				cmd.run(t.Context())
				return nil
			})
			for _, check := range cmd.report.Checks {
				t.Logf("%+v", check)
				if check.Result != outcomePassed {
					t.Fatalf("check %s did not pass", check.ID)
				}
			}
			viptest.Must(t, <-neighbor)
			if cmd.report.Result != outcomePassed || nw.HasAddress(nw.N1, address) || nw.CachedMAC(address.Addr()) != "" {
				t.Errorf("result %s; the address or its cache entry may remain", cmd.report.Result)
			}
		})
	}
}

func TestSelftestNoticesLostAnnouncements(t *testing.T) {
	t.Parallel()
	nw := viptest.New(t)
	nw.IP(nw.N1, "neigh", "add", "198.18.0.3", "lladdr", nw.MAC(nw.Client), "dev", "eth0")
	nw.IP(nw.Client, "neigh", "add", "198.18.0.1", "lladdr", nw.MAC(nw.N1), "dev", "eth0")
	nw.IP(nw.Switch, "link", "set", "p3", "type", "bridge_slave", "bcast_flood", "off")
	neighbor := startNeighbor(nw, viptest.V4)
	cmd := newSelftestIn(nw, nw.N1, viptest.V4)
	cmd.neighbor = "198.18.0.3:7402"
	nw.In(nw.N1, func() error {
		if got := cmd.check(t.Context(), neighborLearns,
			func() finding { return cmd.checkNeighbor(t.Context()) }); got != outcomeFailed {
			t.Errorf("got %+v", cmd.report.Checks)
		}
		return nil
	})
	if err := <-neighbor; err == nil {
		t.Error("the neighbor reported success")
	}
}

func TestSelftestNoticesLostAddress(t *testing.T) {
	t.Parallel()
	nw := viptest.New(t)
	cmd := newSelftestIn(nw, nw.N1, viptest.V4)
	defer time.AfterFunc(time.Second, func() { _ = cmd.network.VIPs.Remove(cmd.spec) }).Stop()
	nw.In(nw.N1, func() error {
		if got := cmd.check(t.Context(), addressHeld,
			func() finding { return cmd.checkHold(t.Context()) }); got != outcomeFailed {
			t.Errorf("got %+v", cmd.report.Checks)
		}
		return nil
	})
}

func TestSelftestRefusesUsedAddress(t *testing.T) {
	nw := viptest.New(t)
	for _, address := range []string{"198.18.0.1/24", "198.18.0.2/24"} {
		if newSelftestIn(nw, nw.N1, netip.MustParsePrefix(address)).requireUnusedAddress(t.Context()) == nil {
			t.Errorf("%s was accepted", address)
		}
	}
}

func TestInterruptedSelftestRemovesAddress(t *testing.T) {
	nw := viptest.New(t)
	cmd := newSelftestIn(nw, nw.N1, viptest.V4)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	cmd.progress = writerFunc(func() {
		if nw.HasAddress(nw.N1, viptest.V4) {
			interrupt()
		}
	})
	nw.In(nw.N1, func() error {
		cmd.run(ctx)
		return nil
	})
	if cmd.report.Result != outcomeInterrupted || nw.HasAddress(nw.N1, viptest.V4) {
		t.Errorf("the address may remain after %+v", cmd.report)
	}
}
