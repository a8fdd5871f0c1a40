package agent

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
)

// reportFilter makes a node report whether it supports the nftables filter. why is empty if it does.
func (d *steppedNode) reportFilter(node, why string) {
	says := cluster.Report{Enforcement: cluster.Enforcement{HasFilter: why == "", NoFilterReason: why}}
	if node == d.id.Name {
		d.leases.SetReport(says)
		return
	}
	d.sendHeartbeat(node, func(b *heartbeat.Heartbeat) { b.Report = &says })
}

// One kernel mechanism enforces the lease in the whole cluster. It is selected when a configuration is
// applied.
func TestApplySelectsKernelLease(t *testing.T) {
	d := newSteppedNode(t)
	text := d.Node.raft.State().ConfigText
	apply := func(text string) (api.Reply, error) {
		return d.Node.backend.Leader.Apply(t.Context(), api.ApplyRequest{Config: text})
	}
	inForceNow := func(want lease.Layer) {
		t.Helper()
		st := d.raft.State()
		c, err := config.ParseApplied(st)
		got := config.AppliedLayer(st)
		if err != nil || got != want || c.Timing.Layer != want || st.Policy.NeedsFilter != (want == lease.Filter) {
			t.Fatalf("in force: %s, timing %s, needs the gate %v (%v), want %s", got, c.Timing.Layer, st.Policy.NeedsFilter, err,
				want)
		}
	}
	inForceNow(lease.Address) // b and c have not reported yet
	for _, name := range []string{"a", "b"} {
		d.reportFilter(name, "")
	}
	d.reportFilter("c", "no nf_tables")
	r, err := apply(text)
	if err != nil || !r.Already || !strings.Contains(r.Message, "because node c: no nf_tables") {
		t.Fatalf("while c cannot: %+v, %v", r, err)
	}
	gate := strings.Replace(text, `timing = "lan"`, "timing = \"lan\"\nkernel_lease = \"gate\"", 1)
	_, err = apply(gate)
	wantRefusal(t, err, api.CodeRefused, "node c", "nf_tables")
	inForceNow(lease.Address)

	d.reportFilter("c", "")
	r, err = apply(text) // the text is the same, but "auto" now selects the filter
	if err != nil || r.Already || !strings.HasSuffix(r.Message, "kernel lease: gate") ||
		!slices.Contains(r.Changes, "kernel lease in force address -> gate") {
		t.Fatalf("once c can: %+v, %v", r, err)
	}
	inForceNow(lease.Filter)
	if r, err = apply(text); err != nil || !r.Already {
		t.Fatalf("again: %+v, %v", r, err)
	}

	d.advance(2 * d.timing.Current().Suspect) // the reports of b and c become stale
	d.reportFilter("a", "")
	if r, err = apply(text); err != nil || !r.Already {
		t.Fatalf("nodes that are away do not end the gate: %+v, %v", r, err)
	}
	if r, err = apply(gate); err != nil || len(r.Warnings) != 2 {
		t.Fatalf("gate, and two are away: %+v, %v", r, err)
	}
	inForceNow(lease.Filter)
	d.reportFilter("b", "the tables belong to somebody else")
	if r, err = apply(text); err != nil || !strings.Contains(r.Message,
		"because node b: the tables belong to somebody else") {
		t.Fatalf("b cannot any more: %+v, %v", r, err)
	}
	inForceNow(lease.Address)
}
