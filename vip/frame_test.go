package vip

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"
)

func TestGratuitousARPOnTheWire(t *testing.T) {
	for i, want := range []string{
		"ffffffffffff 020000000001 0806 0001 0800 06 04 0001 020000000001 c6120064 000000000000 c6120064",
		"ffffffffffff 020000000001 0806 0001 0800 06 04 0002 020000000001 c6120064 020000000001 c6120064",
	} {
		if got := hex.EncodeToString(gratuitousARP(testV4, testMAC)[i]); got != strings.ReplaceAll(want, " ", "") {
			t.Errorf("frame %d\ngot  %s\nwant %s", i, got, want)
		}
	}
	p, ok := parseARP(arpProbe(testV4, testMAC))
	if !ok || p.Op != arpRequest || !p.SenderIP.IsUnspecified() || p.TargetIP != testV4 {
		t.Errorf("a probe reads as %+v, %v: it must not claim the address (RFC 5227 2.1.1)", p, ok)
	}
}

func TestNeighborAdvertisementOnTheWire(t *testing.T) {
	f := unsolicitedNA(testV6, testMAC)
	want := "333300000001 020000000001 86dd 60000000 0020 3a ff" +
		"fd000018000000000000000000000100 ff020000000000000000000000000001 88 00 "
	want = strings.ReplaceAll(want, " ", "")
	if got := hex.EncodeToString(f); !strings.HasPrefix(got, want) ||
		!strings.HasSuffix(got, "20000000"+"fd000018000000000000000000000100"+"0201"+"020000000001") {
		t.Errorf("got %s, want it to begin with %s", got, want)
	}
	a, ok := parseNA(f)
	if !ok || a.Target != testV6 || a.MAC.String() != testMAC.String() {
		t.Errorf("parseNA = %+v, %v", a, ok)
	}
	s := dadSolicitation(testV6, testMAC)
	if got := hex.EncodeToString(s[:6]); got != "3333ff000100" {
		t.Errorf("the solicitation goes to %s, want the solicited-node group 3333ff000100", got)
	}
	if _, ok := parseNA(s); ok {
		t.Error("a solicitation was read as an advertisement")
	}
}

func TestForgedAdvertisementsAreIgnored(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(b []byte) []byte
	}{
		{"forwarded", func(b []byte) []byte { b[etherLen+7] = 254; return b }},
		{"wrong checksum", func(b []byte) []byte { b[etherLen+ipv6Len+2] ^= 1; return b }},
		{"cut short", func(b []byte) []byte { return b[:len(b)-1] }},
		{"option of length 0", func(b []byte) []byte {
			b[etherLen+ipv6Len+25] = 0
			b[etherLen+ipv6Len+24] += 1 // keeps the checksum right
			return b
		}},
		{"another protocol", func(b []byte) []byte { b[etherLen+6] = 17; return b }},
	} {
		if a, ok := parseNA(c.change(unsolicitedNA(testV6, testMAC))); ok {
			t.Errorf("%s: accepted as %+v", c.name, a)
		}
	}
}

func FuzzParseARP(f *testing.F) {
	for _, b := range append(gratuitousARP(testV4, testMAC), arpProbe(testV4, testMAC), nil, make([]byte, 42)) {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		p, ok := parseARP(b)
		if !ok {
			return
		}
		again, ok := parseARP(p.frame())
		if !ok || again.Op != p.Op || again.SenderIP != p.SenderIP || !bytes.Equal(again.SenderMAC, p.SenderMAC) ||
			again.TargetIP != p.TargetIP || !bytes.Equal(again.TargetMAC, p.TargetMAC) {
			t.Errorf("%+v became %+v", p, again)
		}
	})
}

func FuzzParseNA(f *testing.F) {
	for _, b := range [][]byte{unsolicitedNA(testV6, testMAC), dadSolicitation(testV6, testMAC), nil, make([]byte, 90)} {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if a, ok := parseNA(b); ok && (len(a.MAC) != 6 || !a.Target.IsValid() || a.Target.IsMulticast()) {
			t.Errorf("accepted %+v", a)
		}
	})
}
