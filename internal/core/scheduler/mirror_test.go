package scheduler

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
)

// These tests cover what depends on clocks and on the order of reports. test/model and test/sim cover the rest.

// mirrorFixture is a leader's knowledge of a group that runs on n1 in epoch 5, with a current copy on n2. The clocks of the nodes
// differ.
type mirrorFixture struct {
	state          cluster.State
	group          cluster.GroupState
	view           View
	now            time.Time
	owner, standby cluster.DirectoryReport
	ownersReport   cluster.GroupReport
	ownersBoot     string
}

func newMirrorFixture(t *testing.T) *mirrorFixture {
	f := &mirrorFixture{state: clustertest.State(t), now: time.Unix(100_000, 0), ownersBoot: "first"}
	g := clustertest.Group("web", clustertest.Resource("tomcat"))
	g.MirroredData, g.MirrorMaxAge = []string{"/a"}, time.Minute
	f.state.Policy = cluster.Policy{SuspectAfter: time.Second, Groups: []cluster.GroupPolicy{g}}
	f.state.Voters.Names = []string{"n1", "n2", "w"}
	f.group = cluster.GroupState{Phase: cluster.PhaseOwned, Owner: "n1", Epoch: 5, Mirror: cluster.MirrorState{
		Directories: map[string]cluster.MirrorDeclaration{"/a": {Index: 1, IsSeeded: true}},
		Permit:      cluster.MirrorPermit{Node: "n1", NodeID: "i1", Epoch: 5, BootID: "first"}}}

	f.view = View{Self: "n2", Wall: clustertest.Wall, LeaderSince: f.now.Add(-time.Hour), Nodes: map[string]Node{}, Expired: map[string][]string{}}
	for i, node := range f.state.Voters.Names {
		f.view.Nodes[node] = Node{LastSeen: f.now, SentAt: time.Unix(int64(i+1)*10_000, 0)}
	}
	record := cluster.MirrorRecord{Cluster: f.state.ID, Declaration: 1, Kind: cluster.CopyHead, Position: cluster.MirrorPosition{Epoch: 5, Stamp: 9}}
	f.owner = cluster.DirectoryReport{Record: record, IsFollowed: true}
	record.Kind = cluster.CopyComplete
	f.standby = cluster.DirectoryReport{Record: record, CurrentAt: f.ago("n2", time.Second)}
	f.ownersReport = cluster.GroupReport{Epoch: 5, Ready: true, Resources: map[string]cluster.ResourceReport{"tomcat": {State: cluster.StateOnline}}}
	return f
}

// ago returns an earlier time on the clock of a node.
func (f *mirrorFixture) ago(node string, d time.Duration) time.Time {
	return f.view.Nodes[node].SentAt.Add(-d)
}

func (f *mirrorFixture) editNode(name string, edit func(*Node)) {
	n := f.view.Nodes[name]
	edit(&n)
	f.view.Nodes[name] = n
}

// loseOwner lets the promises of n2 and of the witness end some time ago.
func (f *mirrorFixture) loseOwner(forStandby, forWitness time.Duration) {
	f.view.Expired["n1"] = []string{"n2", "w"}
	f.editNode("n1", func(n *Node) { n.LastSeen = f.now.Add(-forStandby) })
	f.editNode("n2", func(n *Node) { n.PromiseEnds = map[string]time.Time{"n1": f.ago("n2", forStandby)} })
	f.editNode("w", func(n *Node) { n.PromiseEnds = map[string]time.Time{"n1": f.ago("w", forWitness)} })
}

func (f *mirrorFixture) snapshot() *Snapshot {
	f.state.Groups = map[string]cluster.GroupState{"web": f.group}
	owner := f.ownersReport
	owner.Mirror.BootID, owner.Mirror.Directories = f.ownersBoot, map[string]cluster.DirectoryReport{"/a": f.owner}
	standby := cluster.GroupReport{Ready: true, Confirmation: owner.Confirmation,
		Mirror: cluster.MirrorReport{Directories: map[string]cluster.DirectoryReport{"/a": f.standby}}}
	f.editNode("n1", func(n *Node) { n.Report.Groups = map[string]cluster.GroupReport{"web": owner} })
	f.editNode("n2", func(n *Node) { n.Report.Groups = map[string]cluster.GroupReport{"web": standby} })
	return newSnapshot(f.state.Policy, f.state, f.view, f.now)
}

