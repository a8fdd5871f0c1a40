package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/cluster"
)

// theCluster is a replicated state without a network, and a receiver that may be down.
type theCluster struct {
	t *testing.T

	mu      sync.Mutex
	st      cluster.State
	changed chan struct{}
	leader  string
	behind  bool // the leader does not know every earlier decision yet
	stuck   bool // nor does a majority store its entries
	now     Now
	noted   int       // how often a position was written
	down    time.Time // until when the receiver does not respond
	refuses string    // a text for which it answers 400; "*": every one
	told    []Message
	tries   int
}

func newCluster(t *testing.T, receivers ...string) *theCluster {
	c := &theCluster{t: t, changed: make(chan struct{}), leader: "a", now: served}
	c.apply(cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "idm"}})
	c.apply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy: &cluster.Policy{Receivers: receivers,
			Groups: []cluster.GroupPolicy{{Name: "web"}, {Name: "shop"}}},
	}})
	before := transport
	transport = func() http.RoundTripper { return c }
	t.Cleanup(func() { transport = before })
	return c
}

func (c *theCluster) apply(cmd cluster.Proposal) cluster.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	cmd.At = time.Now()
	c.st.Index++
	st, res := c.st.Apply(cmd)
	if !res.Applied && !res.Stale {
		c.t.Errorf("%s: %+v", cmd.Kind(), res)
	}
	c.st = st
	c.wake()
	return res
}

// wake tells everybody that something has changed. The caller holds mu.
func (c *theCluster) wake() {
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *theCluster) lead(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = node
	c.wake()
}

// record adds an event to the history.
func (c *theCluster) record(e cluster.Event) {
	c.set(func() {
		c.st.Seq++
		e.Seq, e.Time = c.st.Seq, time.Now()
		c.st.Events = append(slices.Clone(c.st.Events), e)
		c.wake()
	})
}

// trouble is an event that every receiver is told; text distinguishes it.
func (c *theCluster) trouble(group, text string) {
	c.apply(cluster.Proposal{
		Command: cluster.RecordEvent{Group: group, Node: "a"},
		Reason:  because(cluster.RuleConflict, text),
	})
}

// RoundTrip is the receiver.
func (c *theCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	var m Message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		c.t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tries++
	code := http.StatusOK
	switch {
	case time.Now().Before(c.down):
		return nil, errors.New("connection refused")
	case c.refuses == "*", c.refuses != "" && m.What == c.refuses:
		code = http.StatusBadRequest
	default:
		c.told = append(c.told, m)
	}
	return &http.Response{StatusCode: code, Status: fmt.Sprint(code), Body: io.NopCloser(strings.NewReader("")),
		Request: r}, nil
}

// set changes something between two calls of the receiver.
func (c *theCluster) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// messages are all that the receiver has taken, oldest first.
func (c *theCluster) messages() (told []Message, tries, noted int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.told), c.tries, c.noted
}

// got is what the receiver was told about a group, in order.
func (c *theCluster) got(group string) (out []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.told {
		if m.Group == group {
			out = append(out, m.What)
		}
	}
	return out
}

// member is one node of it.
type member struct {
	*theCluster
	name string
}

func (m member) State() cluster.State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st
}

func (m member) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changed
}

func (m member) LeadershipChanged() <-chan struct{} { return m.Changed() }

func (m member) Leader() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leader
}

func (m member) IsCommitStalled() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stuck && m.leader == m.name
}

func (m member) leads() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leader == m.name && !m.behind
}

func (m member) Propose(_ context.Context, c cluster.Proposal) (cluster.Result, error) {
	if m.Leader() != m.name {
		return cluster.Result{}, errors.New("not the leader")
	}
	m.mu.Lock()
	m.noted++
	m.mu.Unlock()
	return m.apply(c), nil
}

// run starts the Post of a node; the returned function ends it, as a crash does.
func (c *theCluster) run(name string, receivers ...Receiver) (p *Post, stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	m := member{c, name}
	p = New(Config{Ctx: ctx, Node: name, Cluster: "idm", Clock: time.Now, Log: slog.New(slog.DiscardHandler),
		Go: running.Go, Leads: m.leads, News: func() {},
		Now: func(context.Context) Now {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.now
		}})
	p.Open(m, m)
	p.Configure(receivers)
	return p, func() {
		cancel()
		running.Wait()
	}
}

func hookReceiver(name string) Receiver {
	return Receiver{Name: name, Type: Webhook, Events: DefaultKinds, Timeout: DefaultTimeout,
		Leaderless: DefaultLeaderless, HTTP: Request{URL: "http://receiver/" + name}}
}

