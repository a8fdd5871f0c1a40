package vip

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"time"
	"unsafe"
)

// The layout of netioapi.h on 64 bits. `go vet` for Windows finds a difference too.
var (
	_ [88]byte = [unsafe.Sizeof(neighbour{})]byte{}
	_ [32]byte = [unsafe.Offsetof(neighbour{}.InterfaceLuid)]byte{}
	_ [40]byte = [unsafe.Offsetof(neighbour{}.PhysicalAddress)]byte{}
	_ [72]byte = [unsafe.Offsetof(neighbour{}.PhysicalAddressLength)]byte{}
	_ [80]byte = [unsafe.Offsetof(neighbour{}.Flags)]byte{}
	_ [84]byte = [unsafe.Offsetof(neighbour{}.ReachabilityTime)]byte{}
	_ [8]byte  = [unsafe.Offsetof(neighbourTable{}.Table)]byte{}
)

// Wine lists neighbours and asks none, so this only shows that a missing call is no fault of the address.
func TestWithoutAnAnswer(t *testing.T) {
	m, err := Open(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	a := NewAnnouncer(m)
	if _, err := neighbours(netip.MustParsePrefix("127.0.0.0/8"), 1); err != nil {
		t.Error(err)
	}
	v, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	loopback, err := v.Resolve(Spec{Address: netip.MustParsePrefix("127.0.0.9/8"), Interface: "lo"})
	if err != nil {
		t.Skip("needs the interface lo of wine:", err)
	}
	s := Spec{Address: netip.MustParsePrefix("127.0.0.9/8"), Interface: loopback.Name}
	if by, found, err := a.Conflict(t.Context(), s, time.Millisecond); found || err != nil {
		t.Errorf("another holder: %v, %t, %v", by, found, err)
	}
	if err := a.Announce(s); !errors.Is(err, ErrGone) {
		t.Errorf("announcing an address that is not here: %v", err)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
}
