//go:build integration

package address

import (
	"testing"

	"hacluster/internal/agent/address/addresstest"
)

// When the VIP of a paused machine expires, the kernel keeps its sockets. The agent must destroy them, or a
// client that reconnects from the same port would be mistaken for its old connection.
func TestStopDestroysSocketsOfExpiredVIP(t *testing.T) {
	b := newTestAddress(t)
	if err := b.Start(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	b.Dial()
	if err := b.cfg.VIPs.Remove(b.cfg.Spec); err != nil {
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