// Ten events while the receiver is down for a minute and the leader changes twice, once by a crash: none is lost, and
// the order of each group is kept.
func TestNothingIsLostWhileAReceiverIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, crash := c.run("a", hookReceiver("ops"))
		_, stop := c.run("b", hookReceiver("ops"))
		defer stop()
		c.trouble("web", "0")
		synctest.Wait()
		c.set(func() { c.down = time.Now().Add(time.Minute) })
		want := []string{"0"}
		for i := 1; i <= 10; i++ {
			text := fmt.Sprint(i)
			c.trouble("web", text)
			c.trouble("shop", text)
			want = append(want, text)
			time.Sleep(5 * time.Second)
			switch i {
			case 3:
				crash()
				c.lead("")
			case 4:
				c.lead("b")
			case 7:
				_, again := c.run("a", hookReceiver("ops"))
				defer again()
				c.lead("a")
			}
		}
		if got := c.got("web"); len(got) != 1 {
			t.Errorf("told %q while it was down", got)
		}
		time.Sleep(time.Minute)
		if got := c.got("web"); !slices.Equal(got, want) {
			t.Errorf("web: told %q", got)
		}
		if got := c.got("shop"); !slices.Equal(got, want[1:]) {
			t.Errorf("shop: told %q", got)
		}
		// once for the first message, and once for all that waited
		if _, tries, noted := c.messages(); noted != 2 || tries > 50 {
			t.Errorf("the position was written %d times, after %d tries", noted, tries)
		}
	})
}

// What was told and not yet noted when the leader crashed is told again, and nothing before it.
func TestTheNextLeaderGoesOnWhereTheLastOneWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.run("a", hookReceiver("ops"))
		for i := range 5 {
			c.trouble("web", fmt.Sprint(i))
			synctest.Wait()
		}
		stop()
		c.lead("b")
		_, stop = c.run("b", hookReceiver("ops"))
		defer stop()
		c.trouble("web", "5")
		synctest.Wait()
		if got := c.got("web"); !slices.Equal(got, []string{"0", "1", "2", "3", "4", "5"}) {
			t.Errorf("told %q", got)
		}
		if st := (member{c, "b"}).State(); st.Receivers["ops"] != st.Seq {
			t.Errorf("at event %d of %d", st.Receivers["ops"], st.Seq)
		}
	})
}

func TestADeadReceiverHoldsNothingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		p, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		end := time.Now().Add(24 * time.Hour)
		c.set(func() { c.down = end })
		for i := range maxWaiting + 50 {
			c.trouble("web", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if w := p.Warnings(); len(w) != 1 || !strings.Contains(w[0], "notify ops takes no messages") ||
			!strings.Contains(w[0], "connection refused") {
			t.Errorf("warnings %q", w)
		}
		time.Sleep(time.Until(end))
		if _, tries, _ := c.messages(); tries > 400 {
			t.Errorf("%d tries in a day", tries)
		}
		time.Sleep(longestPause)
		if got := c.got("web"); len(got) != maxWaiting || got[0] != "50" {
			t.Errorf("told %d, from %s", len(got), got[0])
		}
		if told, _, _ := c.messages(); len(c.got("")) != 1 || told[0].Title != "idm: 50 events were left out" {
			t.Errorf("%+v", told[0])
		}
		if w := p.Warnings(); len(w) > 0 {
			t.Errorf("warnings %q", w)
		}
	})
}

func TestAMessageThatIsRefusedHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.refuses = "1" })
		for i := range 4 {
			c.trouble("web", fmt.Sprint(i))
		}
		time.Sleep(time.Minute)
		if got := c.got("web"); !slices.Equal(got, []string{"0", "2", "3"}) {
			t.Errorf("told %q", got)
		}
		if told, _, _ := c.messages(); len(told) != 4 || !strings.Contains(told[1].Title, "1 event was left out") {
			t.Errorf("%+v", told)
		}
	})
}

// A message says whether clients are served: so it waits for the group to arrive, and not for ever.
// A chat that was archived refuses every message, also the one that says what was left out.
func TestAReceiverThatRefusesEverythingStaysAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		p, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.refuses = "*" })
		c.trouble("web", "0")
		time.Sleep(time.Hour)
		if w := p.Warnings(); len(w) != 1 || !strings.Contains(w[0], "400") {
			t.Errorf("warnings %q", w)
		}
		c.set(func() { c.refuses = "" })
		c.trouble("web", "1")
		time.Sleep(time.Hour)
		if w := p.Warnings(); len(w) > 0 {
			t.Errorf("warnings %q", w)
		}
	})
}

func TestAMessageWaitsUntilItsGroupHasArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		moving := Now{Groups: []Group{{Name: "web", Owner: "b", State: "pending"}}}
		c.set(func() { c.now = moving })
		_, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		c.trouble("web", "0")
		time.Sleep(2 * time.Second)
		if got := c.got("web"); len(got) > 0 {
			t.Error("told too early")
		}
		c.set(func() { c.now = served })
		time.Sleep(time.Second)
		if told, _, _ := c.messages(); len(told) != 1 || told[0].Clients != "served by b" {
			t.Errorf("told %+v", told)
		}
		c.set(func() { c.now = moving })
		c.trouble("web", "1")
		time.Sleep(settleMost + time.Second)
		if told, _, _ := c.messages(); len(told) != 2 || !strings.Contains(told[1].Clients, "NOT served") {
			t.Errorf("told %+v", told)
		}
	})
}

// The leader changes every few seconds, and the group never arrives.
func TestANewLeaderDoesNotBeginTheWaitAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		c.set(func() { c.now = Now{Groups: []Group{{Name: "web", Owner: "b", State: "pending"}}} })
		c.trouble("web", "0")
		for range 2 {
			_, stop := c.run("a", hookReceiver("ops"))
			time.Sleep(6 * time.Second)
			c.set(func() { c.leader = "" })
			stop()
			c.set(func() { c.leader = "a" })
		}
		if told, _, _ := c.messages(); len(told) != 1 {
			t.Errorf("told %+v", told)
		}
	})
}

// A trouble is told once. So a try that works for a second must not make it a warning.
func TestAFailureIsAWarningOnlyIfTheNextTryLasts(t *testing.T) {
	leaves := func(rule cluster.Rule) func(*theCluster) {
		return func(c *theCluster) {
			c.set(func() {
				c.now, c.st.Groups = down, map[string]cluster.GroupState{"web": {Why: cluster.Reason{Rule: rule}}}
			})
		}
	}
	for _, next := range []struct {
		want  Severity
		after func(*theCluster)
	}{{Critical, leaves(cluster.RuleFailover)}, {Warning, leaves(cluster.RuleMove)},
		{Warning, func(c *theCluster) { c.record(well()) }}} {
		want, after := next.want, next.after
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, "ops")
			_, stop := c.run("a", hookReceiver("ops"))
			defer stop()
			c.record(failed())
			time.Sleep(time.Second)
			after(c)
			time.Sleep(time.Minute)
			if told, _, _ := c.messages(); len(told) == 0 || told[0].Severity != want {
				t.Errorf("told %+v, want %s", told, want)
			}
		})
	}
}

// Nobody leads: each node tells it itself, once, and its end.
func TestALeaderThatCanDecideNothingTellsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		time.Sleep(time.Second)
		c.mu.Lock()
		c.stuck = true // without an event
		c.mu.Unlock()
		time.Sleep(DefaultLeaderless + 10*time.Second)
		if told, _, _ := c.messages(); len(told) != 1 || told[0].Title != "idm: a has no majority of the nodes" {
			t.Errorf("told %+v", told)
		}
	})
}

func TestNodesWithoutALeaderTellItThemselves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		_, stop2 := c.run("w", hookReceiver("ops"))
		defer stop2()
		c.lead("")
		time.Sleep(DefaultLeaderless - time.Second)
		if told, _, _ := c.messages(); len(told) > 0 {
			t.Errorf("told %+v", told)
		}
		time.Sleep(time.Hour)
		titles := func() (out []string) {
			told, _, _ := c.messages()
			for _, m := range told {
				out = append(out, m.Title)
			}
			slices.Sort(out)
			return out
		}
		if got := titles(); !slices.Equal(got, []string{"idm: a has no majority of the nodes",
			"idm: w has no majority of the nodes"}) {
			t.Errorf("told %q", got)
		}
		c.set(func() { c.told = nil })
		c.lead("a")
		time.Sleep(time.Minute)
		if got := titles(); !slices.Equal(got, []string{"idm: a belongs to a majority again",
			"idm: w belongs to a majority again"}) {
			t.Errorf("told %q", got)
		}
	})
}

// The history is longer than what a receiver wants: its position is noted before the history forgets it, and rarely.
func TestNewsForOthersAreNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		r := hookReceiver("ops")
		r.Events = []Kind{Fencing}
		_, stop := c.run("a", r)
		defer stop()
		for i := range 3 * cluster.MaxEvents {
			c.trouble("web", fmt.Sprint(i))
			synctest.Wait()
		}
		c.apply(cluster.Proposal{
			Command: cluster.RecordEvent{Node: "a"},
			Reason:  because(cluster.RuleFenced, "it is off"),
		})
		synctest.Wait()
		if told, _, noted := c.messages(); len(told) != 1 || told[0].What != "it is off" || noted != 7 {
			t.Errorf("noted %d times, told %+v", noted, told)
		}
	})
}

