package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// A VIP that fits no node is refused before it can take its group down. If it fits only some nodes, there is
// a warning.
func TestApplyRefusesUnusableVIP(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, `timing = "lan"`)
	before := g.state().ConfigVersion
	config := func(address, more string) api.Request {
		return api.ApplyRequest{Config: fmt.Sprintf("name = \"lab\"\ntiming = \"lan\"\n[[group]]\n"+
			"name = \"web\"\npreferred_owners = [\"a\", \"b\"]\n"+
			"[[group.resource]]\nname = \"ip\"\ntype = \"address\"\naddress = %q\n%s", address, more)}
	}
	fault := func(err error, want string) {
		t.Helper()
		want = "cluster.toml:9: group.resource.address: no node can carry " + want +
			` on a and b: correct it, or set or remove interface = "..."`
		var e *api.Error
		if !errors.As(err, &e) || len(e.Faults) != 1 || e.Faults[0] != want {
			t.Errorf("got %q\nwant %q", e.Faults, want)
		}
	}
	_, err := g.write(config("198.18.0.99/24", "interface = \"lo\"\n"))
	fault(err, `198.18.0.99/24: interface is "lo", but its subnet is that of eth0`)
	_, err = g.write(config("198.19.0.100/24", ""))
	fault(err, "198.19.0.100/24: no interface has an address in 198.19.0.0/24")
	_, err = g.write(config("198.18.0.100/24", `interface = "eth7"`))
	fault(err, `198.18.0.100/24: there is no interface "eth7"`)
	sh(t, "ip", "-n", g.client, "addr", "add", "198.18.0.77/24", "dev", "eth0")
	_, err = g.write(config("198.18.0.77/24", ""))
	wantRefusal(t, err, api.CodeRefused,
		"the address 198.18.0.77 of group web is in use by the machine with the hardware address ", "choose a free address")
	if after := g.state().ConfigVersion; after != before {
		t.Errorf("configuration %d is in force, was %d", after, before)
	}
	g.waitForVIP("a")
	sh(t, "ip", "-n", netnsName(t, "a"), "addr", "add", "198.19.0.1/24", "dev", "eth0")
	r, err := g.write(config("198.19.0.100/24", ""))
	if err != nil || !strings.Contains(fmt.Sprint(r.Warnings), "group web cannot move to every node: b: ") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestApplyRefusesNodeAddressAsVIP(t *testing.T) {
	d := newSteppedNode(t)
	d.commit(cluster.Proposal{Command: cluster.UpsertNode{
		Node: "b",
		Info: &cluster.NodeState{ID: "b", Role: cluster.RoleMember,
			Addresses: []string{"198.18.0.12:7400"}},
	}})
	_, err := d.Node.backend.Leader.Apply(t.Context(), api.ApplyRequest{Config: "name = \"lab\"\n[[group]]\nname = \"web\"\n" +
		"[[group.resource]]\nname = \"ip\"\ntype = \"address\"\naddress = \"198.18.0.12/24\"\n"})
	var e *api.Error
	if !errors.As(err, &e) || !strings.Contains(fmt.Sprint(e.Faults), "198.18.0.12 is also the address of node b") {
		t.Errorf("%v", err)
	}
}
