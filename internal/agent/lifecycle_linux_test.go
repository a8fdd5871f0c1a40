//go:build integration

package agent

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// One cluster goes through a series of operations and failures. Each step leaves it healthy with the group
// online. The service itself detects a second instance (S2).
func TestClusterLifecycle(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	step := func(name string, run func(t *testing.T)) {
		t.Helper()
		passed := t.Run(name, func(t *testing.T) { c.t = t; run(t) })
		if !passed {
			t.FailNow()
		}
		c.t = t
	}
	step("a configuration with faults is refused with all of them", func(t *testing.T) {
		_, err := c.write(api.ApplyRequest{Config: "name = \"lab\"\nfoo = 1\nbar = 2\n", File: "x.toml"})
		wantRefusal(t, err, api.CodeInvalid, "is invalid", "correct the file")
		var e *api.Error
		if errors.As(err, &e) && len(e.Details) != 2 {
			t.Errorf("faults: %q", e.Details)
		}
		_, err = c.write(api.ApplyRequest{Config: strings.Replace(c.webConfig(""), `"lab"`, `"other"`, 1)})
		wantRefusal(t, err, api.CodeRefused, `"other"`, `name = "lab"`)
	})
	step("a configuration brings its group online", func(t *testing.T) {
		config := c.webConfig(`preferred_owners = ["a", "b"]`)
		if r := c.mustWrite(api.ApplyRequest{Config: config, DryRun: true}); c.state().ConfigVersion != 0 ||
			len(r.Changes) == 0 {
			t.Errorf("dry run: %+v, version %d", r, c.state().ConfigVersion)
		}
		if r := c.mustWrite(api.ApplyRequest{Config: config}); r.Version != 1 || r.Unchanged {
			t.Errorf("applied: %+v", r)
		}
		if s := c.waitOnline("a", 0); s.epoch != 1 {
			t.Errorf("epoch %d at the first start", s.epoch)
		}
		if r := c.mustWrite(api.ApplyRequest{Config: config}); !r.Unchanged || r.Version != 1 {
			t.Errorf("applied again: %+v", r)
		}
	})
	step("leadership goes to the node that owns nothing", func(t *testing.T) {
		c.waitFor("b leads, which owns nothing", func() error {
			if l := c.leader(); l.name != "b" {
				return errors.New(l.name + " leads")
			}
			return nil
		})
	})
	step("every node returns the same status", c.checkStatusOnAllNodes)
	step("a status command that says 0 everywhere is refused", func(t *testing.T) {
		script := func(status string) string {
			return c.webConfig(`preferred_owners = ["a", "b"]`) +
				fmt.Sprintf("\n[[group]]\nname = \"job\"\n[[group.resource]]\nname = \"s\"\ntype = \"script\"\n"+
					"start = [\"/bin/true\"]\nstop = [\"/bin/true\"]\nstatus = [\"/bin/sh\", \"-c\", %q]\n", status)
		}
		for _, dry := range []bool{true, false} {
			var err error
			c.waitFor("a leader has answered", func() error { // the leader may be changing
				_, err = c.write(api.ApplyRequest{Config: script("exit 0"), DryRun: dry})
				if e := (*api.Error)(nil); errors.As(err, &e) && e.Retryable {
					return err
				}
				return nil
			})
			wantRefusal(t, err, api.CodeRefused, "status command is incorrect", "checks only the local node")
		}
		c.mustWrite(api.ApplyRequest{Config: script("test $HAD_NODE = a"), DryRun: true})
	})
	step("a move", func(t *testing.T) {
		old := c.waitOnline("a", 0)
		measured := c.measureMove(t, "b")
		c.mustWrite(api.MoveRequest{Group: "web", Node: "b"})
		s := c.waitOnline("b", old.epoch)
		measured()
		if isAlive(old.pid) || s.epoch <= old.epoch {
			t.Errorf("from %+v to %+v", old, s)
		}
		if r := c.mustWrite(api.MoveRequest{Group: "web", Node: "b"}); !r.Unchanged {
			t.Errorf("moved again: %+v", r)
		}
		_, err := c.write(api.MoveRequest{Group: "web", Node: "w"})
		wantRefusal(t, err, api.CodeRefused, "w", "")
		_, err = c.write(api.MoveRequest{Group: "none", Node: "a"})
		wantRefusal(t, err, api.CodeNotFound, "none", "")
	})
	step("a process that dies is started again, and the second time the group fails over", func(t *testing.T) {
		first := c.waitOnline("b", 0)
		c.waitFor("the move can no longer be undone", func() error {
			if from := c.state().Groups["web"].Recovery.Trial.From; from != "" {
				return fmt.Errorf("the group may return to %s", from)
			}
			return nil
		})
		c.kill(first.pid)
		c.waitFor("it was started again", func() error {
			if s := c.starts(); s[len(s)-1] == first {
				return errors.New("not yet")
			}
			return nil
		})
		second := c.waitOnline("b", 0)
		if second.epoch != first.epoch {
			t.Errorf("the restart on the same node changed the epoch: %+v, %+v", first, second)
		}
		measured := c.measureMove(t, "a")
		c.kill(second.pid)
		c.waitOnline("a", second.epoch)
		measured()
		why := c.state().Groups["web"].Why
		if why.Rule != cluster.RuleFailover || len(why.Evidence) == 0 {
			t.Errorf("why: %+v", why)
		}
	})
	step("a drain", func(t *testing.T) {
		c.mustWrite(api.GroupStateRequest{Group: "web"}) // clears the failure recorded for b
		old := c.waitOnline("a", 0)
		c.mustWrite(api.DrainRequest{Node: "a"})
		c.waitOnline("b", old.epoch)
		c.waitForNodeState("a", "paused", "drained")
		if r := c.mustWrite(api.DrainRequest{Node: "a"}); !r.Unchanged {
			t.Errorf("drained again: %+v", r)
		}
		c.mustWrite(api.ResumeRequest{Node: "a"})
		c.waitForNodeState("a", "up", "")
	})
	step("a pause moves nothing", func(t *testing.T) {
		old := c.waitOnline("b", 0)
		c.mustWrite(api.PauseRequest{Node: "b"})
		c.waitForNodeState("b", "paused", "")
		if s := c.waitOnline("b", 0); s != old {
			t.Errorf("%+v became %+v", old, s)
		}
		c.mustWrite(api.ResumeRequest{Node: "b"})
		c.waitForNodeState("b", "up", "")
	})
	step("a group goes offline and online", func(t *testing.T) {
		old := c.waitOnline("b", 0)
		c.mustWrite(api.GroupStateRequest{Offline: true, Group: "web"})
		c.waitFor("it is offline", func() error {
			st, err := c.running()[0].client.Status(t.Context())
			if g := webStatus(st); err != nil || g.State != "offline" || isAlive(old.pid) {
				return fmt.Errorf("%v, %s, process alive: %v", err, g.State, isAlive(old.pid))
			}
			return nil
		})
		c.mustWrite(api.GroupStateRequest{Group: "web"})
		c.waitOnline("", old.epoch)
	})
	step("the history", c.checkEventLog)
	step("a leader stops and the lease lives on", func(t *testing.T) {
		leader := c.leader()
		other := otherMember(leader.name)
		c.mustWrite(api.MoveRequest{Group: "web", Node: other}) // the leader must not be the owner
		old := c.waitOnline(other, 0)
		leader.stop()
		next := c.leader()
		if next == leader {
			t.Fatal("the stopped node leads")
		}
		// The status must be correct even right after the election.
		if st, err := next.client.Status(t.Context()); err != nil || nodeStatus(st, old.node).State != "up" ||
			nodeStatus(st, next.name).State != "up" || st.Stale || webStatus(st).State != "online" {
			t.Errorf("right after the election: %v, %+v", err, st)
		}
		stopped, longest := time.Now(), next.agent.timing.Current().Longest
		c.waitFor("no promise of the stopped leader is left", func() error {
			if left := longest - time.Since(stopped); left > 0 {
				return errors.New(left.String())
			}
			return nil
		})
		if s := c.waitOnline(old.node, 0); s != old {
			t.Errorf("%+v became %+v", old, s)
		}
		leader.start()
		c.waitForNodeState(leader.name, "up", "")
	})
	step("a restarted agent adopts the running service", func(t *testing.T) {
		old := c.waitOnline("", 0)
		epoch := c.state().Groups["web"].Epoch
		c.nodes[old.node].stop()
		if !isAlive(old.pid) {
			t.Fatal("the end of the agent ended the service")
		}
		c.nodes[old.node].start()
		c.waitForNodeState(old.node, "up", "")
		if s := c.waitOnline(old.node, 0); s != old || c.state().Groups["web"].Epoch != epoch {
			t.Errorf("%+v became %+v, epoch %d became %d", old, s, epoch, c.state().Groups["web"].Epoch)
		}
	})
	step("the agent of a leader announces its shutdown to the next one", c.checkShutdownNotices)
	step("an agent that is lost loses its group after the takeover wait", c.checkOwnerLoss)
	step("loss of quorum stops the service", c.checkQuorumLoss)
}

