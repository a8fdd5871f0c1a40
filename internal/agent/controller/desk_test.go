package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/gossip"
	"hacluster/internal/lease"
	"hacluster/internal/scheduler"
	"hacluster/raft"
)

// patience bounds what a test waits for. It ends no test that goes well.
const patience = 20 * time.Second

// text is the configuration of a desk.
const text = `name = "lab"
timing = "lan"
[[group]]
name = "web"
preferred_owners = ["b", "c"]
[[group.resource]]
name = "svc"
type = "process"
command = ["/bin/true"]
`

// desk is node a, which leads a cluster of three with one voter, without its loops and with a clock that is stopped:
// every step is taken by the test. Its log commits at once what is proposed.
type desk struct {
	*Controller
	t      *testing.T
	leases *heartbeat.Keeper
	timing lease.Timing
	log    *memory

	mu     sync.Mutex
	now    time.Time
	number uint64 // of the newest heartbeat that another node has sent
}

// memory is a log without disks and followers.
type memory struct {
	commits func(cluster.State) // told of each new state
	term    uint64
	barrier error // the result of each one

	mu   sync.Mutex
	st   cluster.State
	lost bool       // nobody knows what becomes of a proposal
	turn sync.Mutex // held: nothing is applied
}

func (m *memory) Propose(_ context.Context, c cluster.Proposal) (cluster.Result, error) {
	m.turn.Lock()
	defer m.turn.Unlock()
	m.mu.Lock()
	if m.lost {
		m.mu.Unlock()
		return cluster.Result{}, errors.New("lost")
	}
	if c.Term != 0 && c.Term != m.term {
		m.mu.Unlock()
		return cluster.Result{Stale: true, Why: "decided in another term"}, nil
	}
	m.st.Index++
	next, res := m.st.Apply(c)
	m.st = next
	m.mu.Unlock()
	m.commits(next)
	return res, nil
}

func (m *memory) State() cluster.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st
}

func (m *memory) Barrier(context.Context) error                    { return m.barrier }
func (m *memory) Leadership() <-chan struct{}                      { return nil }
func (m *memory) Leader() string                                   { return "a" }
func (m *memory) IsLeader() bool                                   { return true }
func (m *memory) Term() uint64                                     { return m.term }
func (m *memory) TransferLeadership(context.Context, string) error { return nil }
func (m *memory) Servers() ([]raft.Server, error) {
	return []raft.Server{{Name: "a", Voter: true}}, nil
}
func (m *memory) AddVoter(context.Context, string) error { return nil }
func (m *memory) Demote(context.Context, string) error   { return nil }
func (m *memory) Remove(context.Context, string) error   { return nil }
func (m *memory) Ready(uint64) bool                      { return true }
func (m *memory) Remind(string)                          {}

