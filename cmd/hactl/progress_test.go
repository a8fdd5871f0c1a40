package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestColdSwitchoverIsNeverSilentForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tomcat := func(node string, state cluster.ResourceState) func(*api.Status) {
			return changeGroup(func(g *api.GroupStatus) {
				g.Resources = []api.ResourceStatus{{Group: "web", Name: "tomcat", Node: node, State: state}}
			})
		}
		stages := make([]func(*api.Status), 30) // one for each second
		stages[0], stages[1] = releasing, tomcat("n1", cluster.StateOfflinePending)
		stages[4] = func(st *api.Status) { starting(st); tomcat("n2", cluster.StateOnlinePending)(st) }
		stages[29] = onN2
		d := newPipeFixture(t, &stagedBackend{Backend: healthyBackend(), stages: stages})
		e := d.env()
		e.PollInterval = time.Second

		code := e.run(t.Context(), []string{"switchover", "web", "--wait"})
		const want = "done\n" +
			"    1s  resource tomcat of group web is stopping on n1\n" +
			"    4s  resource tomcat of group web is starting on n2\n" +
			"   14s  resource tomcat of group web is starting on n2\n" +
			"   24s  resource tomcat of group web is starting on n2\n"
		if code != exitOK || d.Err.String() != want {
			t.Errorf("exit code %d, stderr:\n%s", code, d.Err)
		}
	})
}

func TestSlowRequestShowsElapsedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := healthyBackend()
		w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
			time.Sleep(15 * time.Second)
			return api.Reply{}, nil
		}
		d := newPipeFixture(t, w)
		if code := d.hactl(t.Context(), "node", "remove", "n2", "--yes"); code != exitOK || !strings.Contains(d.Err.String(), "12s  waiting") {
			t.Errorf("exit code %d, stderr:\n%s", code, d.Err)
		}
	})
}

func TestProgressUpdatesOneLinePerStepOnTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fixture{}
		e := d.env()
		e.ErrWidth = func() int { return 30 }
		p := e.newProgress()
		const long = "this step is wider than the terminal"
		for _, step := range []string{"too early", "10 left", "9 left", long, long} {
			p.show(step)
			time.Sleep(time.Second)
		}
		e.printf("done\n")

		const want = "\r    1s  10 left\r    2s  9 left \n    3s  " + long + "\n\r    3s  ...\r    4s  ...\n"
		if got := d.Err.String(); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

func TestLongStepIsPrintedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		e := newFixtureWithoutAgent().env()
		e.Err = &out
		progress := e.newProgress()
		for range 3 {
			time.Sleep(time.Minute)
			progress.show(strings.Repeat("word ", 60) + "SQLException")
		}
		if strings.Count(out.String(), "SQLException") != 1 || strings.Count(out.String(), "\n") != 3 {
			t.Errorf("got %q", &out)
		}
	})
}
