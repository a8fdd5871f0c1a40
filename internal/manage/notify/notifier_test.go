package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// fakeCluster is an in-memory replicated state and a webhook receiver that can fail.
type fakeCluster struct {
	t *testing.T

	mu              sync.Mutex
	st              cluster.State
	changed         chan struct{}
	leader          string
	behind          bool                    // The leader has not applied all earlier entries yet.
	quorum          map[string]QuorumStatus // By node. A node without an entry has quorum.
	paused          time.Duration           // How far the nodes' clocks have jumped.
	peer            *Notifier               // The node that others query about the quorum alert, or nil.
	dir             string
	unreachablePath string // The URL path of a receiver that is down.
	cursorWrites    int
	downUntil       time.Time
	refuses         string // The name in the subject that gets a 400 response, or "*" for all.
	received        []Message
	tries           int
	relay           *Notifier // The node that relays messages, or nil.
}

func newCluster(t *testing.T, receivers ...string) *fakeCluster {
	c := &fakeCluster{t: t, changed: make(chan struct{}), leader: "a", quorum: map[string]QuorumStatus{}, dir: t.TempDir()}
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
		c.st.Events = append(c.st.Events[max(0, len(c.st.Events)-cluster.MaxEvents+1):], e)
		c.wake()
	})
}

// raiseAlert records the alert of an incident that can be recognized by its name.
func (c *fakeCluster) raiseAlert(group, name string) {
	c.record(alert(newIncident(1, catalog.GroupDown, incident.Subject{Group: group, Name: name})))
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
	case time.Now().Before(c.downUntil), r.URL.Path == c.unreachablePath:
		return nil, errors.New("connection refused")
	case c.refuses == "*", c.refuses != "" && m.Subject.Name == c.refuses:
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

// receivedFor returns the names in the subjects of the accepted messages about a group, oldest first.
func (c *fakeCluster) receivedFor(group string) (out []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.received {
		if m.Subject.Group == group {
			out = append(out, m.Subject.Name)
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

func (m member) IsCaughtUp(uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.behind
}

func (m member) clock() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Add(m.paused)
}

func (m member) leads() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.leader == m.name && !m.behind
}

func (member) AssessService() Service { return served }

func (m member) QuorumStatus() QuorumStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	if status, ok := m.quorum[m.name]; ok {
		return status
	}
	return QuorumStatus{HasQuorum: true}
}

func (m member) PeerHandlesQuorumAlert(_ context.Context, receiver string) bool {
	m.mu.Lock()
	peer := m.peer
	m.mu.Unlock()
	return peer != nil && peer.HandlesQuorumAlert(receiver)
}

func (m member) RelayNotification(ctx context.Context, req RelayRequest, _ time.Duration) (string, bool) {
	m.mu.Lock()
	relay := m.relay
	m.mu.Unlock()
	if relay == nil {
		return "", false
	}
	response, err := relay.Send(req)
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
	p = New(Config{Ctx: ctx, Node: name, Cluster: "idm", Clock: m.clock, Log: slog.New(slog.DiscardHandler),
		Go: running.Go, IsLeader: m.leads, OnChange: func() {},
		Agent: m, QuorumAlertFile: filepath.Join(c.dir, name)})
	p.Open(m, m)
	p.Configure(receivers)
	running.Go(func() { p.Run(ctx) })
	return p, func() {
		cancel()
		running.Wait()
	}
}

func hookReceiver(name string) Receiver {
	return Receiver{Name: name, Type: Webhook, Events: DefaultKinds, Timeout: DefaultTimeout,
		QuorumAlertDelay: DefaultQuorumAlertDelay, HTTP: WebhookConfig{URL: "http://receiver/" + name}}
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
		if w := p.Conditions(); len(w) != 1 || w[0].Code != catalog.NotificationFailed || w[0].Subject.Name != "ops" ||
			w[0].Cause.Code != catalog.ReceiverUnreachable || !strings.Contains(w[0].Cause.String(), "connection refused") {
			t.Errorf("unexpected conditions %+v", w)
		}
		time.Sleep(time.Until(end))
		if _, tries, _ := c.messages(); tries > 400 {
			t.Errorf("%d tries in a day", tries)
		}
		time.Sleep(maxBackoff)
		if got := c.receivedFor("web"); len(got) != maxWaiting || got[0] != "50" {
			t.Errorf("sent %d, from %s", len(got), got[0])
		}
		if sent, _, _ := c.messages(); len(c.receivedFor("")) != 1 || sent[0].Kind != Omitted ||
			!strings.HasPrefix(sent[0].Summary, "50 ") {
			t.Errorf("unexpected result %+v", sent[0])
		}
		if w := p.Conditions(); len(w) > 0 {
			t.Errorf("unexpected conditions %+v", w)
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
		if sent, _, _ := c.messages(); len(sent) != 4 || sent[1].Kind != Omitted {
			t.Errorf("unexpected result %+v", sent)
		}
	})
}

// An archived chat channel rejects every message, including the omission notice.
func TestConditionPersistsWhileReceiverRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		p, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.refuses = "*" })
		c.raiseAlert("web", "0")
		time.Sleep(time.Hour)
		if w := p.Conditions(); len(w) != 1 || w[0].Cause.Code != catalog.ReceiverRejects || !strings.Contains(w[0].Cause.String(), "400") {
			t.Errorf("unexpected conditions %+v", w)
		}
		c.set(func() { c.refuses = "" })
		c.raiseAlert("web", "1")
		time.Sleep(time.Hour)
		if w := p.Conditions(); len(w) > 0 {
			t.Errorf("unexpected conditions %+v", w)
		}
	})
}

// A receiver that has just come back may reject one request, for example while a proxy in front of it starts.
func TestConnectionFailuresDoNotCountAsRejections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		_, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.set(func() { c.downUntil, c.refuses = time.Now().Add(10*time.Second), "0" })
		c.raiseAlert("web", "0")
		time.Sleep(20 * time.Second) // The attempts at 0, 1, 3 and 7 s fail, and the one at 15 s is rejected.
		c.set(func() { c.refuses = "" })
		time.Sleep(time.Hour)
		if got := c.receivedFor("web"); !slices.Equal(got, []string{"0"}) {
			t.Errorf("unexpected messages %q", got)
		}
	})
}

func TestMissingSecretIsCondition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := hookReceiver("ops")
		r.Secrets = map[string]string{"token": "/missing"}
		p, stop := newCluster(t, "ops").startNode("b", r)
		defer stop()
		synctest.Wait()
		want := incident.Key{Code: catalog.NotificationNotSetUp, Subject: incident.Subject{Node: "b", Name: "ops"}}
		if got := p.Conditions(); len(got) != 1 || got[0].Key() != want {
			t.Errorf("unexpected conditions %+v", got)
		}
	})
}

// The cursor must be saved before filtered events leave the log, but not after each of them.
func TestCursorAdvancesPastFilteredEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		r := hookReceiver("ops")
		r.Events = []Kind{"fencing"}
		_, stop := c.startNode("a", r)
		defer stop()
		for i := range 3 * cluster.MaxEvents {
			c.raiseAlert("web", fmt.Sprint(i))
			synctest.Wait()
		}
		c.record(staysOff)
		synctest.Wait()
		if sent, _, cursorWrites := c.messages(); len(sent) != 1 || sent[0].Kind != "fencing" || cursorWrites != 7 {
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