func newDesk(t *testing.T, text string) *desk {
	t.Helper()
	d := &desk{t: t, now: clock.Now(), log: &memory{term: 3}}
	timing := func() lease.Timing { return d.timing }
	log := slog.New(slog.DiscardHandler)
	next, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{Members: []string{"a", "b", "c"}})
	if err != nil {
		t.Fatal(err)
	}
	d.timing = next.Timing
	d.leases = heartbeat.New(heartbeat.Config{Ctx: t.Context(), Name: "a", StartedAt: d.now, Clock: d.clock,
		Suspend: clock.NewSuspendDetector(func() time.Duration { return 0 }), Log: log, Timing: timing,
		LongestPromise: d.timing.Longest, LeaseFile: filepath.Join(t.TempDir(), "lease"), Waker: nopWaker{}})
	t.Cleanup(d.leases.Close)
	d.Controller = New(Config{Ctx: t.Context(), Name: "a", Clock: d.clock, Log: log, Timing: timing,
		Leases:  d.leases,
		Devices: &Devices{Ctx: t.Context(), Name: "a", Log: log, Go: func(f func()) { go f() }, News: func() {}},
		Gossip:  func() []gossip.Member { return nil }, Witness: func(string) bool { return false },
		Dial: func(context.Context, string) error { return nil }, Greet: func(context.Context, string) {}})
	d.log.commits = func(st cluster.State) {
		if len(st.Events) > 0 {
			d.Moves.Seen(st.Events[len(st.Events)-1])
		}
		d.leases.Applied(st)
	}
	d.Open(d.log)
	d.leases.Open(d.log, d)
	d.log.st.Index++
	d.log.st = d.log.st.SetVoters(lease.Voters{Index: 1, Names: []string{"a"}})
	if !d.lead(t.Context()) {
		t.Fatal("it does not lead")
	}
	for _, name := range []string{"a", "b", "c"} { // only a is there; b and c are what the test says of them
		d.commit(cluster.Proposal{
			Command: cluster.UpsertNode{Node: name, Info: &cluster.NodeState{ID: name, Role: cluster.RoleMember}},
		})
	}
	policy := next.Policy()
	d.commit(cluster.Proposal{Command: cluster.ApplyConfig{Policy: &policy, Text: text}})
	for _, g := range policy.Groups {
		d.commit(cluster.Proposal{Command: cluster.SetGroupAdmin{Group: g.Name}})
	}
	d.pass(2 * d.timing.Longest) // the promises of the previous processes have expired
	return d
}

func (d *desk) clock() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now
}

func (d *desk) set(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now = now
}

// pass lets time pass. The node's own part in the lease protocol goes on meanwhile.
func (d *desk) pass(t time.Duration) {
	end := d.clock().Add(t)
	for next := d.leases.Step(lease.Tick{}).Wake; !next.After(end); next = d.leases.Step(lease.Tick{}).Wake {
		d.set(clock.Latest(d.clock(), next))
	}
	d.set(end)
}

func (d *desk) commit(c cluster.Proposal) {
	d.t.Helper()
	if res, err := d.Propose(d.t.Context(), c); err != nil || !res.Applied {
		d.t.Fatalf("%s: %+v, %v", c.Kind(), res, err)
	}
}

func (d *desk) group() cluster.GroupState { return d.log.State().Groups["web"] }

// word is the heartbeat that a node sends now: it is well and holds nothing, unless change says otherwise.
func (d *desk) word(node string, change ...func(*heartbeat.Heartbeat)) heartbeat.Heartbeat {
	st := d.log.State()
	d.number++
	b := heartbeat.Heartbeat{Heartbeat: lease.Heartbeat{Process: "of " + node, Number: d.number, Bound: d.timing.Lease,
		Applied: st.Index, Voters: st.Voters.Index},
		Version: st.Index, Report: &cluster.Report{Enforcement: cluster.Enforcement{HasFilter: true}}}
	for _, do := range change {
		do(&b)
	}
	return b
}

// hears has the voter take a heartbeat, and returns its promise; nil: it promises nothing.
func (d *desk) hears(node string, b heartbeat.Heartbeat) *lease.Answer {
	a, err := d.leases.HandleHeartbeat(d.t.Context(), node, b)
	if err != nil {
		d.t.Fatal(err)
	}
	return a.Promise
}

// beats has a node send a heartbeat.
func (d *desk) beats(node string, change ...func(*heartbeat.Heartbeat)) *lease.Answer {
	return d.hears(node, d.word(node, change...))
}

// owned gives the group to b, which is promised a lease, and returns its epoch and how long the promise lasts.
func (d *desk) owned() (epoch uint64, wait time.Duration) {
	d.t.Helper()
	d.beats("b")
	d.beats("c")
	d.decide(d.t.Context())
	gs := d.group()
	if gs.Owner != "b" || d.beats("b") == nil {
		d.t.Fatalf("owner %q, epoch %d, or it is promised nothing", gs.Owner, gs.Epoch)
	}
	return gs.Epoch, promised(d.timing.Lease)
}

