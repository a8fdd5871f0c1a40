package vip

import (
	"errors"
	"math"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

var (
	testMAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	testV4  = netip.MustParseAddr("198.18.0.100")
	testV6  = netip.MustParseAddr("fd00:18::100")
)

func TestLifetimesAreRoundedDown(t *testing.T) {
	for _, c := range []struct {
		d    time.Duration
		want uint32
	}{{time.Second, 1}, {1999 * time.Millisecond, 1}, {2 * time.Second, 2},
		{time.Duration(math.MaxInt64), math.MaxUint32 - 1}} {
		if got, err := wholeSeconds(c.d); got != c.want || err != nil {
			t.Errorf("wholeSeconds(%v) = %d, %v, want %d", c.d, got, err, c.want)
		}
	}
	for _, d := range []time.Duration{999 * time.Millisecond, 0, -time.Hour} {
		if got, err := wholeSeconds(d); !errors.Is(err, ErrLifetime) {
			t.Errorf("wholeSeconds(%v) = %d, %v, want ErrLifetime", d, got, err)
		}
	}
}

func TestIsManagedDependsOnlyOnTag(t *testing.T) {
	v4, v6 := netip.PrefixFrom(testV4, 32), netip.PrefixFrom(testV6, 128)
	for _, c := range []struct {
		name string
		a    kernelAddr
		want bool
	}{
		{"metric tag", kernelAddr{prefix: v6, metric: metricHad}, true},
		{"label alone", kernelAddr{prefix: v4, label: "eth0:had"}, true},
		{"another label", kernelAddr{prefix: v4, label: "eth0:hadoop"}, false},
		{"no label, no metric", kernelAddr{prefix: v4, label: "eth0"}, false},
		{"another metric", kernelAddr{prefix: v6, metric: 3}, false},
	} {
		if got := c.a.isManaged(); got != c.want {
			t.Errorf("%s: ours = %v, want %v", c.name, got, c.want)
		}
	}
	if got := labelFor("verylongname0"); got != "" {
		t.Errorf("label that does not fit is %q, want none", got)
	}
	if got := labelFor("enp0s31f6ab"); got != "enp0s31f6ab:had" {
		t.Errorf("label that just fits is %q", got)
	}
}

func TestSpecValidation(t *testing.T) {
	for address, text := range map[string]string{
		"198.18.0.0/24": "network or broadcast", "198.18.0.255/24": "network or broadcast", "224.0.0.5/24": "not a unicast",
		"::/64": "not a unicast", "::ffff:198.18.0.1/120": "write 198.18.0.1",
	} {
		if err := (Spec{Address: netip.MustParsePrefix(address)}).validate(); err == nil ||
			!strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v, want %q", address, err, text)
		}
	}
	if err := (Spec{}).validate(); err == nil {
		t.Error("the empty address was accepted")
	}
	for _, address := range []string{"198.18.0.1/24", "198.18.0.0/31", "198.18.0.0/32", "fd00::1/128"} {
		if err := (Spec{Address: netip.MustParsePrefix(address)}).validate(); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}
