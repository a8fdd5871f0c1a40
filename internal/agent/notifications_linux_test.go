//go:build integration

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

// receiver is a webhook receiver that records its notifications and can be taken down.
type receiver struct {
	t      *testing.T
	addr   string
	server *http.Server
	served sync.WaitGroup

	mu       sync.Mutex
	messages []notify.Message
	rejects  func(node string) bool // selects the senders to reject; nil accepts all
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{t: t, addr: "127.0.0.1:0"}
	r.up()
	t.Cleanup(r.down)
	return r
}

func (r *receiver) up() {
	r.t.Helper()
	ln, err := net.Listen("tcp", r.addr)
	if err != nil {
		r.t.Fatal(err)
	}
	r.addr, r.server = ln.Addr().String(), &http.Server{Handler: http.HandlerFunc(r.handle)}
	server := r.server
	r.served.Go(func() { _ = server.Serve(ln) })
}

func (r *receiver) down() {
	r.server.Close()
	r.served.Wait()
}

func (r *receiver) handle(w http.ResponseWriter, req *http.Request) {
	var m notify.Message
	if err := json.NewDecoder(req.Body).Decode(&m); err != nil {
		r.t.Error(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rejects != nil && r.rejects(m.By) {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	r.messages = append(r.messages, m)
	r.t.Logf("received: %s", m.Text)
}

func (r *receiver) rejectSenders(nodes func(string) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rejects = nodes
}

func (r *receiver) all() []notify.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}

// A receiver is down during switchovers, failovers and changes of leader. When it returns, it gets all
// notifications in order.
func TestNotificationsSurviveReceiverOutage(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	r := newReceiver(t)
	// Simulate a leader that has lost the receiver's network.
	r.rejectSenders(func(name string) bool { return c.nodes[name].agent.raft.IsLeader() })
	kinds := make([]string, len(notify.Kinds))
	for i, k := range notify.Kinds {
		kinds[i] = fmt.Sprintf("%q", k)
	}
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") + fmt.Sprintf("\n[[notify]]\nname = \"ops\"\n"+
		"type = \"webhook\"\nurl = \"http://%s/\"\nquorum_alert_delay = \"1s\"\nevents = [%s]\n", r.addr,
		strings.Join(kinds, ", "))})
	first := c.state().Seq
	last := c.waitOnline("", 0)
	c.waitFor("the first notification arrives", func() error {
		if len(r.all()) == 0 {
			return errors.New("not yet")
		}
		return nil
	})
	r.down()
	r.rejectSenders(nil)
	other := map[string]string{"a": "b", "b": "a"}
	for range 3 {
		c.mustWrite(api.MoveRequest{Group: "web", Node: other[last.node]})
		last = c.waitOnline(other[last.node], last.epoch)
	}
	c.waitFor("the status names the receiver", func() error {
		st, err := c.running()[0].client.Status(t.Context())
		if err != nil || !st.HasIncident(catalog.NotificationFailed) {
			return fmt.Errorf("%v, %+v", err, st.Incidents)
		}
		return nil
	})
	lose := func(m *testNode) {
		m.stop()
		last = c.waitOnline(other[m.name], 0)
		c.waitForNodeState(m.name, "down", "")
		m.start()
		c.waitForNodeState(m.name, "up", "")
	}
	lose(c.nodes[last.node])
	lose(c.leader())
	lose(c.nodes[last.node])
	r.up()
	if reply := c.mustWrite(api.NotifyTestRequest{}); len(reply.Notified) != 1 ||
		reply.Notified[0].Response != "200 OK" {
		t.Errorf("test: %+v", reply)
	}
	c.waitForAllEvents(r, first)

	for _, name := range []string{"a", "b"} { // only the witness is left to send notifications
		c.nodes[name].stop()
	}
	c.waitForQuorumMessage(r, "w", false)
	for _, name := range []string{"a", "b"} {
		c.nodes[name].start()
	}
	c.waitForQuorumMessage(r, "w", true)
}

// waitForAllEvents waits until the receiver has every group or node event with a sequence number above after,
// and checks their order.
func (c *testCluster) waitForAllEvents(r *receiver, after uint64) {
	c.t.Helper()
	var seen []uint64
	c.waitFor("all notifications have arrived", func() error {
		seen = nil
		for _, m := range r.all() {
			if m.Event > 0 && !slices.Contains(seen, m.Event) {
				seen = append(seen, m.Event)
			}
		}
		for _, e := range c.state().Events {
			expected := e.ChangesOwner() || e.Kind == string(cluster.CmdNodeSeen) || e.Incident != nil && e.Incident.Notify
			if e.Seq > after && expected && !slices.Contains(seen, e.Seq) {
				return fmt.Errorf("event %d is missing: %s", e.Seq, e.Reason.Message)
			}
		}
		return nil
	})
	if !slices.IsSorted(seen) || len(seen) < 10 {
		c.t.Errorf("received in the order %v", seen)
	}
	c.t.Logf("received %d notifications about %d events", len(r.all()), len(seen))
}

// waitForQuorumMessage waits for a node's quorum alert or for its resolution.
func (c *testCluster) waitForQuorumMessage(r *receiver, node string, resolved bool) {
	c.t.Helper()
	c.waitFor(fmt.Sprintf("%s reports the loss of quorum (resolved: %t)", node, resolved), func() error {
		if !slices.ContainsFunc(r.all(), func(m notify.Message) bool {
			return m.Code == catalog.QuorumLost && m.By == node && m.Resolved == resolved
		}) {
			return errors.New("not received yet")
		}
		return nil
	})
}

// The standby and the witness fail together. The owner reports the outage, and the leader does not repeat it later.
func TestOwnerReportsLossOfQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	r := newReceiver(t)
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") +
		fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n", r.addr)})
	owner := c.nodes[c.waitOnline("", 0).node]
	others := []*testNode{c.nodes["w"], c.nodes[otherMember(owner.name)]}
	for _, m := range others {
		m.stop()
	}
	c.waitFor("the lease of the owner expires", func() error {
		if owner.agent.hasLease() {
			return errors.New("not yet")
		}
		return nil
	})
	expired := time.Now()
	c.waitForQuorumMessage(r, owner.name, false)
	if took := time.Since(expired); took > 10*time.Second {
		t.Errorf("the alert arrived %v after the lease had expired", took)
	}
	c.waitFor("the outage is long enough for the leader to report it", func() error {
		if time.Since(expired) < 10*time.Second {
			return errors.New("not yet")
		}
		return nil
	})

	for _, m := range others {
		m.start()
	}
	c.waitForQuorumMessage(r, owner.name, true)
	c.waitFor("all incidents are resolved", func() error {
		for _, in := range c.state().Incidents.Open {
			if in.Kind().Category != catalog.CategorySystem {
				return fmt.Errorf("%+v is open", in)
			}
		}
		return nil
	})
	for _, e := range c.state().Events {
		if e.Incident != nil && e.Incident.Notify {
			t.Errorf("the leader has also notified %+v", e.Incident)
		}
	}
	if all := r.all(); len(all) != 2 || all[0].Impact != notify.ImpactAffected || all[0].DedupKey != all[1].DedupKey {
		t.Errorf("received %+v", all)
	}
}
