package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// recoveringBackend first reports "down", for the reason that change sets, and then recovers.
type recoveringBackend struct {
	*apitest.Backend
	change func(*api.Status)
	downs  int32 // The number of "down" responses.
	asked  atomic.Int32
}

func (r *recoveringBackend) Status(context.Context) (api.Status, error) {
	st := apitest.HealthyStatus(noon)
	if r.asked.Add(1) <= r.downs {
		st.Health = api.HealthDown
		r.change(&st)
	}
	return st, nil
}

func TestStatusRechecksUncertainDown(t *testing.T) {
	group := func(a cluster.Availability, owner string) func(*api.Status) {
		return func(st *api.Status) { st.Groups[0].Availability, st.Nodes[0].State = a, owner }
	}
	stale := func(st *api.Status) { st.Stale = true }
	for name, c := range map[string]struct {
		change func(*api.Status)
		downs  int32
		doubts time.Duration
		want   int
	}{
		"an election":                 {stale, 3, time.Minute, exitOK},
		"an agent that has restarted": {group(cluster.Unknown, api.NodeUp), 3, time.Minute, exitOK},
		"an owner that is down":       {group(cluster.Unknown, api.NodeDown), 1, time.Minute, exitDown},
		"a failure":                   {group(cluster.Down, api.NodeUp), 1, time.Minute, exitDown},
		"a majority that stays away":  {stale, 1 << 30, 20 * time.Millisecond, exitDown},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, &recoveringBackend{Backend: healthyBackend(), change: c.change, downs: c.downs})
			e := d.env()
			e.RecheckTimeout = c.doubts
			if got := e.run(testContext(t), []string{"status"}); got != c.want {
				t.Errorf("exit code %d, want %d\n%s%s", got, c.want, d.Out, d.Err)
			}
		})
	}
}

func TestStatusWatch(t *testing.T) {
	w := healthyBackend()
	d := newFixture(t, w)
	synctest.Test(t, func(t *testing.T) {
		d := newPipeFixture(t, healthyBackend())
		if code := d.hactl(testContext(t), "status", "--watch", "--timeout", "50ms"); code != exitTimeout {
			t.Errorf("exit code %d after --timeout", code)
		}
	})
	for _, c := range []struct {
		height int
		args   []string
		again  string // The start of each frame.
	}{
		{0, nil, "Cluster"}, {8, nil, "\x1b[H"}, {0, []string{"-o", "json"}, `{"cluster":`},
	} {
		w.SetReadError(nil)
		e := d.env()
		e.Height = c.height
		ctx, stop := context.WithCancel(testContext(t))
		done := make(chan int, 1)
		go func() { done <- e.run(ctx, append([]string{"status", "--watch"}, c.args...)) }()
		wait := func(n int, text func() string, part string) {
			t.Helper()
			for strings.Count(text(), part) < n {
				if ctx.Err() != nil {
					t.Fatalf("never saw %q %d times: %s%s", part, n, d.Out, d.Err)
				}
				time.Sleep(time.Millisecond)
			}
		}
		wait(3, d.Out.String, c.again)
		w.SetReadError(api.Errorf(api.CodeUnreachable, "", "gone"))
		progress := d.Out
		if len(c.args) > 0 {
			progress = d.Err
		}
		wait(1, progress.String, "gone; trying again")
		stop()
		if code := <-done; code != 0 {
			t.Errorf("exit code %d: %s", code, d.Err)
		}
	}
}

func TestIncidentTimesUseLocalZone(t *testing.T) {
	w := healthyBackend()
	w.Update(withProblems)
	d := newFixture(t, w)
	for _, command := range []string{"status", "why"} {
		e := d.env()
		e.Zone = time.FixedZone("", 2*60*60)
		e.run(testContext(t), []string{command})
		if got := d.Out.String(); !strings.Contains(got, "14:04:30") || !strings.Contains(got, "13:59:00") {
			t.Errorf("%s lacks the local time of the next attempt or of the start:\n%s", command, got)
		}
	}
}

func TestStatusExplainsOlderFiles(t *testing.T) {
	older := catalog.New(catalog.NodeHasOlderFiles, "node", "n2", "from", "n1", "source_owner", "n1", "files", "shop.war")
	g := api.GroupStatus{Standbys: []api.StandbyStatus{{Node: "n2", Ready: true, OlderFiles: older}}}
	if out := strings.Join(newFixtureWithoutAgent().env().describeOlderFiles(api.Status{}, g), ""); !strings.Contains(out, "shop.war. Run `hactl sync`") {
		t.Errorf("the file or the remedy is missing:\n%s", out)
	}
}

func TestStatusOnAWitnessNamesAMemberForTheLog(t *testing.T) {
	for node, want := range map[string]string{"n2": "`hactl why web`.", "w1": "`hactl why web` on n1."} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			outage := incident.New(catalog.GroupDown, incident.Subject{Group: "web"})
			outage.Cause = catalog.New(catalog.CauseResourceFailed, "resource", "tomcat", "node", "n1").With(catalog.New(catalog.LogLocation))
			s.Node = node
			apitest.AddIncident(s, outage)
		})
		d := newFixture(t, w)
		d.hactl(testContext(t), "status")
		if !strings.Contains(d.Out.String(), want) {
			t.Errorf("on %s:\n%s", node, d.Out)
		}
	}
}
