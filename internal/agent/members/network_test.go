package members

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// A witness must not gain rights while it is being removed or is still unknown. The requests that are denied
// to witnesses can run commands on the members.
func TestUnknownNodeHasWitnessRights(t *testing.T) {
	d := &Directory{id: identity.Identity{Name: "a", Role: cluster.RoleMember},
		saved: identity.Peers{Index: 1, Nodes: map[string]cluster.NodeState{"b": {Role: cluster.RoleMember},
			"w": {Role: cluster.RoleWitness}}}}
	for node, want := range map[string]bool{"a": false, "b": false, "w": true, "removed": true, "guest": true} {
		if got := d.IsWitness(node); got != want {
			t.Errorf("%s: %t", node, got)
		}
	}
	d.Guests = onlyGuest("guest")
	if d.IsWitness("guest") || !d.IsWitness("removed") {
		t.Error("only the guest should have the rights of a member")
	}
}

// An isolated node requests callbacks continuously. The failures must not push older lines out of the log.
func TestFailedCallBacksDoNotFloodLog(t *testing.T) {
	var log bytes.Buffer
	n := &Network{cfg: Config{Ctx: t.Context(), Log: slog.New(slog.NewTextHandler(&log, nil))},
		Dialer: &transport.Dialer{Resolve: func(string) []string { return nil }}}
	for range 100 {
		n.callBack("n2", transport.ALPNLease)
	}
	if lines := strings.Count(log.String(), "\n"); lines != 1 {
		t.Errorf("%d lines:\n%.300s", lines, log.String())
	}
}

func TestLinkReportsDoNotFloodLog(t *testing.T) {
	var log bytes.Buffer
	l, _, _ := newTestLinkMonitor(t)
	l.network.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
	for seq := range uint64(100) {
		l.handleReport("w", linkReport{Seq: seq,
			Down: []netip.Addr{netip.IPv6Loopback().WithZone(strings.Repeat("x", 40_000))}})
	}
	if log.Len() == 0 || log.Len() > 2000 {
		t.Errorf("%d bytes", log.Len())
	}
}

func TestWitnessMustRespondAtClaimedAddress(t *testing.T) {
	const former, other = "127.0.0.1:1", "127.0.0.2:1" // nothing listens there
	for first, believed := range map[string]bool{former: true, other: false} {
		d := &Directory{saved: identity.Peers{Index: 1, Nodes: map[string]cluster.NodeState{
			"w": {Role: cluster.RoleWitness, Addresses: []string{former, other}}}}}
		n := &Network{cfg: Config{Directory: d}, Dialer: &transport.Dialer{Credentials: &pki.Credentials{}}}
		n.Links = &transport.Client{Dial: func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			s := &transport.Server{Authenticate: func(net.Conn) (string, bool) { return "a", true }}
			transport.Handle(s, addressesRPC, func(context.Context, string, struct{}) ([]string, error) {
				return []string{first}, nil
			})
			go s.ServeConn(t.Context(), far)
			return near, nil
		}}
		t.Cleanup(n.Links.Close)
		if _, err := n.QueryAddresses(t.Context(), "w"); (err == nil) != believed {
			t.Errorf("%s: %v", first, err)
		}
	}
}

// onlyGuest is a list of guests with one name.
type onlyGuest string

func (g onlyGuest) IsGuest(node string) bool { return node == string(g) }