// checkStatusOnAllNodes checks that every node returns the same status.
func (c *testCluster) checkStatusOnAllNodes(t *testing.T) {
	c.waitOnline("a", 0)
	if n := len(c.nodes["w"].agent.leases.Reports.Get("w").Content().Groups); n > 0 {
		t.Errorf("the witness reports %d groups: members do not read the heartbeats of a large cluster", n)
	}
	for _, m := range c.running() {
		var st api.Status
		c.waitFor(m.name+" returns the leader's status", func() (err error) { // a leader may just have been elected
			if st, err = m.client.Status(t.Context()); err == nil && st.Stale {
				err = errors.New("the status is stale")
			}
			return err
		})
		b, err := json.Marshal(st)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{`"cluster":"lab"`, `"node":"` + m.name + `"`, `"stale":false`, `"health":"healthy"`,
			`"config":1`, `"profile":"lan"`, `"voters":3,"alive":3,"needed":2`, `"description":"one more voter may fail"`,
			`"state":"online"`, `"owner":"a"`, `"role":"witness"`} {
			if !strings.Contains(string(b), want) {
				t.Fatalf("%s: no %s in %s", m.name, want, b)
			}
		}
		g := webStatus(st)
		if len(g.Standbys) != 1 || g.Standbys[0].Node != "b" || !g.Standbys[0].Ready || len(g.Resources) != 1 ||
			g.Resources[0].Type != "process" {
			t.Errorf("%s: group %+v", m.name, g)
		}
		for _, n := range st.Nodes {
			if n.LastSeen < 0 || n.LastSeen > st.Timing.Suspect || n.Lease <= 0 || n.Lease > st.Timing.Longest ||
				n.Version != "test" || len(n.Addresses) != 1 ||
				(n.Role == cluster.RoleMember) != (n.Enforcement != "") {
				t.Errorf("%s of %s: %+v", m.name, n.Name, n)
			}
		}
		if len(st.Incidents) > 0 || st.LastEvent == nil {
			t.Errorf("%s: incidents %+v, last event %v", m.name, st.Incidents, st.LastEvent)
		}
	}
}

