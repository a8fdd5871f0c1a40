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

// fakeCluster is an in-memory replicated state and a webhook receiver that can fail.
type fakeCluster struct {
	t *testing.T

	mu           sync.Mutex
	st           cluster.State
	changed      chan struct{}
	leader       string
	behind       bool // The leader has not applied all earlier entries yet.
	stuck        bool // The leader cannot commit.
	now          ClusterStatus
	cursorWrites int
	downUntil    time.Time
	refuses      string // The message text that gets a 400 response, or "*" for all.
	received     []Message
	tries        int
	relay        *Notifier // The node that relays messages, or nil.
}

func newCluster(t *testing.T, receivers ...string) *fakeCluster {
	c := &fakeCluster{t: t, changed: make(chan struct{}), leader: "a", now: served}
	c.apply(cluster.Proposal{Command: cluster.InitCluster{ID: "id", Cluster: "idm"}})
	c.apply(cluster.Proposal{Command: cluster.ApplyConfig{
		Policy: &cluster.Policy{Receivers: receivers,
			Groups: []cluster.GroupPolicy{{Name: "web"}, {Name: "shop"}}},
	}})
	before := newTransport
	newTransport = func() http.RoundTripper { return c }
	t.Cleanup(func() { newTransport = before })
	return c
}

func (c *fakeCluster) apply(cmd cluster.Proposal) cluster.Result {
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

// wake signals a change to all nodes. The caller holds mu.
func (c *fakeCluster) wake() {
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *fakeCluster) setLeader(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader = node
	c.wake()
}

// record appends an event to the log.
func (c *fakeCluster) record(e cluster.Event) {
	c.set(func() {
		c.st.Seq++
		e.Seq, e.Time = c.st.Seq, time.Now()
		c.st.Events = append(slices.Clone(c.st.Events), e)
		c.wake()
	})
}

// raiseAlert records an event that is never suppressed as a repetition.
func (c *fakeCluster) raiseAlert(group, text string) {
	c.apply(cluster.Proposal{
		Command: cluster.RecordEvent{Group: group, Node: "a"},
		Reason:  because(cluster.RuleConflict, text),
	})
}

// RoundTrip implements the receiver.
func (c *fakeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	var m Message
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		c.t.Error(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tries++
	code := http.StatusOK
	switch {
	case time.Now().Before(c.downUntil):
		return nil, errors.New("connection refused")
	case c.refuses == "*", c.refuses != "" && m.What == c.refuses:
		code = http.StatusBadRequest
	default:
		c.received = append(c.received, m)
	}
	return &http.Response{StatusCode: code, Status: fmt.Sprint(code), Body: io.NopCloser(strings.NewReader("")),
		Request: r}, nil
}

// set calls change while holding mu.
func (c *fakeCluster) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// messages returns the accepted messages, oldest first, and the counters.
func (c *fakeCluster) messages() (sent []Message, tries, cursorWrites int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.received), c.tries, c.cursorWrites
}

// receivedFor returns the texts of the accepted messages about a group, oldest first.
func (c *fakeCluster) receivedFor(group string) (out []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.received {
		if m.Group == group {
			out = append(out, m.What)
		}
	}
	return out
}

// member is one node's view of a fakeCluster.
type member struct {
	*fakeCluster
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

func (m member) NotificationSummary(context.Context) ClusterStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

func (m member) RelayNotification(ctx context.Context, req RelayRequest, _ time.Duration) (string, bool) {
	m.mu.Lock()
	relay := m.relay
	m.mu.Unlock()
	if relay == nil {
		return "", false
	}
	response, err := relay.Send(ctx, req)
	return response, err == nil
}

func (m member) Propose(_ context.Context, c cluster.Proposal) (cluster.Result, error) {
	if m.Leader() != m.name {
		return cluster.Result{}, errors.New("not the leader")
	}
	m.mu.Lock()
	m.cursorWrites++
	m.mu.Unlock()
	return m.apply(c), nil
}

// startNode starts a Notifier. stop ends it as abruptly as a crash.
func (c *fakeCluster) startNode(name string, receivers ...Receiver) (p *Notifier, stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	m := member{c, name}
	p = New(Config{Ctx: ctx, Node: name, Cluster: "idm", Clock: time.Now, Log: slog.New(slog.DiscardHandler),
		Go: running.Go, IsLeader: m.leads, OnChange: func() {},
		Agent: m})
	p.Open(m, m)
	p.Configure(receivers)
	return p, func() {
		cancel()
		running.Wait()
	}
}

func hookReceiver(name string) Receiver {
	return Receiver{Name: name, Type: Webhook, Events: DefaultKinds, Timeout: DefaultTimeout,
		Leaderless: DefaultLeaderlessDelay, HTTP: WebhookConfig{URL: "http://receiver/" + name}}
}

// Ten events while the receiver is down for a minute and the leader changes twice, once by a crash: none is lost, and
// the order of each group is kept.
func TestNothingIsLostWhileAReceiverIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, crash := c.startNode("a", hookReceiver("ops"))
		_, stop := c.startNode("b", hookReceiver("ops"))
		defer stop()
		c.raiseAlert("web", "0")
		synctest.Wait()
		c.set(func() { c.downUntil = time.Now().Add(time.Minute) })
		want := []string{"0"}
		for i := 1; i <= 10; i++ {
			text := fmt.Sprint(i)
			c.raiseAlert("web", text)
			c.raiseAlert("shop", text)
			want = append(want, text)
			time.Sleep(5 * time.Second)
			switch i {
			case 3:
				crash()
				c.setLeader("")
			case 4:
				c.setLeader("b")
			case 7:
				_, again := c.startNode("a", hookReceiver("ops"))
				defer again()
				c.setLeader("a")
			}
		}
		if got := c.receivedFor("web"); len(got) != 1 {
			t.Errorf("sent %q while it was down", got)
		}
		time.Sleep(time.Minute)
		if got := c.receivedFor("web"); !slices.Equal(got, want) {
			t.Errorf("web: sent %q", got)
		}
		if got := c.receivedFor("shop"); !slices.Equal(got, want[1:]) {
			t.Errorf("shop: sent %q", got)
		}
		// The cursor is saved once for the first message and once for the backlog.
		if _, tries, cursorWrites := c.messages(); cursorWrites != 2 || tries > 50 {
			t.Errorf("%d cursor writes and %d attempts, want 2 and at most 50", cursorWrites, tries)
		}
	})
}