func (f *mirrorFixture) rateStandby() Suitability {
	return newPlacer(f.snapshot()).suitability(&f.state.Policy.Groups[0], "n2")
}

// decide returns the proposal of a kind, which has no command if the leader proposes none.
func (f *mirrorFixture) decide(kind cluster.CommandKind) cluster.Proposal {
	f.snapshot()
	commands := Decide(f.state.Policy, f.state, f.view, f.now).Commands
	if i := slices.IndexFunc(commands, func(c cluster.Proposal) bool { return c.Kind() == kind }); i >= 0 {
		return commands[i]
	}
	return cluster.Proposal{}
}

func TestMirrorRatesTheStandby(t *testing.T) {
	const hour = time.Hour
	withWitnessStore := func(acquired time.Duration) func(f *mirrorFixture) {
		return func(f *mirrorFixture) {
			f.state.Voters.Names[2] = lease.WitnessStoreVoter("s")
			delete(f.state.Nodes, "w")
			f.loseOwner(hour, 0)
			f.standby.CurrentAt = f.ago("n2", hour)
			f.editNode("n2", func(n *Node) { n.Report.Witness.InUse, n.WitnessVoteSince = true, f.now.Add(-acquired) })
		}
	}
	lostAfter := func(cut, standby, witness time.Duration) func(f *mirrorFixture) {
		return func(f *mirrorFixture) {
			f.standby.CurrentAt = f.ago("n2", cut)
			f.loseOwner(standby, witness)
		}
	}
	for name, c := range map[string]struct {
		edit  func(f *mirrorFixture)
		level Level
		why   catalog.Code
	}{
		"current":      {func(*mirrorFixture) {}, Untested, ""},
		"incomplete":   {func(f *mirrorFixture) { f.standby.Record.Kind = cluster.CopyIncomplete }, Impossible, catalog.CopyIncomplete},
		"unmounted":    {func(f *mirrorFixture) { f.standby.Fault = cluster.DiskUnmounted }, Impossible, catalog.CopyDiskUnmounted},
		"disconnected": {func(f *mirrorFixture) { f.owner.IsFollowed = false }, Impossible, catalog.CopyCatchingUp},
		"far behind":   {func(f *mirrorFixture) { f.owner.Backlog = 61 * time.Second }, Impossible, catalog.CopyCatchingUp},
		"full disk": {func(f *mirrorFixture) {
			f.owner.IsFollowed, f.standby.Problem = false, catalog.New(catalog.MirrorDiskFull, "path", "/a")
		}, Impossible, catalog.CopyBlocked},
		"far behind in a shutdown": {func(f *mirrorFixture) {
			f.owner.Backlog = hour
			f.editNode("n1", func(n *Node) { n.Report.Leaving = true })
		}, Untested, ""},
		"busy, and without a cut": {func(f *mirrorFixture) {
			f.owner.Backlog, f.standby.CurrentAt = 5*time.Second, f.ago("n2", hour)
		}, NoWorse, catalog.CopyLagging},
		"another source": {func(f *mirrorFixture) { f.group.Mirror.Directories["/a"] = cluster.MirrorDeclaration{Index: 2} }, Impossible, catalog.CopyNotChosen},

		"at the limit, long ago":  {lostAfter(hour+time.Minute, hour, hour), Untested, ""},
		"beyond the limit":        {lostAfter(hour+61*time.Second, hour, hour), Impossible, catalog.CopyTooOld},
		"cut off before the loss": {lostAfter(hour, hour, 10*time.Second), Impossible, catalog.CopyTooOld},
		"cut after the loss":      {lostAfter(time.Second, hour, hour), Impossible, catalog.CopyAgeUnknown},
		"store acquired at once":  {withWitnessStore(hour - 10*time.Second), Untested, ""},
		"store acquired later":    {withWitnessStore(10 * time.Second), Impossible, catalog.CopyTooOld},
		"head of an earlier epoch": {func(f *mirrorFixture) {
			lostAfter(hour, 2*time.Second, 2*time.Second)(f)
			f.standby.Record.Kind, f.standby.Record.Position.Epoch = cluster.CopyHead, 4
		}, Impossible, catalog.CopyTooOld},
		"stamps behind": {func(f *mirrorFixture) {
			f.loseOwner(2*time.Second, 2*time.Second)
			f.owner.Record.Position.Stamp += 3
		}, Impossible, catalog.CopyAgeUnknown},
		"always ask": {func(f *mirrorFixture) {
			f.loseOwner(2*time.Second, 2*time.Second)
			f.state.Policy.Groups[0].MirrorMaxAge = 0
		}, Impossible, catalog.CopyTooOld},
		"disk lost long ago": {func(f *mirrorFixture) {
			f.owner = cluster.DirectoryReport{Fault: cluster.DiskFailed, FaultSince: f.ago("n1", hour)}
			f.standby.CurrentAt = f.ago("n2", hour+time.Second)
		}, Untested, ""},
	} {
		f := newMirrorFixture(t)
		c.edit(f)
		if s := f.rateStandby(); s.Level != c.level || s.Why.Code != c.why {
			t.Errorf("%s: level %d (%s), want %d (%s)", name, s.Level, s.Why, c.level, c.why)
		}
	}
}

