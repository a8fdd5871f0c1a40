//go:build integration

package vip

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

// Add and Remove delete a foreign copy, which would outlive the lease. Renew and Sweep leave it alone.
func TestAddReplacesForeignAddress(t *testing.T) {
	t.Parallel()
	for _, shape := range []string{"as a host address", "with its subnet", "on another interface"} {
		t.Run(shape, func(t *testing.T) {
			w := newFixture(t)
			for _, s := range w.specs() {
				dev, prefix := "eth0", s.Address.String()
				switch shape {
				case "as a host address":
					prefix = s.hostPrefix().String()
				case "on another interface":
					dev = "lo"
				}
				set := func() { t.Helper(); w.IP(w.N1, "addr", "add", prefix, "dev", dev, "nodad") }
				set()
				if err := w.m1.Renew([]Spec{s}, 10*time.Second); !errors.Is(err, ErrForeign) {
					t.Errorf("Renew = %v, want ErrForeign", err)
				}
				if ok, err := w.m1.Present(s); ok || !errors.Is(err, ErrForeign) || !strings.Contains(err.Error(), dev) {
					t.Errorf("Present = %v, %v, want ErrForeign with %s", ok, err, dev)
				}
				swept, err := w.m1.Sweep(func(netip.Prefix) bool { return false })
				if err != nil || len(swept) != 0 {
					t.Errorf("Sweep = %v, %v", swept, err)
				}
				show := func() string { t.Helper(); return w.IP(w.N1, "-o", "addr", "show", "to", s.Address.Addr().String()) }
				if line := show(); !strings.Contains(line, "forever") || strings.Contains(line, "deprecated") {
					t.Errorf("what was set by hand was touched: %q", line)
				}
				viptest.Must(t, w.m1.Add(s, 10*time.Second))
				if line := show(); strings.Count(line, "\n") != 1 || !strings.Contains(line, "deprecated") ||
					!strings.Contains(line, "eth0") {
					t.Errorf("it is not replaced: %q", line)
				}
				if ok, err := w.m1.Present(s); !ok || err != nil {
					t.Errorf("Present = %v, %v after Add", ok, err)
				}
				viptest.Must(t, w.m1.Remove(s))
				set()
				viptest.Must(t, w.m1.Remove(s))
				if line := show(); line != "" {
					t.Errorf("it is there after Remove: %q", line)
				}
			}
		})
	}
}

// The node's own address is a secondary of the foreign copy here, and must not be removed with it.
func TestReplacingForeignAddressKeepsSecondaries(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	own := "198.18.0.1/24"
	w.IP(w.N1, "addr", "del", own, "dev", "eth0")
	w.IP(w.N1, "addr", "add", w.v4.Address.String(), "dev", "eth0")
	w.IP(w.N1, "addr", "add", own, "dev", "eth0")
	sysctl := func(value string) {
		testutil.Run(t, "ip", "netns", "exec", w.N1, "sh", "-c",
			"for i in all eth0; do echo "+value+" >/proc/sys/net/ipv4/conf/$i/promote_secondaries; done")
	}
	sysctl("0")
	if err := w.m1.Add(w.v4, 10*time.Second); !errors.Is(err, ErrForeign) ||
		!strings.Contains(err.Error(), "sysctl net.ipv4.conf.eth0.promote_secondaries=1") {
		t.Errorf("Add = %v", err)
	}
	if !strings.Contains(w.IP(w.N1, "addr"), own) {
		t.Fatal("the address of the node is gone")
	}
	sysctl("1")
	viptest.Must(t, w.m1.Add(w.v4, 10*time.Second))
	if !strings.Contains(w.IP(w.N1, "addr"), own) {
		t.Error("the address of the node is gone")
	}
}