// owner decides once and says who has the group then.
func (d *desk) owner() string {
	d.decide(d.t.Context())
	return d.group().Owner
}

// promised is how long a voter keeps to a lease of that length.
func promised(bound time.Duration) time.Duration { return bound + bound/200 }

// Until the promises to a silent owner have expired nothing is taken, to the nanosecond.
func TestNothingIsTakenBeforeTheLeaseHasExpired(t *testing.T) {
	d := newDesk(t, text)
	epoch, wait := d.owned()
	d.pass(wait - 1)
	d.beats("c")
	if got := d.owner(); got != "b" || d.group().Epoch != epoch {
		t.Fatalf("taken early: %+v", d.group())
	}
	d.pass(1)
	if got := d.owner(); got != "c" || d.group().Epoch <= epoch {
		t.Fatalf("not taken: %+v", d.group())
	}
}

// A proposal that failed may still be committed later. Until a barrier has shown what became of it nothing is decided.
func TestNothingIsDecidedWhileTheFateOfAProposalIsUnknown(t *testing.T) {
	d := newDesk(t, text)
	_, wait := d.owned()
	d.pass(wait)
	d.beats("c")
	d.log.lost = true
	if _, err := d.Propose(t.Context(), cluster.Proposal{Command: cluster.RecordEvent{}}); err == nil {
		t.Fatal("the proposal was to fail")
	}
	d.log.lost = false
	if got := d.owner(); got != "b" {
		t.Errorf("%s took the group", got)
	}
	d.log.barrier = errors.New("no majority")
	if leads := d.lead(t.Context()); leads || d.owner() != "b" {
		t.Fatalf("without a barrier it leads: %v, and %s has the group", leads, d.group().Owner)
	}
	d.log.barrier = nil
	if !d.lead(t.Context()) {
		t.Fatal("it does not lead again")
	}
	if got := d.owner(); got != "c" {
		t.Errorf("the group is with %s", got)
	}
}

// What was decided on what one term knew is not carried out in another.
func TestWhatWasDecidedInAnotherTermIsNotCarriedOut(t *testing.T) {
	d := newDesk(t, text)
	epoch, wait := d.owned()
	d.pass(wait)
	d.beats("c")
	d.log.term++
	if got := d.owner(); got != "b" || d.group().Epoch != epoch {
		t.Errorf("taken by a decision of another term: %+v", d.group())
	}
}

// A node that is removed by force may be alive and only unheard: who gets what it owned waits for the end of its
// lease (S1).
func TestAForcedRemovalWaitsForTheLease(t *testing.T) {
	d := newDesk(t, text)
	d.leases.SetReport(cluster.Report{Enforcement: cluster.Enforcement{HasFilter: true}})
	_, wait := d.owned()
	d.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "c", Admin: cluster.AdminPaused}})
	d.commit(cluster.Proposal{Command: cluster.RemoveNode{Node: "b", Force: true}})
	if d.beats("b") != nil {
		t.Error("a removed node is promised something")
	}
	if got := d.owner(); got != "a" {
		t.Fatalf("the group is with %q", got)
	}
	if _, may := d.leases.Expiry("web"); may {
		t.Error("a holds a lease while the removed node does")
	}
	d.pass(wait + d.timing.Heartbeat)
	if _, may := d.leases.Expiry("web"); !may {
		t.Error("a may not act although the removed node is out")
	}
}

// An owner that was silent for a moment may have said before what failed: the leader looks at it when it speaks again.
func TestWhatANodeSaidWhileItWasSilentIsLookedAt(t *testing.T) {
	d := newDesk(t, text)
	d.owned()
	news := func() bool {
		select {
		case <-d.wake:
			return true
		default:
			return false
		}
	}
	d.pass(time.Millisecond)
	news()
	d.beats("b")
	if news() {
		t.Error("the leader looks although nothing is new")
	}
	d.pass(d.timing.Suspect + time.Millisecond)
	d.beats("b") // the same report
	if !news() {
		t.Error("the leader does not look at who speaks again")
	}
}

