package address

import (
	"testing"

	"hacluster/internal/agent/address/addresstest"
)

// The kernel takes an address away when its time has expired, and keeps the connections to it: of a machine that was
// paused. They go when the agent runs again, or a client that comes again from the same port would be taken for one of
// them.
func TestConnectionsOfAnAddressThatTheKernelTookAwayGoToo(t *testing.T) {
	b := newTestAddress(t)
	if err := b.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	b.Dial()
	if err := b.VIPs.Remove(b.Spec); err != nil {
		t.Fatal(err)
	}
	if open, err := b.Stack.Conns.Connections(addresstest.Address.Addr()); err != nil || len(open) != 1 {
		t.Fatalf("%v, %v: this test shows nothing", open, err)
	}
	if err := b.Stop(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if open, err := b.Stack.Conns.Connections(addresstest.Address.Addr()); err != nil || len(open) != 0 {
		t.Errorf("%v, %v", open, err)
	}
}
