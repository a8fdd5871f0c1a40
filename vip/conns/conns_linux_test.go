package conns

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// onesComplementSum implements RFC 1071 independently of the code under test.
func onesComplementSum(parts ...[]byte) uint16 {
	all := bytes.Join(parts, nil)
	if len(all)%2 == 1 {
		all = append(all, 0)
	}
	sum := 0
	for i := 0; i < len(all); i += 2 {
		sum += int(all[i])<<8 | int(all[i+1])
	}
	for sum > 0xffff {
		sum = sum%0x10000 + sum/0x10000
	}
	return uint16(sum)
}

// The segments were computed by another program. The fields are at the offsets of RFC 9293 3.1, the pseudo headers
// those of 3.1 there and of RFC 8200 8.1.
func TestTickleSegmentIsBareACK(t *testing.T) {
	for _, v := range []struct{ local, remote, segment string }{
		{"192.0.2.10:443", "198.51.100.7:51234", "01bbc822000000000000000050100400f5b10000"},
		{"[2001:db8::10]:443", "[2001:db8:ffff::7]:51234", "01bbc822000000000000000050100400866e0000"},
	} {
		c := Conn{Local: netip.MustParseAddrPort(v.local), Remote: netip.MustParseAddrPort(v.remote)}
		if got := hex.EncodeToString(tickleSegment(c)); got != v.segment {
			t.Errorf("%s: %s, want %s", v.local, got, v.segment)
		}
	}
	rnd := uint32(1)
	next := func(n int) (b []byte) {
		for range n {
			rnd = rnd*1664525 + 1013904223
			b = append(b, byte(rnd>>24))
		}
		return b
	}
	for i := range 4000 { // enough to include sums that carry twice
		n := []int{4, 16}[i%2]
		at := func() netip.AddrPort {
			a, _ := netip.AddrFromSlice(next(n))
			return netip.AddrPortFrom(a, binary.BigEndian.Uint16(next(2)))
		}
		c := Conn{Local: at(), Remote: at()}
		tcp := tickleSegment(c)
		if len(tcp) != 20 || onesComplementSum(c.Local.Addr().AsSlice(), c.Remote.Addr().AsSlice(),
			[]byte{0, 6, 0, 20}, tcp) != 0xffff {
			t.Fatalf("%+v: the checksum or the length is wrong: %x", c, tcp)
		}
		if tcp[12] != 0x50 || tcp[13] != 0x10 || binary.BigEndian.Uint64(tcp[4:]) != 0 ||
			binary.BigEndian.Uint16(tcp) != c.Local.Port() || binary.BigEndian.Uint16(tcp[2:]) != c.Remote.Port() {
			t.Fatalf("%+v: %x", c, tcp)
		}
	}
}

func TestAgeTrackerKeepsNewest(t *testing.T) {
	conn := func(i int) Waiting { // descending cookies, so that they do not reveal the age
		return Waiting{Conn{Local: netip.MustParseAddrPort("198.18.0.100:80"),
			Remote: netip.AddrPortFrom(netip.MustParseAddr("198.18.0.3"), uint16(i))}, uint64(100000 - i)}
	}
	var a AgeTracker
	var found []Waiting
	for i := range MaxTickles + 10 {
		found = append(found, conn(i))
		if i == MaxTickles-5 {
			a.Newest(found)
		}
	}
	got := a.Newest(found)
	if len(got) != MaxTickles {
		t.Fatalf("%d are kept", len(got))
	}
	for i := MaxTickles - 4; i < MaxTickles+10; i++ {
		if !slices.Contains(got, conn(i).Conn) {
			t.Errorf("connection %d, which is among the newest, is not kept", i)
		}
	}
	if again := a.Newest(found); !slices.Equal(got, again) {
		t.Error("the same connections give another list")
	}
	if few := a.Newest(found[:3]); len(few) != 3 || len(a.firstSeen) != 3 {
		t.Errorf("%d connections, %d remembered", len(few), len(a.firstSeen))
	}
}

func TestRunWithTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		defer close(unblock)
		start := time.Now()
		_, err := runWithTimeout(resetTimeout, func() (int, error) { <-unblock; return 0, nil })
		if took := time.Since(start); !errors.Is(err, ErrResetTimeout) || took != resetTimeout {
			t.Errorf("got %v after %v, want ErrResetTimeout after %v", err, took, resetTimeout)
		}
	})
}