// A node that cannot call the leader needs a connection from it to say so. Who sends heartbeats is left alone.
func TestWhoIsSilentIsCalled(t *testing.T) {
	d := newDesk(t, text)
	called := make(chan string, 10)
	d.cfg.Greet = func(_ context.Context, node string) { called <- node }
	want := func(when string, nodes int) {
		t.Helper()
		d.beats("c")
		d.Turn(t.Context())
		d.flight.Wait()
		if len(called) != nodes {
			t.Errorf("%s: %d calls, want %d", when, len(called), nodes)
		}
		for len(called) > 0 {
			if node := <-called; node != "b" {
				t.Errorf("%s: %s is called", when, node)
			}
		}
	}
	d.beats("b")
	want("nobody is silent yet", 0)
	d.pass(d.timing.Suspect + 1)
	want("b is silent", 1)
	d.pass(greetAgain - 1)
	want("it was called just now", 0)
	d.pass(1)
	want("it is still silent", 1)
	d.beats("b")
	want("it speaks", 0)
}

// All groups of a dead node are proposed before the first is applied: Raft then writes them together.
func TestTheGroupsOfADeadNodeMoveTogether(t *testing.T) {
	const groups = 40
	many := "name = \"lab\"\ntiming = \"lan\"\n"
	for i := range groups {
		many += fmt.Sprintf("[[group]]\nname = \"g%02d\"\npreferred_owners = [\"b\"]\n[[group.resource]]\n"+
			"name = \"s\"\ntype = \"process\"\ncommand = [\"/bin/true\"]\n", i)
	}
	d := newDesk(t, many)
	d.beats("b")
	d.beats("c")
	d.decide(t.Context())
	for name, gs := range d.log.State().Groups {
		if gs.Owner != "b" {
			t.Fatalf("group %s is owned by %q", name, gs.Owner)
		}
	}
	d.Moves.forget()
	d.beats("b")
	d.pass(promised(d.timing.Lease))
	d.beats("c")

	d.log.turn.Lock() // every proposal waits here
	decided := make(chan struct{})
	go func() {
		defer close(decided)
		d.decide(t.Context())
	}()
	begun := func() int {
		d.Moves.mu.Lock()
		defer d.Moves.mu.Unlock()
		return len(d.Moves.of)
	}
	for end := time.Now().Add(patience); begun() < groups && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	if n := begun(); n != groups {
		t.Errorf("%d of %d takeovers were proposed before the first was applied", n, groups)
	}
	d.log.turn.Unlock()
	<-decided
	for name, gs := range d.log.State().Groups {
		if gs.Owner == "b" || gs.Why.Rule != cluster.RuleNodeLost {
			t.Errorf("group %s: %q, %s", name, gs.Owner, gs.Why.Rule)
		}
	}
}

// An owner that also led is followed by a new leader. The outage began with the silence, not with the election.
func TestTheSilenceOfAnOwnerIsMeasuredFromBeforeTheElection(t *testing.T) {
	d := newDesk(t, text)
	_, wait := d.owned()
	d.pass(wait - 1)
	d.step(scheduler.Leading{})
	if !d.lead(t.Context()) {
		t.Fatal("it does not lead")
	}
	d.beats("c")
	d.pass(1)
	if got := d.owner(); got != "c" {
		t.Fatalf("not taken: %+v", d.group())
	}
	events := d.log.State().Events
	if got := events[len(events)-1].Took.Detected; got != wait {
		t.Errorf("silent for %s, and the history says %s", wait, got)
	}
}

// nopWaker stands in for the reconcile loop.
type nopWaker struct{}

func (nopWaker) Wake()                  {}
func (nopWaker) LeaseChanged(time.Time) {}