// A new leader must not repeat the events before the saved cursor.
func TestNewLeaderResumesAtCursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("a", hookReceiver("ops"))
		for i := range 5 {
			c.raiseAlert("web", fmt.Sprint(i))
			synctest.Wait()
		}
		stop()
		c.setLeader("b")
		_, stop = c.startNode("b", hookReceiver("ops"))
		defer stop()
		c.raiseAlert("web", "5")
		synctest.Wait()
		if got := c.receivedFor("web"); !slices.Equal(got, []string{"0", "1", "2", "3", "4", "5"}) {
			t.Errorf("unexpected messages %q", got)
		}
		if st := (member{c, "b"}).State(); st.Receivers["ops"] != st.Seq {
			t.Errorf("cursor = %d, want %d", st.Receivers["ops"], st.Seq)
		}
	})
}

func TestBacklogOfDeadReceiverIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		p, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		end := time.Now().Add(24 * time.Hour)
		c.set(func() { c.downUntil = end })
		for i := range maxWaiting + 50 {
			c.raiseAlert("web", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if w := p.Warnings(); len(w) != 1 || !strings.Contains(w[0], "notify ops takes no messages") ||
			!strings.Contains(w[0], "connection refused") {
			t.Errorf("unexpected warnings %q", w)
		}
		time.Sleep(time.Until(end))
		if _, tries, _ := c.messages(); tries > 400 {
			t.Errorf("%d tries in a day", tries)
		}
		time.Sleep(maxBackoff)
		if got := c.receivedFor("web"); len(got) != maxWaiting || got[0] != "50" {
			t.Errorf("sent %d, from %s", len(got), got[0])
		}
		if sent, _, _ := c.messages(); len(c.receivedFor("")) != 1 || sent[0].Title != "idm: 50 events were left out" {
			t.Errorf("unexpected result %+v", sent[0])
		}
		if w := p.Warnings(); len(w) > 0 {
			t.Errorf("unexpected warnings %q", w)
		}
	})
}

func TestRejectedMessageDoesNotBlockQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.refuses = "1" })
		for i := range 4 {
			c.raiseAlert("web", fmt.Sprint(i))
		}
		time.Sleep(time.Minute)
		if got := c.receivedFor("web"); !slices.Equal(got, []string{"0", "2", "3"}) {
			t.Errorf("unexpected messages %q", got)
		}
		if sent, _, _ := c.messages(); len(sent) != 4 || !strings.Contains(sent[1].Title, "1 event was left out") {
			t.Errorf("unexpected result %+v", sent)
		}
	})
}

// An archived chat channel rejects every message, including the omission notice.
func TestWarningPersistsWhileReceiverRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		p, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.refuses = "*" })
		c.raiseAlert("web", "0")
		time.Sleep(time.Hour)
		if w := p.Warnings(); len(w) != 1 || !strings.Contains(w[0], "400") {
			t.Errorf("unexpected warnings %q", w)
		}
		c.set(func() { c.refuses = "" })
		c.raiseAlert("web", "1")
		time.Sleep(time.Hour)
		if w := p.Warnings(); len(w) > 0 {
			t.Errorf("unexpected warnings %q", w)
		}
	})
}

