//go:build integration

package health

import (
	"context"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

func TestTentativeAddressIsNotLocal(t *testing.T) {
	here, _ := testutil.NewNamespacePair(t)
	testutil.Run(t, "ip", "-n", here, "link", "set", "lo", "up")
	testutil.Run(t, "ip", "-n", here, "address", "add", "fd00::1/64", "dev", "eth0", "nodad")
	testutil.Run(t, "ip", "-n", here, "address", "add", "fd00::2/64", "dev", "eth0", "nodad", "preferred_lft", "0")
	testutil.Run(t, "ip", "netns", "exec", here, "sh", "-c", "echo 1000 >/proc/sys/net/ipv6/conf/eth0/dad_transmits")
	testutil.Run(t, "ip", "-n", here, "address", "add", "fd00::3/64", "dev", "eth0")
	err := testutil.InNamespace(here, func() error {
		for addr, want := range map[string]bool{"fd00::1": true, "fd00::2": true, "fd00::3": false, "fd00::4": false} {
			if isLocalAddress(netip.MustParseAddr(addr)) != want {
				t.Errorf("%s is local: %t", addr, !want)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// inNamespace runs f on a thread in a new network namespace with loopback up.
func inNamespace(t *testing.T, f func()) {
	t.Helper()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread is never unlocked, so it is discarded with its namespace.
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			done <- err
			return
		}
		if err := exec.Command("ip", "link", "set", "lo", "up").Run(); err != nil {
			done <- err
			return
		}
		f()
		close(done)
	}()
	if err := <-done; err != nil {
		t.Fatalf("needs root, network namespaces and ip: %v", err)
	}
}

func TestPing(t *testing.T) {
	ask := func(to string) Observation {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		return ping(ctx, netip.MustParseAddr(to)) // Probe.Check would run on another thread, outside the namespace.
	}
	tests := []struct {
		name, ranges, to string
		before           [][]string
		want             Outcome
	}{
		{"an unprivileged socket pings IPv4", "0 2147483647", "127.0.0.1", nil, Pass},
		{"an unprivileged socket pings IPv6", "0 2147483647", "::1", nil, Pass},
		{"a raw socket pings IPv4", "1 0", "127.0.0.1", nil, Pass},
		{"a raw socket pings IPv6", "1 0", "::1", nil, Pass},
		{"without a route it fails", "1 0", "198.18.9.9", nil, Fail},
		{"a silent host times out", "1 0", "198.18.9.9", [][]string{
			{"ip", "addr", "add", "198.18.9.1/32", "dev", "lo"},
			{"ip", "tuntap", "add", "dev", "had-health0", "mode", "tun"},
			{"ip", "link", "set", "had-health0", "up"},
			{"ip", "route", "add", "198.18.9.9/32", "dev", "had-health0"},
		}, Timeout},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inNamespace(t, func() {
				if err := os.WriteFile("/proc/sys/net/ipv4/ping_group_range", []byte(tt.ranges), 0); err != nil {
					t.Logf("setting ping_group_range: %v", err)
				}
				for _, c := range tt.before {
					if out, err := exec.Command(c[0], c[1:]...).CombinedOutput(); err != nil {
						t.Errorf("%v: %v: %s", c, err, out)
					}
				}
				if socket, err := openEchoSocket(netip.MustParseAddr("127.0.0.1")); err != nil || socket.isRaw != (tt.ranges == "1 0") {
					t.Errorf("got %+v, %v with the range %s", socket, err, tt.ranges)
				} else {
					socket.file.Close()
				}
				if got := ask(tt.to); got.Outcome != tt.want {
					t.Errorf("got %s (%s), want %s", got.Outcome, got.Detail, tt.want)
				}
			})
		})
	}
}