func TestMirrorSwitchoverAwaitsComparisonAndKeepsLeftOutFiles(t *testing.T) {
	f := newMirrorFixture(t)
	f.ownersReport.Confirmation.Number = 1
	request := func(allowOlder bool) *Refusal {
		f.snapshot()
		_, refusal := PlanConfirmedMove(f.state, f.view, f.now, Switchover{Group: "web", To: "n2", Number: 1, AllowOlder: allowOlder})
		return refusal
	}
	if r := request(true); r == nil || !r.AwaitsConfirmation || !r.Obstacles.Has(UncomparedCopy) {
		t.Errorf("before the comparison: %v", r)
	}

	f.owner.Compared, f.owner.LeftOut = 1, catalog.Quote("unreadable")
	if r := request(false); r == nil || !r.Obstacles.Has(UndeclaredData) {
		t.Errorf("with a file that is left out: %v", r)
	}
	if r := request(true); r != nil || f.rateStandby().Level != Untested {
		t.Errorf("a file that is left out prevents a failover or --allow-older: %v", r)
	}
}

func TestMirrorReleaseAwaitsTheReportOfTheExactMember(t *testing.T) {
	f := newMirrorFixture(t)
	f.group.Phase, f.group.MoveTo = cluster.PhaseReleasing, "n2"
	f.owner.Record.Position.Stamp++
	f.ownersReport.Released, f.ownersReport.Mirror.MadeExact = 5, "n2"
	if c := f.decide(cluster.CmdReleased); c.Command != nil {
		t.Errorf("the group goes to %q before the report has arrived", c.Node())
	}
	f.standby.Record = f.owner.Record
	if c := f.decide(cluster.CmdReleased); c.Node() != "n2" {
		t.Errorf("the group goes to %q", c.Node())
	}
}

func TestMirrorPermitNeedsAClaim(t *testing.T) {
	f := newMirrorFixture(t)
	f.group.Epoch, f.ownersReport.Epoch = 6, 6
	if c := f.decide(cluster.CmdPermitWrites); c.Command != nil {
		t.Error("an owner that may still be receiving gets a permit")
	}
	f.owner.Record.Claim = 6
	if c := f.decide(cluster.CmdPermitWrites); c.Command == nil {
		t.Error("an exact owner gets no permit")
	}
}

func TestMirrorShutdownDoesNotWaitForTheFirstCopy(t *testing.T) {
	f := newMirrorFixture(t)
	f.standby.Record.Kind = cluster.CopyIncomplete
	f.editNode("n1", func(n *Node) { n.Report.Leaving, n.Report.WaitsForStandby = true, true })
	if c := f.decide(cluster.CmdRelease); c.Command == nil || c.Node() != "" {
		t.Errorf("the leader proposes %+v", c.Command)
	}
}
