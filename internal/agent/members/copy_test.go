package members

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
)

func TestOnlyAnotherMachineWithTheAddressesIsTheOriginal(t *testing.T) {
	ips := []netip.Addr{netip.MustParseAddr("192.0.2.1")}
	caller := machine{NodeID: "id", Process: "caller"}
	for name, c := range map[string]struct {
		responder, caller machine
		want              bool
	}{
		"a clone calls its original":            {machine{NodeID: "id", Process: "other", IPs: ips}, caller, true},
		"NAT leads back to the caller":          {machine{NodeID: "id", Process: "caller", IPs: ips}, caller, false},
		"neither has the addresses":             {machine{NodeID: "id", Process: "other"}, caller, false},
		"the responder has a replaced identity": {machine{NodeID: "old", Process: "other", IPs: ips}, caller, false},
		"both have the addresses": {machine{NodeID: "id", Process: "other", IPs: ips},
			machine{NodeID: "id", Process: "caller", IPs: ips}, false},
	} {
		if got := c.responder.isOriginalOf(c.caller); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// The address 192.0.2.1 is reserved for documentation, so no interface has it.
func TestAddressIsHeldOnlyIfConfiguredAndAssigned(t *testing.T) {
	cfg := config.Node{DataDir: t.TempDir(), Addresses: []string{"127.0.0.1", "192.0.2.1", "unresolved.example"}, Port: 7400}
	d := OpenDirectory(cfg, identity.Identity{Name: "a"}, slog.New(slog.DiscardHandler))
	for host, want := range map[string]bool{"127.0.0.1": true, "127.0.0.2": false, "192.0.2.1": false, "unresolved.example": false} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{"a": {Addresses: []string{"127.0.0.1:7400", host + ":7400"}}}}
		if got := len(d.heldIPs(st)) > 0; got != want {
			t.Errorf("%s: got %t", host, got)
		}
	}
}

func TestRecordOfCopyIsVoidAfterRejoin(t *testing.T) {
	cfg := config.Node{DataDir: t.TempDir(), Addresses: []string{"127.0.0.1"}, Port: 7400}
	if err := identity.SaveCopy(cfg.DataDir, identity.Copy{NodeID: "old", IPs: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]error{"old": identity.ErrCopy, "new": nil} {
		d := OpenDirectory(cfg, identity.Identity{Name: "a", NodeID: id}, slog.New(slog.DiscardHandler))
		if err := d.CheckCopyRecord(); !errors.Is(err, want) {
			t.Errorf("identity %s: got %v", id, err)
		}
	}
}

// The verdict may be from a moment at which the original lacked an address.
func TestRecordOfCopyIsVoidOnMachineWithItsOwnAddresses(t *testing.T) {
	cfg, id := config.Node{DataDir: t.TempDir(), Addresses: []string{"127.0.0.1"}, Port: 7400}, identity.Identity{Name: "a", NodeID: "id"}
	if err := errors.Join(identity.SavePeers(cfg.DataDir, identity.Peers{Held: []netip.Addr{netip.MustParseAddr("127.0.0.1")}}),
		identity.SaveCopy(cfg.DataDir, identity.Copy{NodeID: id.NodeID, IPs: []netip.Addr{netip.MustParseAddr("192.0.2.1")}})); err != nil {
		t.Fatal(err)
	}
	if err := OpenDirectory(cfg, id, slog.New(slog.DiscardHandler)).CheckCopyRecord(); err != nil {
		t.Error(err)
	}
}
