package metrics

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

func TestGroupCheckPassesOnlyOnHealthyOwner(t *testing.T) {
	for name, c := range map[string]struct {
		node  string
		world func(*fixture)
		want  int
		text  string
	}{
		"the owner":   {"n1", func(*fixture) {}, 200, "this node owns the group, and the group is online"},
		"the standby": {"n2", func(*fixture) {}, 503, "the group is owned by n1"},
		"the witness": {"w1", func(*fixture) {}, 503, "the group is owned by n1"},
		"a group that starts": {"n1", func(w *fixture) { w.status.Groups[0].OwnerAvailability = cluster.Starting }, 503,
			"the group is starting on this node"},
		"a group that leaves": {"n1", func(w *fixture) { w.status.Groups[0].Phase = cluster.PhaseReleasing }, 503,
			"this node is releasing the group"},
		"an owner that reaches no leader": {"n1", func(w *fixture) { w.status.Stale = true }, 200,
			"this node owns the group, and the group is online"},
		"an owner without a lease": {"n1", func(w *fixture) { w.status.Stale, w.status.Nodes[0].Lease = true, 0 }, 503,
			"this node cannot reach the leader, and its lease has expired"},
		"an unknown group": {"n1", func(w *fixture) { w.status.Groups[0].Name = "mail" }, 503, `group "web" does not exist`},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFixture()
			c.world(w)
			at := w.serve(t, c.node)
			for _, method := range []string{"GET", "OPTIONS"} {
				if got, text := fetch(t, method, "http://"+at+"/groups/web"); got != c.want || text != c.text+"\n" {
					t.Errorf("%s: got %d %q, want %d %q", method, got, text, c.want, c.text)
				}
			}
			if got, _ := fetch(t, "HEAD", "http://"+at+"/groups/web"); got != c.want {
				t.Errorf("HEAD: got %d, want %d", got, c.want)
			}
		})
	}
}

func TestLivenessRequiresProgress(t *testing.T) {
	w := newFixture()
	at := w.serve(t, "n1")
	if got, text := fetch(t, "GET", "http://"+at+"/live"); got != 200 {
		t.Errorf("got %d %q", got, text)
	}
	w = newFixture()
	w.sinceLastPass = 12 * time.Second
	at = w.serve(t, "n1")
	if got, text := fetch(t, "GET", "http://"+at+"/live"); got != 503 ||
		text != "the agent has made no progress for 12s\n" {
		t.Errorf("got %d %q", got, text)
	}
}

// The unauthenticated endpoint must not expose the administrative API.
func TestOtherPathsAreRejected(t *testing.T) {
	at := newFixture().serve(t, "n1")
	for _, c := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/", 404}, {"GET", "/v1/status", 404}, {"GET", "/v1/config", 404}, {"GET", "/debug/pprof/", 404},
		{"GET", "/groups/", 404}, {"GET", "/groups/web/move", 404}, {"POST", "/v1/groups/web/move", 404},
		{"POST", "/groups/web", 405}, {"DELETE", "/groups/web", 405}, {"POST", "/metrics", 405}, {"PUT", "/live", 405},
	} {
		if got, text := fetch(t, c.method, "http://"+at+c.path); got != c.want {
			t.Errorf("%s %s: got %d %q, want %d", c.method, c.path, got, text, c.want)
		}
	}
}

func TestStatusIsCachedUnderLoad(t *testing.T) {
	w, loads := newFixture(), 0
	srv := w.newServer("n1")
	srv.status.load = func() api.Status { loads++; return w.status }
	begun := time.Now()
	for range 1000 {
		srv.status.get()
		srv.text.get()
	}
	if most := 1 + int(time.Since(begun)/(100*time.Millisecond)); loads > most {
		t.Errorf("the status was compiled %d times, want at most %d", loads, most)
	}
}

func TestEventsAreCountedOnce(t *testing.T) {
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {}, "mail": {}}}
	happen := func(e cluster.Event) {
		st.Seq++
		e.Seq = st.Seq
		st.Events = append(st.Events, e)
	}
	moved := func(rule cluster.Rule, from, to string) cluster.Event {
		return cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", From: from, To: to,
			Reason: cluster.Reason{Rule: rule}}
	}
	h := eventCounter{startedAt: time.Now()}
	happen(moved(cluster.RuleFailover, "n1", "n2"))
	h.update(st) // Events from before the start of the agent are not counted.
	happen(moved(cluster.RuleMove, "n2", "n1"))
	happen(moved(cluster.RuleNodeLost, "n1", "n2"))
	happen(moved(cluster.RuleStart, "", "n2"))
	happen(cluster.Event{Kind: string(cluster.CmdRelease), Group: "web", From: "n2", To: "n1"})
	transition := func(code catalog.Code, group string, t incident.Transition) cluster.Event {
		in := incident.Incident{Condition: incident.New(code, incident.Subject{Group: group})}
		in.Downtime.Earlier = 12 * time.Second
		return cluster.Event{Incident: &incident.Change{Incident: in, Transition: t}}
	}
	happen(transition(catalog.GroupDown, "web", incident.Opened))
	happen(transition(catalog.GroupDown, "web", incident.Resolved))
	happen(transition(catalog.GroupImpaired, "web", incident.Resolved))
	happen(transition(catalog.GroupDown, "mail", incident.Resolved))
	for range 2 {
		h.update(st)
		if got, want := h.byGroup["web"], (eventCounts{switchovers: 1, failovers: 1, outages: 1, downtime: 12 * time.Second}); got != want {
			t.Errorf("web: got %+v, want %+v", got, want)
		}
		if got, want := h.byGroup["mail"], (eventCounts{outages: 1, downtime: 12 * time.Second}); got != want {
			t.Errorf("mail: got %+v, want %+v", got, want)
		}
	}
	st.Events = st.Events[3:] // The cluster drops the oldest events.
	happen(moved(cluster.RuleFenced, "n2", "n1"))
	if h.update(st); h.byGroup["web"].failovers != 2 {
		t.Errorf("after old events were dropped: %+v", h.byGroup["web"])
	}
}
