//go:build integration

package agent

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// reportFilter makes a node report whether it supports the nftables filter. why is empty if it does.
func (d *steppedNode) reportFilter(node, why string) {
	says := cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter, Error: why}}}
	if node == d.id.Name {
		d.leases.SetReport(says)
		return
	}
	d.sendHeartbeat(node, func(b *heartbeat.Heartbeat) { b.Report = &says })
}

// One kernel mechanism enforces the lease in the whole cluster. It is selected when a configuration is
// applied.
func TestApplySelectsLeaseEnforcement(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	text := d.Node.raft.State().ConfigText
	apply := func(text string) (api.Reply, error) {
		return d.Node.backend.Applier.Apply(t.Context(), api.ApplyRequest{Config: text})
	}
	wantLayer := func(want lease.Layer) {
		t.Helper()
		st := d.raft.State()
		c, err := config.ParseApplied(st)
		got := config.AppliedLayer(st)
		if err != nil || got != want || c.Timing.Layer != want || st.Policy.NeedsFilter != (want == lease.Filter) {
			t.Fatalf("in force: %s, timing %s, needs the filter %v (%v), want %s", got, c.Timing.Layer,
				st.Policy.NeedsFilter, err,
				want)
		}
	}
	wantLayer(lease.Address) // b and c have not reported yet
	for _, name := range []string{"a", "b"} {
		d.reportFilter(name, "")
	}
	d.reportFilter("c", "no nf_tables")
	r, err := apply(text)
	if err != nil || !r.Unchanged || !strings.Contains(r.Message, "because node c does not support the nftables filter: no nf_tables") {
		t.Fatalf("while c cannot: %+v, %v", r, err)
	}
	withFilter := strings.Replace(text, `timing = "lan"`, "timing = \"lan\"\nlease_enforcement = \"gate\"", 1)
	_, err = apply(withFilter)
	wantRefusal(t, err, api.CodeRefused, "node c", "nf_tables")
	wantLayer(lease.Address)

	d.reportFilter("c", "")
	r, err = apply(text) // the text is the same, but "auto" now selects the filter
	if err != nil || r.Unchanged || !strings.HasSuffix(r.Message, "Split-brain protection: nftables") ||
		!slices.Contains(r.Changes, "effective lease_enforcement address -> gate") {
		t.Fatalf("once c can: %+v, %v", r, err)
	}
	wantLayer(lease.Filter)
	if r, err = apply(text); err != nil || !r.Unchanged {
		t.Fatalf("again: %+v, %v", r, err)
	}

	d.advance(2 * d.timing.Current().Suspect) // the reports of b and c become stale
	d.reportFilter("a", "")
	if r, err = apply(text); err != nil || !r.Unchanged {
		t.Fatalf("nodes that are away do not end the filter: %+v, %v", r, err)
	}
	if r, err = apply(withFilter); err != nil || len(r.Warnings) != 2 {
		t.Fatalf("gate, and two are away: %+v, %v", r, err)
	}
	wantLayer(lease.Filter)
	d.reportFilter("b", "the tables belong to somebody else")
	if r, err = apply(text); err != nil || !strings.Contains(r.Message,
		"node b does not support the nftables filter: the tables belong to somebody else") {
		t.Fatalf("b cannot any more: %+v, %v", r, err)
	}
	wantLayer(lease.Address)
}

// A VIP that fits no node is refused before it can take its group down. If it fits only some nodes, there is
// a warning.
func TestApplyRefusesUnusableVIP(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
	before := g.state().ConfigVersion
	config := func(address, more string) api.Request {
		return api.ApplyRequest{Config: fmt.Sprintf("name = \"lab\"\n%s\n[[group]]\n"+
			"name = \"web\"\npreferred_owners = [\"a\", \"b\"]\n"+
			"[[group.resource]]\nname = \"ip\"\ntype = \"address\"\naddress = %q\n%s", lanTiming, address, more)}
	}
	fault := func(err error, want string) {
		t.Helper()
		want = "cluster.toml:10: group.resource.address: no node can use the virtual IP " + want +
			` on a and b. Correct the address or the key "interface"`
		var e *api.Error
		if !errors.As(err, &e) || len(e.Details) != 1 || e.Details[0] != want {
			t.Errorf("got %q\nwant %q", e.Details, want)
		}
	}
	_, err := g.write(config("198.18.0.99/24", "interface = \"lo\"\n"))
	fault(err, `198.18.0.99/24: interface is set to "lo", but the subnet of the virtual IP is on eth0`)
	_, err = g.write(config("198.19.0.100/24", ""))
	fault(err, "198.19.0.100/24: no interface has an address in 198.19.0.0/24")
	_, err = g.write(config("198.18.0.100/24", `interface = "eth7"`))
	fault(err, `198.18.0.100/24: interface "eth7" does not exist`)
	sh(t, "ip", "-n", g.client, "addr", "add", "198.18.0.77/24", "dev", "eth0")
	_, err = g.write(config("198.18.0.77/24", ""))
	wantRefusal(t, err, api.CodeRefused,
		"the virtual IP 198.18.0.77 of group web is already in use by the machine with MAC address ",
		"choose an unused address")
	if after := g.state().ConfigVersion; after != before {
		t.Errorf("configuration %d is in force, was %d", after, before)
	}
	g.waitForVIP("a")
	sh(t, "ip", "-n", netnsName(t, "a"), "addr", "add", "198.19.0.1/24", "dev", "eth0")
	r, err := g.write(config("198.19.0.100/24", ""))
	if err != nil || !strings.Contains(fmt.Sprint(r.Warnings), "group web cannot run on all of its possible owners: node b: ") {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestApplyRefusesNodeAddressAsVIP(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.commit(cluster.Proposal{Command: cluster.UpsertNode{
		Node: "b",
		Info: &cluster.NodeState{ID: "b", Role: cluster.RoleMember,
			Addresses: []string{"198.18.0.12:7400"}},
	}})
	_, err := d.Node.backend.Applier.Apply(t.Context(),
		api.ApplyRequest{Config: "name = \"lab\"\n[[group]]\nname = \"web\"\n" +
			"[[group.resource]]\nname = \"ip\"\ntype = \"address\"\naddress = \"198.18.0.12/24\"\n"})
	var e *api.Error
	if !errors.As(err, &e) || !strings.Contains(fmt.Sprint(e.Details), "198.18.0.12 is already used by node b") {
		t.Errorf("%v", err)
	}
}