// checkEventLog reads the events from every node at several offsets, and then follows a switchover.
func (c *testCluster) checkEventLog(t *testing.T) {
	want := c.state().Events
	for i, e := range want {
		isExplained := !e.Reason.Message.IsZero() || e.Incident != nil
		if e.Seq != uint64(i+1) || !isExplained || e.Time.IsZero() {
			t.Errorf("event %d: %+v", i, e)
		}
	}
	for _, m := range c.running() {
		for _, since := range []uint64{0, uint64(len(want) / 2), want[len(want)-1].Seq} {
			c.waitFor("the node has caught up", func() error {
				got, err := m.client.Events(t.Context(), since)
				if err != nil || len(got) < len(want)-int(since) || len(got) > 0 && got[0].Seq != since+1 {
					return fmt.Errorf("%v, %d events since %d", err, len(got), since)
				}
				return nil
			})
		}
	}
	old := c.waitOnline("", 0)
	to := otherMember(old.node)
	before := c.state().Seq
	c.mustWrite(api.MoveRequest{Group: "web", Node: to})
	var kinds []string
	c.waitFor("the history has the whole move", func() error {
		events, err := c.nodes["a"].client.Events(t.Context(), before)
		kinds = nil
		for _, e := range events {
			kinds = append(kinds, e.Kind)
		}
		if !slices.Contains(kinds, string(cluster.CmdReleased)) {
			return fmt.Errorf("%v, %q", err, kinds)
		}
		return nil
	})
	if i := slices.Index(kinds, string(cluster.CmdRelease)); i < 0 ||
		i > slices.Index(kinds, string(cluster.CmdReleased)) {
		t.Errorf("%q: release must come before released", kinds)
	}
	c.waitOnline(to, old.epoch)
}

