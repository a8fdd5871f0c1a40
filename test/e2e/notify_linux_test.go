//go:build release

package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/test/lab"
)

var receiverDowntimeFlag = flag.Duration("e2e.away", 3*time.Second, "how long the receiver of notifications is down at least")

// webhookReceiver receives notifications on the client machine.
type webhookReceiver struct {
	f      *fixture
	addr   string
	server *http.Server
	served sync.WaitGroup

	mu       sync.Mutex
	received []webhookMessage // In order of arrival, without duplicates.
}

// webhookMessage has the documented fields of a webhook body that the tests need.
type webhookMessage struct {
	Event   uint64
	Subject struct{ Group string }

	DedupKey string `json:"dedup_key"`
	Code     catalog.Code
	Resolved bool
	Text     string
}

func (in *webhookReceiver) start() {
	in.f.t.Helper()
	var ln net.Listener
	in.f.must(in.f.Lab.Client().Do(func() (err error) {
		ln, err = net.Listen("tcp", in.addr)
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(in.handle)}
	in.server = server
	in.served.Go(func() { _ = server.Serve(ln) })
}

func (in *webhookReceiver) stop() {
	in.server.Close()
	in.served.Wait()
}

func (in *webhookReceiver) handle(_ http.ResponseWriter, req *http.Request) {
	var m webhookMessage
	if err := json.NewDecoder(req.Body).Decode(&m); err != nil {
		in.f.t.Error(err)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	isDuplicate := func(o webhookMessage) bool {
		return o.Event == m.Event && o.DedupKey == m.DedupKey && o.Resolved == m.Resolved
	}
	if !slices.ContainsFunc(in.received, isDuplicate) {
		in.received = append(in.received, m)
	}
}

// firstMissing describes the first event after since whose notification has not arrived, or returns "".
func (in *webhookReceiver) firstMissing(events []cluster.Event, since uint64) string {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, e := range events {
		subscribed := e.ChangesOwner() || e.Kind == string(cluster.CmdNodeSeen)
		if change := e.Incident; change != nil {
			subscribed = change.Notify && (change.Incident.Code == catalog.GroupFailedOver || change.Incident.Code == catalog.NodeDown)
		}
		if e.Seq > since && subscribed &&
			!slices.ContainsFunc(in.received, func(m webhookMessage) bool { return m.Event == e.Seq }) {
			return fmt.Sprintf("event %d: %s", e.Seq, e.Reason.Message.String())
		}
	}
	return ""
}

// The receiver is down while groups move, the owner loses power and the leader changes. Afterwards it must
// receive all events, in order within each group.
func TestNoNotificationIsLost(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{ExtraGroups: 1})
	in := &webhookReceiver{f: f, addr: net.JoinHostPort(f.Lab.Client().Addr(0).String(), "9000")}
	in.start()
	t.Cleanup(func() { in.stop() })
	config, err := f.Config()
	f.must(err)
	f.must(f.Apply(f.ctx, config+fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n"+
		"events = [\"failover\", \"switchover\", \"node\", \"other\"]\n", in.addr)))
	f.mustBeReady()
	since := f.lastEventSeq()
	in.stop()
	started := time.Now()
	for range 3 {
		for _, group := range []string{Group, "extra1"} {
			_, err := f.Hactl(f.ctx, "witness", "group", "move", group, "--wait")
			f.must(err)
		}
	}
	owner, err := f.Owner(f.ctx)
	f.must(err)
	f.must(f.Lab.Node(owner).PowerCut())
	f.eventually("the other node serves", func() (bool, string) {
		now, err := f.Owner(f.ctx)
		return now == OtherMember(owner), fmt.Sprint(now, err)
	})
	f.eventually("the loss is recorded", func() (bool, string) {
		return slices.ContainsFunc(f.events("witness"), func(e cluster.Event) bool {
			return e.Seq > since && e.Kind == string(cluster.CmdNodeSeen) && e.Node == owner
		}), ""
	})
	f.must(f.PowerOn(owner))
	f.mustBeReady()
	f.must(f.signalService(OtherMember(owner), (*lab.Node).Kill9))
	f.eventually("it is back", func() (bool, string) {
		now, err := f.Owner(f.ctx)
		return now == owner, fmt.Sprint(now, err)
	})
	time.Sleep(time.Until(started.Add(*receiverDowntimeFlag)))
	f.eventually("the status names the receiver", func() (bool, string) { // A new leader must first try to deliver.
		st, err := f.Status(f.ctx)
		return err == nil && st.HasIncident(catalog.NotificationFailed), fmt.Sprint(st.Incidents, err)
	})
	down := time.Since(started)
	in.start()
	f.eventually("all notifications have arrived", func() (bool, string) {
		missing := in.firstMissing(f.events("witness"), since)
		return missing == "", missing
	})
	in.mu.Lock()
	defer in.mu.Unlock()
	lastSeq := map[string]uint64{}
	count := 0
	for _, m := range in.received {
		if m.Event <= since {
			continue
		}
		count++
		if m.Event < lastSeq[m.Subject.Group] {
			t.Errorf("group %q: event %d came after %d", m.Subject.Group, m.Event, lastSeq[m.Subject.Group])
		}
		lastSeq[m.Subject.Group] = m.Event
	}
	t.Logf("FIGURE the receiver was down for %s, and received all %d events afterwards", down.Round(time.Second), count)
	if count < 10 {
		t.Errorf("only %d events happened", count)
	}
}
