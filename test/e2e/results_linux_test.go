//go:build release

package e2e

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// moveOutput is the JSON output or error of a switchover.
type moveOutput struct {
	Code   string
	Served bool
	Moves  []struct {
		From, To string
		Downtime time.Duration `json:"downtime_ns"`
	}
	Error *moveOutput
}

func TestSiteSwitchoverReportsItsResult(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	switchOver := func(wantOwner string) (result moveOutput) {
		started := time.Now()
		out := s.runScript("tomcat1", "hactl --timeout 6m switchover --wait --allow-older -o json 2>&1 || true")
		took, response := time.Since(started), s.get("/health")
		t.Log(took, out)
		s.must(json.Unmarshal([]byte(out), &result))
		if result.Error != nil {
			result = *result.Error
		}
		if m := result.Moves; len(m) != 1 || m[0].From != "tomcat1" || m[0].To != wantOwner || m[0].Downtime < time.Second || m[0].Downtime > took {
			t.Errorf("the moves are %+v", m)
		}
		if response.Node != wantOwner {
			t.Errorf("the command has returned, but a client gets %+v", response)
		}
		return result
	}

	s.breakWAR("tomcat2")
	if undone := switchOver("tomcat1"); undone.Code != "rolled-back" || !undone.Served {
		t.Errorf("got %+v", undone)
	}
	s.repairWAR("tomcat2")
	s.runScript("tomcat1", "hactl group clear-failure "+Group)
	if moved := switchOver("tomcat2"); moved.Code != "" {
		t.Errorf("got %+v", moved)
	}
}

// Only the kill has failed any request, so only the kill may appear in the history.
func TestOnlyBriefFailoverIsAnOutage(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Timing: "standard", DefaultProbe: true})
	owner, _ := f.waitDistinctOwnerAndLeader()
	lastSeq := f.lastEventSeq()
	_, err := f.Hactl(f.ctx, owner, "apply", "--wait", f.writeEditedConfig(t, `type = "http"`, "type = \"http\"\ninterval = \"3s\""))
	f.must(err)
	if events := f.eventsSince(lastSeq); slices.ContainsFunc(events, func(e cluster.Event) bool { return e.Incident != nil }) {
		t.Errorf("a change of the interval has caused an incident: %+v", events)
	}
	f.must(f.RestartAgent(owner))
	f.events(owner) // This waits for the new agent.
	f.mustBeReady()
	_, err = f.Hactl(f.ctx, owner, "switchover", "--wait", "--drain-timeout", "0")
	f.must(err)
	owner, _ = f.waitDistinctOwnerAndLeader()

	since := f.Client.Mark()
	f.must(f.signalService(owner, (*lab.Node).Kill9))
	f.waitForStatus("the outage has ended", func(st api.Status) bool { return MainGroup(st).LastOutage != nil })
	f.mustBeReady()
	recorded := f.expectOutage(lastSeq, since).Downtime.Total(time.Now())

	st, err := f.Status(f.ctx)
	f.must(err)
	if g := MainGroup(st); g.Uptime.Unplanned != recorded || g.LastOutage.Downtime != recorded || recorded == 0 {
		t.Errorf("the incident has %v, the history %+v, and the last outage %v", recorded, g.Uptime, g.LastOutage.Downtime)
	}
	why, _ := f.Hactl(f.ctx, owner, "why")
	events, _ := f.Hactl(f.ctx, owner, "events")
	t.Log(why, events)
}