// checkOwnerLoss checks that no node takes the group before the lost owner's lease has expired (S1, S2).
func (c *testCluster) checkOwnerLoss(t *testing.T) {
	old := c.waitOnline("", 0)
	owner := c.nodes[old.node]
	before := time.Now() // the owner's last heartbeat comes after this
	timing := owner.agent.timing.Current()
	owner.stop()
	var took time.Duration
	measured := c.measureMove(t, otherMember(old.node))
	c.waitFor("the group is taken over", func() error {
		gs := c.state().Groups["web"]
		took = time.Since(before)
		if gs.Owner == old.node {
			return errors.New("not yet")
		}
		if gs.Why.Rule != cluster.RuleNodeLost {
			t.Errorf("why: %+v", gs.Why)
		}
		return nil
	})
	// An agent that stops gracefully obtains the longest lease.
	if earliest := timing.Longest - 2*timing.Heartbeat; took < earliest {
		t.Errorf("taken over after %v, not before %v", took, earliest)
	}
	c.waitOnline("", old.epoch)
	measured()
	c.checkMoveTimesRecorded(t)
	c.waitForNodeState(old.node, "down", "")
	for _, m := range c.running() {
		if m != c.leader() { // removing the follower would lose quorum
			_, err := c.write(api.RemoveNodeRequest{Node: m.name, Force: true})
			wantRefusal(t, err, api.CodeRefused, "is up", "first start or remove")
		}
	}
	t.Logf("lease %v, taken over %v after the loss", timing.Longest, took.Round(time.Millisecond))
	owner.start()
	c.waitForNodeState(old.node, "up", "")
	c.waitFor("the loss and the return are in the history", func() error {
		var kinds []catalog.Code
		for _, e := range c.state().Events {
			if e.Seq > 0 && e.Node == old.node && e.Kind == string(cluster.CmdNodeSeen) {
				kinds = append(kinds, e.Reason.Message.Code)
			}
		}
		if len(kinds) < 2 || kinds[len(kinds)-1] != catalog.NodeHasReturned {
			return fmt.Errorf("seen: %q", kinds)
		}
		return nil
	})
}

