package health

import (
	"net/netip"
	"os"
	"testing"

	"hacluster/internal/testutil"
)

func TestATentativeAddressIsNotOfThisMachineYet(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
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
