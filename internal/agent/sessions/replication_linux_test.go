package sessions

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestReceiversAreChecked(t *testing.T) {
	listen := func(address string) netip.AddrPort {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return netip.MustParseAddrPort(l.Addr().String())
	}
	own := listen("127.0.0.11:0")
	st := cluster.State{Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}}, Nodes: map[string]cluster.NodeState{
		"a": {Role: cluster.RoleMember, Addresses: []string{"127.0.0.11:7400"}},
		"b": {Role: cluster.RoleMember, Addresses: []string{"127.0.0.13:7400", "127.0.0.12:7400"}}}}
	m := NewMover(Config{Node: "a", State: func() cluster.State { return st }})
	expect := func(when string, hasPartner bool, unreachable ...string) {
		t.Helper()
		if got := m.checkReplication(t.Context(), "web", own.Port()); got.HasPartner != hasPartner || !slices.Equal(got.Unreachable, unreachable) {
			t.Errorf("%s: %+v", when, got)
		}
	}
	expect("the port is closed on b", false, "b")

	st.Nodes["a"].Addresses[0] = "127.0.0.14:7400"
	expect("the receivers use another network", false)
	st.Nodes["a"].Addresses[0] = "127.0.0.11:7400"

	listen(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.12"), own.Port()).String())
	expect("the Tomcats have not found each other", false)

	conn, err := net.Dial("tcp", own.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	expect("they replicate", true)
}