func TestMessageWaitsForGroupToSettle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		moving := ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "b", State: "pending"}}}
		c.set(func() { c.now = moving })
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.raiseAlert("web", "0")
		time.Sleep(2 * time.Second)
		if got := c.receivedFor("web"); len(got) > 0 {
			t.Error("message was sent before the group settled")
		}
		c.set(func() { c.now = served })
		time.Sleep(time.Second)
		if sent, _, _ := c.messages(); len(sent) != 1 || sent[0].Clients != "served by b" {
			t.Errorf("unexpected messages %+v", sent)
		}
		c.set(func() { c.now = moving })
		c.raiseAlert("web", "1")
		time.Sleep(maxSettleDelay + time.Second)
		if sent, _, _ := c.messages(); len(sent) != 2 || !strings.Contains(sent[1].Clients, "NOT served") {
			t.Errorf("unexpected messages %+v", sent)
		}
	})
}

// The leader changes every few seconds, and the group never finishes starting.
func TestNewLeaderDoesNotRestartSettleDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		c.set(func() { c.now = ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "b", State: "pending"}}} })
		c.raiseAlert("web", "0")
		for range 2 {
			_, stop := c.startNode("a", hookReceiver("ops"))
			time.Sleep(6 * time.Second)
			c.set(func() { c.leader = "" })
			stop()
			c.set(func() { c.leader = "a" })
		}
		if sent, _, _ := c.messages(); len(sent) != 1 {
			t.Errorf("unexpected messages %+v", sent)
		}
	})
}

// An incident is sent only once, so a recovery that lasts one second must not lower its severity.
func TestFailureIsDowngradedOnlyAfterStableRecovery(t *testing.T) {
	leaves := func(rule cluster.Rule) func(*fakeCluster) {
		return func(c *fakeCluster) {
			c.set(func() {
				c.now, c.st.Groups = down, map[string]cluster.GroupState{"web": {Why: cluster.Reason{Rule: rule}}}
			})
		}
	}
	for _, next := range []struct {
		want  Severity
		after func(*fakeCluster)
	}{{Critical, leaves(cluster.RuleFailover)}, {Warning, leaves(cluster.RuleMove)},
		{Warning, func(c *fakeCluster) { c.record(recovered()) }}} {
		want, after := next.want, next.after
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, "ops")
			_, stop := c.startNode("a", hookReceiver("ops"))
			defer stop()
			c.record(failed())
			time.Sleep(time.Second)
			after(c)
			time.Sleep(time.Minute)
			if sent, _, _ := c.messages(); len(sent) == 0 || sent[0].Severity != want {
				t.Errorf("sent %+v, want %s", sent, want)
			}
		})
	}
}

// A leader that cannot commit counts as having lost quorum.
func TestStalledLeaderSendsQuorumAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		time.Sleep(time.Second)
		c.mu.Lock()
		c.stuck = true // No change is signaled.
		c.mu.Unlock()
		time.Sleep(DefaultLeaderlessDelay + 10*time.Second)
		if sent, _, _ := c.messages(); len(sent) != 1 || sent[0].Title != "idm: a has no majority of the nodes" {
			t.Errorf("unexpected messages %+v", sent)
		}
	})
}

func TestLeaderlessNodesSendQuorumAlerts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		_, stop2 := c.startNode("w", hookReceiver("ops"))
		defer stop2()
		c.setLeader("")
		time.Sleep(DefaultLeaderlessDelay - time.Second)
		if sent, _, _ := c.messages(); len(sent) > 0 {
			t.Errorf("unexpected messages %+v", sent)
		}
		time.Sleep(time.Hour)
		titles := func() (out []string) {
			sent, _, _ := c.messages()
			for _, m := range sent {
				out = append(out, m.Title)
			}
			slices.Sort(out)
			return out
		}
		if got := titles(); !slices.Equal(got, []string{"idm: a has no majority of the nodes",
			"idm: w has no majority of the nodes"}) {
			t.Errorf("unexpected messages %q", got)
		}
		c.set(func() { c.received = nil })
		c.setLeader("a")
		time.Sleep(time.Minute)
		if got := titles(); !slices.Equal(got, []string{"idm: a belongs to a majority again",
			"idm: w belongs to a majority again"}) {
			t.Errorf("unexpected messages %q", got)
		}
	})
}

