//go:build integration

package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

// witnessStoreTiming lets the standby be silent for 2.5 s on a busy machine. After a third of the lease, the owner acquires the
// witness vote. With a failed disk it cannot release that vote, so the service could no longer fail over.
const witnessStoreTiming = "timing = \"lan\"\ntiming_override = { lease = \"7500ms\", " + tolerantTimers + " }"

// diskCluster is a cluster whose data directories can fail. Node a owns the group web.
type diskCluster struct {
	*testCluster
	disks    map[string]*testutil.Disk
	receiver *receiver
	service  serviceStart
}

func startDiskCluster(t *testing.T, topology string) *diskCluster {
	t.Helper()
	names := []string{"a", "b"}
	if topology == "witness node" {
		names = append(names, "w")
	}
	testutil.RequireIsolatedNetwork(t)
	c := &diskCluster{disks: map[string]*testutil.Disk{}, receiver: newReceiver(t)}
	dirs := map[string]string{}
	for _, name := range names {
		dirs[name] = t.TempDir()
		c.disks[name] = testutil.MountDisk(t, dirs[name])
	}
	c.testCluster = startClusterWith(t, func(m *testNode) { m.cfg.DataDir = dirs[m.name] }, names...)
	config := c.webConfig(`preferred_owners = ["a"]`)
	if topology == "witness store" {
		c.commitWitnessStore()
		c.waitForFreeWitnessVote()
		config = strings.Replace(config, lanTiming, witnessStoreTiming, 1)
	}
	c.mustWrite(api.ApplyRequest{Config: config +
		fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n", c.receiver.addr)})
	c.service = c.waitOnline("a", 0)
	for _, m := range c.running() { // Without a leader, a node cannot learn that an entry is committed.
		c.waitFor(m.name+" has applied the assignment", func() error {
			if owner := m.agent.raft.State().Groups["web"].Owner; owner != "a" {
				return fmt.Errorf("the owner is %q", owner)
			}
			return nil
		})
	}
	if topology == "witness store" {
		c.waitForFreeWitnessVote()
	}
	return c
}

// breakDisks makes the disks of the nodes refuse writes, and waits until their status says so.
func (c *diskCluster) breakDisks(nodes ...string) (repairs []func()) {
	c.t.Helper()
	leader := c.leader()
	for _, name := range nodes {
		repairs = append(repairs, c.disks[name].RefuseWrites())
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	_, _ = leader.agent.raft.Propose(ctx, cluster.Proposal{Command: cluster.RecordEvent{}, At: time.Now()})
	for _, name := range nodes {
		c.waitFor("the status on "+name+" shows the failing disk", func() error {
			c.requireUndisturbedService()
			st, err := c.nodes[name].client.Status(c.t.Context())
			if err != nil || !st.HasIncident(catalog.DiskFailing) {
				return fmt.Errorf("%v, %+v", err, st.Incidents)
			}
			return nil
		})
	}
	return repairs
}

func (c *diskCluster) requireUndisturbedService() {
	c.t.Helper()
	if !isAlive(c.service.pid) {
		c.t.Fatalf("the service was stopped; starts: %+v", c.starts())
	}
}

func (c *diskCluster) waitForDiskMessage(node string, resolved bool) {
	c.t.Helper()
	testutil.EventuallyWithin(c.t, 90*time.Second, fmt.Sprintf("%s notifies (resolved: %v)", node, resolved), func() bool {
		time.Sleep(pollInterval)
		c.requireUndisturbedService()
		return slices.ContainsFunc(c.receiver.all(), func(m notify.Message) bool {
			return m.Code == catalog.DiskFailing && m.By == node && m.Subject.Node == node && m.Resolved == resolved
		})
	})
}

var diskTopologies = []string{"witness node", "witness store", "two servers"}

// The release tier has the other topologies and scopes.
func TestDiskFailureKeepsService(t *testing.T) {
	t.Parallel()
	checkDiskFailureKeepsService(t, "two servers", "owner")
}

// checkDiskFailureKeepsService breaks and repairs disks. The scope is "owner" or "all".
func checkDiskFailureKeepsService(t *testing.T, topology, scope string) {
	c := startDiskCluster(t, topology)
	broken := c.order
	if scope == "owner" {
		broken = []string{"a"}
	}

	repairs := c.breakDisks(broken...)
	for _, name := range broken {
		c.waitForDiskMessage(name, false)
	}
	for _, m := range c.running() {
		c.waitFor("the status on "+m.name+" shows a running group and the disk", func() error {
			st, err := m.client.Status(t.Context())
			group := webStatus(st).State
			if !st.HasIncident(catalog.DiskFailing) || st.Health != api.HealthDegraded || group != api.GroupOnline {
				return fmt.Errorf("health %s, group %s, error %v: %+v", st.Health, group, err, st.Incidents)
			}
			return nil
		})
	}

	if topology == "two servers" {
		_, err := c.writeOnce(api.MoveRequest{Group: "web", Node: "b"})
		wantRefusal(t, err, api.CodeNoQuorum, "cannot write to its disk", "the disk of a")
	}

	for _, repair := range repairs {
		repair()
	}
	for _, name := range broken {
		c.waitForDiskMessage(name, true)
	}
	if got := c.receiver.all(); len(got) != 2*len(broken) {
		t.Errorf("got %d notifications, want one alert and one resolution for each of %v", len(got), broken)
	}
	c.mustWrite(api.MoveRequest{Group: "web", Node: "b"})
	c.waitOnline("b", c.service.epoch)
}

// An owner that cannot store the decision to release its group must not wait for that decision.
func TestShutdownWithFailedDisk(t *testing.T) {
	t.Parallel()
	for _, topology := range diskTopologies {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			c := startDiskCluster(t, topology)
			repairs := c.breakDisks("a")
			a := c.nodes["a"]

			ctx, cancel := context.WithTimeout(t.Context(), ioTimeout)
			defer cancel()
			if err := a.agent.Leave(ctx, ioTimeout); err == nil {
				t.Error("the handover is reported as successful")
			}
			a.must(a.agent.ReleaseVote(ctx))
			a.must(ctx.Err())
			a.stop()

			if topology == "two servers" { // The standby has no vote.
				repairs[0]()
				a.start()
				c.waitOnline("", 0)
				return
			}
			c.waitOnline("b", c.service.epoch)
		})
	}
}

// L1: a node with a failed disk keeps its lease only while its service works.
func TestServiceFailsOverFromFailedDisk(t *testing.T) {
	t.Parallel()
	for _, topology := range []string{"witness node", "witness store"} {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			c := startDiskCluster(t, topology)
			c.breakDisks("a")
			c.waitFor("the leader refuses a switchover and a drain", func() error {
				for _, req := range []api.Request{api.MoveRequest{Group: "web", DryRun: true}, api.DrainRequest{Node: "a", DryRun: true}} {
					if _, err := c.writeOnce(req); err == nil || !strings.Contains(err.Error(), "cannot write to its disk") {
						return fmt.Errorf("%T: %v", req, err)
					}
				}
				return nil
			})

			c.kill(c.service.pid)
			c.waitFor("b decides to move the group", func() error {
				if gs := c.nodes["b"].agent.raft.State().Groups["web"]; gs.Owner == "a" && gs.Phase == cluster.PhaseOwned {
					return fmt.Errorf("the witness vote is %+v", c.nodes["b"].agent.leases.Report().Witness)
				}
				return nil
			})
			c.waitOnline("b", c.service.epoch)
		})
	}
}