// checkQuorumLoss checks that a node without quorum stops its service, refuses requests and reports why.
func (c *testCluster) checkQuorumLoss(t *testing.T) {
	old := c.waitOnline("", 0)
	left := c.nodes[old.node]
	for _, m := range c.running() {
		if m != left {
			m.stop()
		}
	}
	c.waitFor("the lease has ended and the service with it", func() error {
		if isAlive(old.pid) {
			return errors.New("it runs")
		}
		return nil
	})
	c.waitFor("it knows that it is alone", func() error {
		st, err := left.client.Status(t.Context())
		n := nodeStatus(st, left.name)
		if err != nil || !st.Stale || st.Health != api.HealthDown || st.Leader != "" ||
			!slices.Contains(n.Flags, "isolated") || n.Lease != 0 ||
			!st.HasIncident(catalog.QuorumLost) || nodeStatus(st, "w").State != "unknown" {
			return fmt.Errorf("%v, stale %v, %s, leader %q, %+v, %+v", err, st.Stale, st.Health, st.Leader, n, st.Quorum)
		}
		return nil
	})
	_, err := left.client.Write(t.Context(), api.MoveRequest{Group: "web"})
	wantRefusal(t, err, api.CodeNoQuorum, "no leader", "majority")
	if !api.AsError(err).Retryable {
		t.Error("the error does not mark the request as safe to retry")
	}
	for _, m := range c.nodes {
		if m.agent == nil {
			m.start()
		}
	}
	c.waitOnline("", 0)
}

// measureMove starts timing a change of owner. The returned function checks that the cluster's own record
// fits that time.
func (c *testCluster) measureMove(t *testing.T, to string) func() {
	t.Helper()
	begun := time.Now()
	return func() {
		t.Helper()
		var m api.Move
		c.waitFor("the move is measured", func() error {
			st, err := c.running()[0].client.Status(t.Context())
			if err != nil {
				return err
			}
			if g := webStatus(st); g.Move == nil || g.Move.Epoch != g.Epoch || g.Move.To != to || !g.Move.Done {
				return fmt.Errorf("epoch %d, %+v", g.Epoch, g.Move)
			}
			m = *webStatus(st).Move
			return nil
		})
		if took := time.Since(begun); m.Start <= 0 || m.Total < m.Start || m.Total > took {
			t.Errorf("in %v: %+v", took, m)
		}
	}
}

// checkMoveTimesRecorded checks that later commands have added the measured times to the events of earlier
// moves.
func (c *testCluster) checkMoveTimesRecorded(t *testing.T) {
	whole := 0
	for _, e := range c.state().Events {
		if e.Took.Start > 0 {
			whole++
		}
		if e.Took.Start > 0 && !e.ChangesOwner() {
			t.Errorf("%+v", e)
		}
	}
	if whole == 0 {
		t.Error("no event has the duration of a takeover")
	}
}

// checkShutdownNotices restarts the leader, once as owner and once as standby. The next leader must know that
// the shutdown was graceful. A pause of the machine can lose a notice, so each case has three attempts.
func (c *testCluster) checkShutdownNotices(t *testing.T) {
	for _, owns := range []bool{true, false} {
		if !c.tryShutdownNotice(t, owns) {
			t.Errorf("the next leader has no shutdown notice (stopped node was owner: %v)", owns)
		}
	}
}

func (c *testCluster) tryShutdownNotice(t *testing.T, owns bool) (known bool) {
	for tries := 0; tries < 3 && !known; tries++ {
		stops := c.nodes[c.waitOnline("", 0).node]
		if !owns {
			stops = c.nodes[otherMember(stops.name)]
		}
		c.waitFor(stops.name+" leads", func() error {
			switch heard, _, _, leads := stops.agent.controller.NodeReports(); {
			case leads && len(heard) == len(c.state().Nodes): // all nodes are connected, so a transfer is possible
				return nil
			case stops.agent.raft.IsLeader():
				return errors.New("just elected")
			}
			return cmp.Or(c.leader().agent.raft.TransferLeadership(t.Context(), stops.name), errors.New("handed over"))
		})
		stops.stop()
		known = c.leader().agent.leases.Reports.Get(stops.name).ShuttingDown
		stops.start()
		c.waitForNodeState(stops.name, "up", "")
	}
	return known
}