// The cursor must be saved before filtered events leave the log, but not after each of them.
func TestCursorAdvancesPastFilteredEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		r := hookReceiver("ops")
		r.Events = []Kind{Fencing}
		_, stop := c.startNode("a", r)
		defer stop()
		for i := range 3 * cluster.MaxEvents {
			c.raiseAlert("web", fmt.Sprint(i))
			synctest.Wait()
		}
		c.apply(cluster.Proposal{
			Command: cluster.RecordEvent{Node: "a"},
			Reason:  because(cluster.RuleFenced, "it is off"),
		})
		synctest.Wait()
		if sent, _, cursorWrites := c.messages(); len(sent) != 1 || sent[0].What != "it is off" || cursorWrites != 7 {
			t.Errorf("%d cursor writes and messages %+v, want 7 writes and one message", cursorWrites, sent)
		}
	})
}

// No signal announces that a new leader has applied all earlier entries.
func TestNewLeaderSendsOnceCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("b", hookReceiver("ops"))
		defer stop()
		c.raiseAlert("web", "0")
		c.set(func() { c.behind = true })
		c.setLeader("b")
		synctest.Wait()
		c.set(func() { c.behind = false })
		time.Sleep(time.Second)
		if got := c.receivedFor("web"); len(got) != 1 {
			t.Errorf("unexpected messages %q", got)
		}
	})
}

// A group that stays down never settles. Earlier messages must not delay its alert.
func TestOngoingOutageSkipsSettleDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.now = ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "a", State: "pending"}}} })
		c.apply(cluster.Proposal{
			Command: cluster.RecordEvent{Group: "web", Node: "b"},
			Reason:  because(cluster.RuleStandby, "b"),
		})
		time.Sleep(8 * time.Second)
		c.apply(cluster.Proposal{
			Command: cluster.RecordEvent{Group: "web", Node: "a"},
			Reason:  because(cluster.RuleEscalation, "a", cluster.CauseDown),
		})
		time.Sleep(settlePollInterval)
		synctest.Wait()
		if got := c.receivedFor("web"); len(got) != 2 {
			t.Errorf("unexpected messages %q", got)
		}
	})
}

func TestSendTestResetsBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops", "web")
		p, stop := c.startNode("a", hookReceiver("ops"), hookReceiver("web"))
		defer stop()
		c.set(func() { c.downUntil = time.Now().Add(time.Hour) })
		c.raiseAlert("web", "0")
		time.Sleep(time.Hour - time.Minute)
		if a, err := p.SendTest(t.Context(), "ops"); err != nil || len(a) != 1 || a[0].Err == nil {
			t.Errorf("%+v, %v", a, err)
		}
		c.set(func() { c.downUntil = time.Time{} })
		a, err := p.SendTest(t.Context(), "")
		if err != nil || len(a) != 2 || a[0].Receiver != "ops" || a[0].Response != "200" || a[1].Err != nil {
			t.Errorf("%+v, %v", a, err)
		}
		synctest.Wait()
		if got := c.receivedFor("web"); len(got) != 2 {
			t.Errorf("unexpected messages %q", got)
		}
		if _, err := p.SendTest(t.Context(), "oops"); !errors.Is(err, ErrUnknownReceiver) {
			t.Error(err)
		}
	})
}

func TestConfigureRestartsOnlyChangedSenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops", "web")
		p, stop := c.startNode("a", hookReceiver("ops"), hookReceiver("web"))
		defer stop()
		before := p.currentSenders()
		other := hookReceiver("web")
		other.Timeout++
		p.Configure([]Receiver{other, hookReceiver("ops")})
		after := p.currentSenders()
		if len(after) != 2 || after[1] != before[0] || after[0] == before[1] {
			t.Errorf("senders %p became %p, want only the changed one replaced", before, after)
		}
		p.Configure(nil)
		synctest.Wait()
		c.raiseAlert("web", "0")
		synctest.Wait()
		if sent, _, _ := c.messages(); len(sent) > 0 {
			t.Errorf("unexpected messages %+v", sent)
		}
	})
}

// The leader has lost the receiver's network but still leads through another one.
func TestLeaderRelaysThroughAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		unreachable := hookReceiver("ops")
		unreachable.Secrets = map[string]string{"url": "/missing"} // This fails like an unreachable receiver.
		a, stop := c.startNode("a")
		defer stop()
		b, stop := c.startNode("b", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.relay = b })
		a.Configure([]Receiver{unreachable})
		c.raiseAlert("web", "down")
		time.Sleep(time.Minute)
		if sent, _, cursorWrites := c.messages(); len(sent) != 1 || sent[0].By != "b" || cursorWrites != 1 {
			t.Errorf("messages %+v and %d cursor writes, want one relayed message and one write", sent, cursorWrites)
		}
	})
}

// A removed node is powered on again while the cluster is healthy.
func TestRemovedNodeSendsNoQuorumAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		c.now.Removed = true
		_, stop := c.startNode("w", hookReceiver("ops"))
		defer stop()
		c.setLeader("")
		time.Sleep(time.Hour)
		if sent, _, _ := c.messages(); len(sent) > 0 {
			t.Errorf("unexpected messages %+v", sent)
		}
	})
}
