//go:build integration

package agent

import (
	"errors"
	"sync"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// steppedNode is the leader of a cluster with one voter. Its loops do not run and its clock stands still, so
// the test performs every step.
type steppedNode struct {
	t *testing.T
	*Node
	mu        sync.Mutex
	now       time.Time
	number    uint64 // number of the latest simulated heartbeat
	closeOnce func() // closes the node at most once, because other tests may reuse its file descriptors
}

func newSteppedNode(t *testing.T, more ...func(*Options)) *steppedNode {
	t.Helper()
	testutil.RequireIsolatedNetwork(t)
	c := newCluster(t)
	m := c.add("a")
	m.initCluster()
	d := &steppedNode{t: t, now: clock.Now()}
	o := Options{Config: m.cfg, Version: "test", Log: m.log(), clock: d.clock}
	for _, change := range more {
		change(&o)
	}
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	d.Node, d.closeOnce = n, sync.OnceFunc(n.close)
	t.Cleanup(d.closeOnce)
	testutil.EventuallySucceeds(t, "the node leads", func() error {
		n.controller.RunOnce(t.Context())
		if !d.isLeader() {
			return errors.New("not yet")
		}
		return nil
	})
	d.commit(cluster.Proposal{Command: cluster.InitCluster{ID: n.id.ClusterID, Cluster: "lab"}})
	for _, name := range []string{"a", "b", "c"} { // b and c exist only as simulated heartbeats
		d.commit(cluster.Proposal{Command: cluster.UpsertNode{
			Node: name,
			Info: &cluster.NodeState{ID: name, Role: cluster.RoleMember,
				Addresses: []string{name + ":1"}},
		}})
	}
	if _, err := n.backend.Applier.Apply(t.Context(),
		api.ApplyRequest{Config: c.webConfig(`preferred_owners = ["b", "c"]`)}); err != nil {
		t.Fatal(err)
	}
	d.advance(2 * n.timing.Current().Longest) // wait out any promises of a previous process
	return d
}

func (d *steppedNode) clock() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now
}

// advance moves the clock forward, and delivers the ticks of the lease protocol on the way.
func (d *steppedNode) advance(t time.Duration) {
	set := func(now time.Time) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.now = now
	}
	end := d.clock().Add(t)
	for next := d.leases.Step(lease.Tick{}).Wake; !next.After(end); next = d.leases.Step(lease.Tick{}).Wake {
		set(clock.Latest(d.clock(), next))
	}
	set(end)
}

func (d *steppedNode) commit(c cluster.Proposal) {
	d.t.Helper()
	c.At = time.Now()
	if res, err := d.controller.Propose(d.t.Context(), c); err != nil || !res.Why.IsZero() {
		d.t.Fatalf("%s: %+v, %v", c.Kind(), res, err)
	}
}

// newHeartbeat returns the heartbeat of a healthy node that holds nothing, modified by change.
func (d *steppedNode) newHeartbeat(node string, change ...func(*heartbeat.Heartbeat)) heartbeat.Heartbeat {
	st := d.raft.State()
	d.number++
	b := heartbeat.Heartbeat{Heartbeat: lease.Heartbeat{Process: "of " + node, Number: d.number,
		Bound:   d.timing.Current().Lease,
		Applied: st.Index, Voters: st.Voters.Index},
		Version: st.Index, Report: &cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}}}
	for _, do := range change {
		do(&b)
	}
	return b
}

// deliver passes a heartbeat to the node and returns its promise, or nil if it makes none.
func (d *steppedNode) deliver(node string, b heartbeat.Heartbeat) *lease.Answer {
	a, err := d.leases.HandleHeartbeat(d.t.Context(), node, b)
	if err != nil {
		d.t.Fatal(err)
	}
	return a.Promise
}

// sendHeartbeat simulates a heartbeat from another node.
func (d *steppedNode) sendHeartbeat(node string, change ...func(*heartbeat.Heartbeat)) *lease.Answer {
	return d.deliver(node, d.newHeartbeat(node, change...))
}

// reportHealthy sets the node's own report to that of a healthy node.
func (d *steppedNode) reportHealthy() {
	d.leases.SetReport(cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}})
}

// isLeader reports whether the node leads and has applied all earlier decisions.
func (d *steppedNode) isLeader() bool {
	_, leads := d.controller.View()
	return leads
}

// assignToB makes b the owner of the group and promises it a lease.
func (d *steppedNode) assignToB() {
	d.t.Helper()
	d.sendHeartbeat("b")
	d.sendHeartbeat("c")
	d.controller.RunOnce(d.t.Context())
	gs := d.raft.State().Groups["web"]
	if gs.Owner != "b" || d.sendHeartbeat("b") == nil {
		d.t.Fatalf("owner %q, epoch %d, or it is promised nothing", gs.Owner, gs.Epoch)
	}
}