// No event says when a new leader knows every earlier decision.
func TestANewLeaderTellsAsSoonAsItKnowsEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.run("b", hookReceiver("ops"))
		defer stop()
		c.trouble("web", "0")
		c.set(func() { c.behind = true })
		c.lead("b")
		synctest.Wait()
		c.set(func() { c.behind = false })
		time.Sleep(time.Second)
		if got := c.got("web"); len(got) != 1 {
			t.Errorf("told %q", got)
		}
	})
}

// A group without any node that serves it is on its way to none. What comes before its alarm must not delay that.
func TestAnOutageThatLastsWaitsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.run("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.now = Now{Groups: []Group{{Name: "web", Owner: "a", State: "pending"}}} })
		c.apply(cluster.Proposal{
			Command: cluster.RecordEvent{Group: "web", Node: "b"},
			Reason:  because(cluster.RuleStandby, "b"),
		})
		time.Sleep(8 * time.Second)
		c.apply(cluster.Proposal{
			Command: cluster.RecordEvent{Group: "web", Node: "a"},
			Reason:  because(cluster.RuleEscalation, "a", cluster.CauseDown),
		})
		time.Sleep(settleLook)
		synctest.Wait()
		if got := c.got("web"); len(got) != 2 {
			t.Errorf("told %q", got)
		}
	})
}

func TestATestMessageEndsThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops", "web")
		p, stop := c.run("a", hookReceiver("ops"), hookReceiver("web"))
		defer stop()
		c.set(func() { c.down = time.Now().Add(time.Hour) })
		c.trouble("web", "0")
		time.Sleep(time.Hour - time.Minute)
		if a, err := p.Test(t.Context(), "ops"); err != nil || len(a) != 1 || a[0].Err == nil {
			t.Errorf("%+v, %v", a, err)
		}
		c.set(func() { c.down = time.Time{} })
		a, err := p.Test(t.Context(), "")
		if err != nil || len(a) != 2 || a[0].Receiver != "ops" || a[0].Answer != "200" || a[1].Err != nil {
			t.Errorf("%+v, %v", a, err)
		}
		synctest.Wait()
		if got := c.got("web"); len(got) != 2 {
			t.Errorf("told %q", got)
		}
		if _, err := p.Test(t.Context(), "oops"); !errors.Is(err, ErrUnknown) {
			t.Error(err)
		}
	})
}

func TestOnlyReceiversThatHaveChangedBeginAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops", "web")
		p, stop := c.run("a", hookReceiver("ops"), hookReceiver("web"))
		defer stop()
		before := p.all()
		other := hookReceiver("web")
		other.Timeout++
		p.Configure([]Receiver{other, hookReceiver("ops")})
		after := p.all()
		if len(after) != 2 || after[1] != before[0] || after[0] == before[1] {
			t.Errorf("%p became %p", before, after)
		}
		p.Configure(nil)
		synctest.Wait()
		c.trouble("web", "0")
		synctest.Wait()
		if told, _, _ := c.messages(); len(told) > 0 {
			t.Errorf("told %+v", told)
		}
	})
}

// The leader has lost the network of the receiver, and leads by another one.
func TestAnotherNodeSendsWhatTheLeaderCannot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		mute := hookReceiver("ops")
		mute.Secrets = map[string]string{"url": "/missing"} // as good as a missing cable
		a, stop := c.run("a")
		defer stop()
		b, stop := c.run("b", hookReceiver("ops"))
		defer stop()
		a.Relay = func(ctx context.Context, e Errand, _ time.Duration) (string, bool) {
			answer, err := b.Send(ctx, e)
			return answer, err == nil
		}
		a.Configure([]Receiver{mute})
		c.trouble("web", "down")
		time.Sleep(time.Minute)
		if told, _, noted := c.messages(); len(told) != 1 || told[0].By != "b" || noted != 1 {
			t.Errorf("%+v, noted %d times", told, noted)
		}
	})
}

// The old machine is switched on again. The cluster is well without it.
func TestARemovedNodeRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		c.now.Removed = true
		_, stop := c.run("w", hookReceiver("ops"))
		defer stop()
		c.lead("")
		time.Sleep(time.Hour)
		if told, _, _ := c.messages(); len(told) > 0 {
			t.Errorf("told %+v", told)
		}
	})
}
