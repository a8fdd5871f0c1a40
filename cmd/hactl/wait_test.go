package main

import (
	"context"
	"errors"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// stagedBackend advances through its stages, one for each status request after the first write.
type stagedBackend struct {
	*apitest.Backend
	started bool
	stages  []func(*api.Status)
}

func (s *stagedBackend) Write(ctx context.Context, w api.Request) (api.Reply, error) {
	s.started = true
	return s.Backend.Write(ctx, w)
}

func (s *stagedBackend) Status(ctx context.Context) (api.Status, error) {
	if s.started && len(s.stages) > 0 {
		if s.stages[0] != nil {
			s.Backend.Update(s.stages[0])
		}
		s.stages = s.stages[1:]
	}
	return s.Backend.Status(ctx)
}

// changeGroup changes the first group, and gives it the availability that is typical for its new state.
func changeGroup(f func(*api.GroupStatus)) func(*api.Status) {
	return func(s *api.Status) {
		f(&s.Groups[0])
		setState(&s.Groups[0], s.Groups[0].State)
	}
}

// setState sets the state of a group together with the availability that is typical for it.
func setState(g *api.GroupStatus, state string) {
	g.State = state
	g.Availability = map[string]cluster.Availability{api.GroupOnline: cluster.Up, api.GroupPartial: cluster.Impaired,
		api.GroupPending: cluster.Starting, api.GroupFailed: cluster.Down, api.GroupOffline: cluster.Offline,
		api.GroupUnknown: cluster.Unknown}[state]
	g.OwnerAvailability = g.Availability
}

func drainingNotes(node string) []catalog.Message {
	return []catalog.Message{catalog.New(catalog.NoteConnectionsDraining, "group", "web", "node", node, "count", 3,
		"until", noon.Add(30*time.Second))}
}

var (
	releasing = changeGroup(func(g *api.GroupStatus) { g.Phase, g.State = cluster.PhaseReleasing, "pending" })
	starting  = changeGroup(func(g *api.GroupStatus) {
		g.Phase, g.Owner, g.Epoch, g.State = cluster.PhaseOwned, "n2", 5, "pending"
	})
	onN2     = changeGroup(func(g *api.GroupStatus) { g.State = "online" })
	openOnN1 = changeGroup(func(g *api.GroupStatus) {
		g.State, g.Notes = "online", drainingNotes("n1")
	})
	closedOnN1 = changeGroup(func(g *api.GroupStatus) { g.Notes = nil })
	onN1Again  = changeGroup(func(g *api.GroupStatus) {
		g.Phase, g.Owner, g.Epoch, g.State, g.Why.Message = cluster.PhaseOwned, "n1", 6, "online", catalog.Quote("tomcat did not start on n2")
	})
	failed = changeGroup(func(g *api.GroupStatus) {
		g.State, g.BackingOff, g.Since, g.Notes = "failed", true, noon.Add(time.Second),
			catalog.QuoteAll([]string{"tomcat failed on n2: exit status 1"})
	})
	restarting = changeGroup(func(g *api.GroupStatus) { g.State, g.Notes = "failed", nil })
	recovered  = changeGroup(func(g *api.GroupStatus) { g.State, g.BackingOff = "online", false })
	unowned    = changeGroup(func(g *api.GroupStatus) {
		g.Phase, g.Owner, g.State, g.Resources = cluster.PhaseUnowned, "", "offline", nil
	})
	takenAway = changeGroup(func(g *api.GroupStatus) {
		g.Phase, g.Owner, g.State, g.Offline, g.Since = cluster.PhaseUnowned, "", "offline", true, noon.Add(time.Second)
	})
	errAway = errors.New("the leader is away")
)

func TestWaitGoals(t *testing.T) {
	moving := api.Reply{Message: "web moves from n1 to n2", Epoch: 5, Target: "n2"}
	paused := func(s *api.Status) { s.Nodes[0].State = "paused" }
	gone := func(s *api.Status) {
		paused(s)
		s.Nodes[0].Groups, s.Groups[0].Owner, s.Groups[0].Phase = nil, "n2", cluster.PhaseOwned
	}
	finishing := func(s *api.Status) {
		gone(s)
		s.Nodes[0].Flags, s.Groups[0].Notes = []string{"draining"}, drainingNotes("n1")
	}
	drained := func(s *api.Status) { s.Nodes[0].Flags, s.Groups[0].Notes = []string{"drained"}, nil }
	lost := func(s *api.Status) {
		gone(s)
		s.Nodes[0].State = "down"
		starting(s)
	}
	standby := func(why string) func(*api.Status) {
		return func(s *api.Status) {
			s.Nodes[0].State, s.Groups[0].Standbys = "up", []api.StandbyStatus{{Node: "n1", Ready: why == "", Why: catalog.Quote(why)}}
		}
	}
	beside := func(why string) func(*api.Status) {
		return func(s *api.Status) { gone(s); standby(why)(s) }
	}
	follow := func(s *api.Status) {
		s.Config = 8
		for i := range s.Nodes {
			s.Nodes[i].Config = 8
		}
	}
	for _, c := range []struct {
		name, args string
		reply      api.Reply
		before     func(*api.Status)
		stages     []func(*api.Status)
		code       int
		out, err   string
	}{
		{"a move", "group move web --to n2 --wait", moving, nil, []func(*api.Status){nil, releasing, starting, onN2}, 0,
			"web is online on n2 after", "web moves from n1 to n2"},
		{"a move of which connections are left", "group move web --to n2 --wait", moving, nil,
			[]func(*api.Status){releasing, starting, openOnN1, openOnN1, closedOnN1}, 0,
			"web is online on n2, and all connections to its previous owner have closed after", ""},
		{"a move of which connections stay", "group move web --to n2 --wait --timeout 1s", moving, nil,
			[]func(*api.Status){starting, openOnN1}, 124, "",
			"web is online on n2; open connections of group web on its previous owner n1: 3"},
		{"a move without a resource that is offline by order", "group move web --to n2 --wait --timeout 1s", moving, nil,
			[]func(*api.Status){starting, changeGroup(func(g *api.GroupStatus) {
				g.State, g.Resources[2].State = "partial-online", cluster.StateOffline
			})}, 0, "web is online on n2", ""},
		{"a move to wherever", "group move web --wait", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){releasing, starting, onN2}, 0, "online on n2", ""},
		{"a move that is done already", "group move web --to n1 --wait",
			api.Reply{Message: "web is on n1 already", Unchanged: true}, nil, nil, 0, "web is online on n1", "already"},
		{"a move that comes back", "group move web --to n2 --wait", moving, nil,
			[]func(*api.Status){releasing, starting, onN1Again}, 1, "",
			"web came online on n1 instead of the requested node: tomcat did not start on n2"},
		{"a move that fails", "group move web --to n2 --wait", moving, nil,
			[]func(*api.Status){releasing, starting, restarting, failed}, 1, "", "exit status 1"},
		{"a move that takes too long", "group move web --to n2 --wait --timeout 1s", moving, nil,
			[]func(*api.Status){releasing}, 124, "", "timed out after"},
		{"a move of a group that somebody takes offline", "group move web --to n2 --wait --timeout 1s", moving, nil,
			[]func(*api.Status){releasing, takenAway}, 1, "", "web is offline: "},
		{"a test of a group that somebody takes offline", "resource fail --test tomcat --yes --wait --timeout 1s",
			api.Reply{Message: "m", Target: "n1"}, nil, []func(*api.Status){releasing, takenAway}, 1, "", "web is offline: "},
		{"online of a group that somebody takes offline", "group online web --wait --timeout 1s", api.Reply{Message: "m"},
			unowned, []func(*api.Status){nil, starting, takenAway}, 1, "", "web is offline: "},
		{"offline", "group offline web --wait --yes", api.Reply{Message: "m"}, nil, []func(*api.Status){releasing, unowned}, 0,
			"web is offline after", ""},
		{"online", "group online web --wait", api.Reply{Message: "m"}, unowned, []func(*api.Status){nil, starting, onN2}, 0,
			"web is online on n2", ""},
		{"online, but it fails", "group online web --wait", api.Reply{Message: "m"}, unowned,
			[]func(*api.Status){starting, failed}, 1, "", "exit status 1"},
		{"drain", "node drain n1 --wait", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){releasing, finishing, drained, onN2}, 0, "n1 is drained", ""},
		{"a drain of a node that is lost meanwhile", "node drain n1 --wait", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){releasing, lost, onN2}, 0, "n1 is down and owns no groups", ""},
		{"a drain after which nobody serves", "node drain n1 --wait --timeout 1s", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){releasing, lost}, 124, "", "n1 is down and owns no groups, but web is pending on n2"},
		{"a drain after which the group fails", "node drain n1 --wait", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){releasing, lost, failed}, 1, "", "exit status 1"},
		{"a forced drain without another node", "node drain n1 --wait --force --yes", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){releasing, func(s *api.Status) { gone(s); unowned(s) }}, 0, "n1 is drained; web is offline", ""},
		{"a drain of which connections are left", "node drain n1 --wait --timeout 1s", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){finishing}, 124, "", "its previous owner n1: 3"},
		{"a drain of which web servers still send clients", "node drain n1 --wait --timeout 1s", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){func(s *api.Status) { gone(s); drained(s); s.Nodes[0].Clients = "3 requests are under way" }},
			124, "", "waiting for clients to finish on n1: 3 requests are under way"},
		{"a drain that a node without a leader calls done", "node drain n1 --wait --timeout 1s", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){func(s *api.Status) { gone(s); drained(s); s.Stale = true }}, 124, "", "cannot reach a leader"},
		{"a drain after which the new owner hangs", "node drain n1 --wait --timeout 1s", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){func(s *api.Status) {
				gone(s)
				drained(s)
				s.Groups[0].State, s.Groups[0].Resources[2].Health = "partial-online", cluster.HealthDead
				s.Groups[0].Availability, s.Groups[0].OwnerAvailability = cluster.Down, cluster.Down
			}}, 124, "", "n1 is drained, but web is partial-online on n2"},
		{"a second drain, while the group still starts", "node drain n1 --wait --timeout 1s", api.Reply{Message: "m"},
			func(s *api.Status) {
				gone(s)
				drained(s)
				setState(&s.Groups[0], "pending")
				s.Groups[0].Move = &api.Move{From: "n1", To: "n2", Reason: cluster.Reason{Rule: cluster.RuleDrain}}
			}, nil, 124, "", "n1 is drained, but web is pending on n2"},
		{"pause", "node pause n1 --wait", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){nil, paused}, 0, "n1 is paused", ""},
		{"resume", "node resume n1 --wait", api.Reply{Message: "m"}, gone,
			[]func(*api.Status){nil, standby("tomcat is online-pending"), standby("")}, 0, "n1 is up and ready", ""},
		{"resume of a node that does not get ready", "node resume n1 --wait --timeout 1s", api.Reply{Message: "m"}, gone,
			[]func(*api.Status){standby("tomcat is failed")}, 124, "", "n1 is up, but is not ready to take over group web: tomcat is failed"},
		{"resume of an owner whose Tomcat is dead, behind httpd", "node resume n1 --wait --timeout 1s",
			api.Reply{Message: "m"}, func(s *api.Status) {
				g := &s.Groups[0]
				g.State, g.Why.Everywhere, g.Standbys = "partial-online", true, []api.StandbyStatus{{Node: "n2", Ready: true}}
				g.Resources = []api.ResourceStatus{{Name: "tomcat", Node: "n1", State: cluster.StateFailed}}
				g.OwnerAvailability = cluster.Down
			}, nil, 124, "", "n1 is up, but web is partial-online on n1"},
		{"resume of a node that has rejoined", "node resume n1 --wait --timeout 1s", api.Reply{Message: "m"}, gone,
			[]func(*api.Status){func(s *api.Status) {
				standby("")(s)
				s.Nodes[0].Voter, s.Quorum.Voters, s.Quorum.Needed = false, 2, 2
			}}, 124, "", "n1 is up, but is not a voter yet"},
		{"resume of a node that another group keeps away", "node resume n1 --wait", api.Reply{Message: "m"}, gone,
			[]func(*api.Status){func(s *api.Status) {
				standby("not ready")(s)
				s.Groups[0].Standbys[0].Why = catalog.New(catalog.NodeAntiAffinity, "node", "n2")
			}}, 0, "n1 is up and ready", ""},
		{"apply", "apply testdata/cluster.toml --wait", api.Reply{Message: "m", Version: 8}, nil,
			[]func(*api.Status){nil, func(s *api.Status) { s.Config = 8 }, func(s *api.Status) { follow(s); starting(s) }, onN2},
			0, "configuration version 8 is active and all groups are in their requested state", ""},
		{"apply of what the standby takes up last", "apply testdata/cluster.toml --wait",
			api.Reply{Message: "m", Version: 8}, beside(""),
			[]func(*api.Status){nil, func(s *api.Status) { follow(s); beside("tomcat is online-pending")(s) }, beside("")},
			0, "all groups are in their requested state", ""},
		{"apply of what a standby can not take up", "apply testdata/cluster.toml --wait --timeout 1s",
			api.Reply{Message: "m", Version: 8}, beside(""),
			[]func(*api.Status){nil, func(s *api.Status) { follow(s); beside("tomcat is failed")(s) }},
			124, "", "web is online on n2; n1 is not ready to take over group web: tomcat is failed"},
		{"apply of a correction", "apply testdata/cluster.toml --wait", api.Reply{Message: "m", Version: 8}, failed,
			[]func(*api.Status){follow, restarting, recovered}, 0, "all groups are in their requested state", ""},
		{"apply of a new group", "apply testdata/cluster.toml --wait --timeout 1s", api.Reply{Message: "m", Version: 8},
			unowned, []func(*api.Status){follow}, 124, "", "web is offline"},
		{"apply of a group that is not to start", "apply testdata/cluster.toml --wait", api.Reply{Message: "m", Version: 8},
			nil, []func(*api.Status){follow, changeGroup(func(g *api.GroupStatus) { g.State, g.Offline = "offline", true })}, 0,
			"all groups are in their requested state", ""},
		{"apply of what fails", "apply testdata/cluster.toml --wait", api.Reply{Message: "m", Version: 8}, nil,
			[]func(*api.Status){follow, failed}, 1, "", "exit status 1"},
		{"apply of an outage", "apply testdata/cluster.toml", api.Reply{Message: "m", Outage: true}, nil, nil, 64, "",
			"--yes"},
		{"apply of an outage that is allowed", "apply testdata/cluster.toml --yes",
			api.Reply{Message: "m", Outage: true}, nil, nil, 0, "m", ""},
		{"a dry run of an outage", "apply testdata/cluster.toml --dry-run", api.Reply{Message: "m", Outage: true}, nil, nil,
			0, "m", "--yes"},
		{"a drain of the only one that serves", "balancer drain n2 --wait --timeout 1s", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){func(s *api.Status) {
				withBalancers(s)
				s.Balancers[0].Members[1].State, s.Balancers[0].Members[1].Why = "ok", "no other member could serve"
			}}, 124, "", "n2 still receives requests: no other member could serve"},
		{"a resource, while a node is down", "resource offline tomcat --wait --timeout 1s --yes", api.Reply{Message: "m"}, nil,
			[]func(*api.Status){func(s *api.Status) {
				s.Nodes[1].State, s.Groups[0].Resources[2].State = "down", cluster.StateUnknown
				s.Groups[0].Resources[1].State = cluster.StateOffline
			}}, 0, "tomcat is offline on n1", ""},
		{"a resource on a node where it is not to run", "resource online vip --node n2 --wait --timeout 1s",
			api.Reply{Message: "m"}, nil, nil, 0, "it takes effect when that node owns group web", ""},
		{"a group that is not there", "group move shop --wait", moving, nil, nil, 1, "", `group "shop" does not exist`},
	} {
		runWithFakeClock(t, c.name, func(t *testing.T) {
			w := healthyBackend()
			w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return c.reply, nil }
			if c.before != nil {
				w.Update(c.before)
			}
			d := newPipeFixture(t, &stagedBackend{Backend: w, stages: c.stages})
			code := d.hactl(testContext(t), strings.Fields(c.args)...)
			if code != c.code || !strings.Contains(d.Out.String(), c.out) || !strings.Contains(d.Err.String(), c.err) {
				t.Fatalf("got %d, want %d\nout: %s\nerr: %s", code, c.code, d.Out, d.Err)
			}
			if code != 0 && !strings.Contains(d.Err.String(), "what to do: ") {
				t.Errorf("no word of what to do: %s", d.Err)
			}
		})
	}
}

// Agents write times in UTC.
func TestMessagesUseLocalTime(t *testing.T) {
	w := healthyBackend()
	w.OnWrite = func(w *apitest.Backend, _ api.Request) (api.Reply, error) {
		w.Update(unowned)
		return api.Reply{Message: "next try at 2026-03-01T12:00:30Z", Warnings: []string{"since 2026-03-01T11:00:00Z"}}, nil
	}
	d := newFixture(t, w)
	for _, line := range []string{"group offline web --yes", "group offline web --wait --yes",
		"apply testdata/cluster.toml --dry-run"} {
		e := d.env()
		e.Zone = time.FixedZone("", 2*60*60)
		code := e.run(testContext(t), strings.Fields(line))
		if said := d.Out.String() + d.Err.String(); code != 0 || !strings.Contains(said, "next try at 14:00:30\n") ||
			!strings.Contains(said, "warning: since 13:00:00\n") || strings.Contains(said, "2026") {
			t.Errorf("%s: exit code %d: %s", line, code, said)
		}
	}
}

func TestProgressIgnoresChangingNumbers(t *testing.T) {
	for _, c := range []struct {
		a, b string
		news bool
	}{
		{"tomcat is starting; 2m59s left to start", "tomcat is starting; 58.5s left to start", false},
		{"http failed, 9 in a row (3 condemn)", "http failed, 10 in a row (3 condemn)", false},
		{"draining 12 connections on n1 until 15:04:05", "draining 1 connections on n1 until 15:04:05", false},
		{"web is pending on n1", "web is pending on n2", true},
		{"web is pending on node-1", "web is pending on node-2", true},
	} {
		if got := stripNumbers(c.a) != stripNumbers(c.b); got != c.news {
			t.Errorf("%q after %q: news %v, want %v", c.b, c.a, got, c.news)
		}
	}
}

func TestWaitShowsProgressAndSurvivesLeaderLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := healthyBackend()
		w.OnWrite = func(w *apitest.Backend, _ api.Request) (api.Reply, error) {
			w.Update(releasing)
			w.SetReadError(errAway)
			return api.Reply{Message: "web moves", Target: "n2"}, nil
		}
		d := newPipeFixture(t, w)
		ctx := testContext(t)
		done := make(chan int, 1)
		e := d.env()
		go func() { done <- e.run(ctx, []string{"group", "move", "web", "--to", "n2", "--wait"}) }()
		look := func(what string) {
			t.Helper()
			for !strings.Contains(d.Err.String(), what) {
				select {
				case <-ctx.Done():
					t.Fatalf("never said %q: %s", what, d.Err)
				case code := <-done:
					t.Fatalf("ended with %d: %s", code, d.Err)
				case <-time.After(time.Millisecond):
				}
			}
		}
		look("the leader is away")
		w.SetReadError(nil)
		look("web is pending on n1, which is releasing it")
		w.Update(starting)
		w.Update(onN2)
		if code := <-done; code != 0 ||
			!regexp.MustCompile(`web is online on n2 after 1(\.\d)?s`).MatchString(d.Out.String()) {
			t.Fatalf("got %d: %s", code, d.Out)
		}
	})
}

// A switchover can wait for its standby for longer than an election takes.
func TestRequestIsRetriedIfTheLeaderChangesLate(t *testing.T) {
	runWithFakeClock(t, "switchover", func(t *testing.T) {
		w, calls := healthyBackend(), atomic.Int64{}
		w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
			if calls.Add(1) > 1 {
				return api.Reply{Message: "done"}, nil
			}
			time.Sleep(electionTimeout + time.Second)
			return api.Reply{}, api.RetryableErrorf("try again", "the leader has changed")
		}
		e := newPipeFixture(t, w).env()
		e.ElectionTimeout = electionTimeout
		if code := e.run(testContext(t), strings.Fields("group move web")); code != exitOK || calls.Load() != 2 {
			t.Errorf("exit code %d after %d requests", code, calls.Load())
		}
	})
}

// Only a request that never reached a leader may be retried.
func TestRequestIsRetriedDuringElection(t *testing.T) {
	untried := api.RetryableErrorf("bring nodes back", "the cluster has no leader")
	for _, c := range []struct {
		name   string
		args   string
		apiErr *api.Error
		times  int64 // The number of rejections before success.
		elects time.Duration
		code   int
		calls  int64 // 0 means at least 3.
		told   int   // The expected number of progress lines.
	}{
		{"a moment", "group move web", untried, 3, time.Minute, exitOK, 4, 0},
		// apply sends a dry run first.
		{"a moment, apply", "apply testdata/cluster.toml", untried, 2, time.Minute, exitOK, 4, 0},

		{"no majority", "group move web", untried, math.MaxInt, 1200 * time.Millisecond, exitDown, 0, 1},
		{"no majority, JSON", "group move web -o json", untried, math.MaxInt, 1200 * time.Millisecond, exitDown, 0, 0},
		{"less time than that", "group move web --timeout 2s", untried, math.MaxInt, time.Minute, exitDown, 0, 1},
		{"begun", "group move web", api.Errorf(api.CodeNoQuorum, "", "the command was not committed"), math.MaxInt,
			time.Minute, exitDown, 1, 0},
		{"refused", "group move web", api.Errorf(api.CodeRefused, "", "it is a witness"), math.MaxInt, time.Minute,
			exitFailed, 1, 0},
	} {
		runWithFakeClock(t, c.name, func(t *testing.T) {
			w, calls := healthyBackend(), atomic.Int64{}
			w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
				if calls.Add(1) <= c.times {
					return api.Reply{}, c.apiErr
				}
				return api.Reply{Message: "done"}, nil
			}
			d := newPipeFixture(t, w)
			e := d.env()
			e.ElectionTimeout = c.elects
			code := e.run(testContext(t), strings.Fields(c.args))
			if n := calls.Load(); code != c.code || c.calls > 0 && n != c.calls || c.calls == 0 && n < 3 {
				t.Errorf("exit code %d after %d calls: %s", code, n, d.Err)
			}
			if n := strings.Count(d.Err.String(), "waiting: the cluster has no leader\n"); n != c.told {
				t.Errorf("told %d times: %s", n, d.Err)
			}
			if c.code != exitOK && !strings.Contains(d.Err.String(), c.apiErr.Message) {
				t.Errorf("the refusal is not shown: %s", d.Err)
			}
		})
	}
}

// A switchover must not cause downtime, so it waits for the standby.
func TestMoveWaitsForReadyStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		starting := api.Errorf(api.CodeNotReady, "use --force", "tomcat on n2 is online-pending")
		for _, c := range []struct {
			args  string
			times int64 // The number of rejections before success.
			code  int
		}{
			{"group move web", 3, exitOK},
			{"group move web --wait --to n1", 3, exitOK},
			{"group move web --timeout 1s", math.MaxInt, exitFailed},
		} {
			w, calls := healthyBackend(), atomic.Int64{}
			w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
				if calls.Add(1) <= c.times {
					return api.Reply{}, starting
				}
				return api.Reply{Message: "done", Target: "n1"}, nil
			}
			d := newPipeFixture(t, w)
			if code := d.hactl(testContext(t), strings.Fields(c.args)...); code != c.code || calls.Load() < 3 {
				t.Errorf("%s: exit code %d after %d calls: %s", c.args, code, calls.Load(), d.Err)
			}
			if n := strings.Count(d.Err.String(), "waiting: tomcat on n2 is online-pending\n"); n != 1 {
				t.Errorf("%s: told %d times: %s", c.args, n, d.Err)
			}
		}
	})
}

// A standby that was already not ready, or a probe that never passes, may need a manual fix. The user should
// learn that without waiting for the full timeout.
func TestApplyDoesNotWaitForManualFix(t *testing.T) {
	now := noon
	st := apitest.HealthyStatus(noon)
	st.Nodes[0].State, st.Groups[0].Owner = "up", "n2"
	st.Groups[0].Standbys = []api.StandbyStatus{{Node: "n1", Why: catalog.Quote("tomcat is failed")}}
	e := &env{Now: func() time.Time { return now }}
	look := e.appliedGoal(st.Config, st)
	if progress, done, err := look(st); done || err != nil || !strings.Contains(progress, "n1 is not ready to take") {
		t.Errorf("at first: %q, %v, %v", progress, done, err)
	}
	now = now.Add(manualFixGrace)
	if progress, done, err := look(st); !done || err != nil || !strings.Contains(strings.Join(e.goalWarnings, ""), "n1 is not ready to take") {
		t.Errorf("later: %q, %v, %v", progress, done, err)
	}
	for _, r := range []api.ResourceStatus{{State: cluster.StateOnlinePending},
		{State: cluster.StateOnline, Health: cluster.HealthStarting}} {
		r.Node, r.Name = "n1", "tomcat"
		st.Groups[0].Resources = []api.ResourceStatus{r}
		if progress, done, err := look(st); done || err != nil {
			t.Errorf("the standby is starting (%s): %q, %v, %v", r.State, progress, done, err)
		}
	}
	const why = "the probe http has never passed since it was configured: check its port and path"
	setState(&st.Groups[0], "pending")
	st.Groups[0].Resources = []api.ResourceStatus{{Node: "n2", Name: "tomcat", Detail: why, Symptom: cluster.SymptomUnproven}}
	if _, done, err := look(st); done || err == nil || !strings.Contains(err.Error(), why) {
		t.Errorf("a probe that never passes: %v, %v", done, err)
	}
}

// The new configuration names a unit that only the standby has, so the group moves there.
func TestApplyWarnsOfPreviousOwnerThatIsNoLongerReady(t *testing.T) {
	now, before, st := noon, apitest.HealthyStatus(noon), apitest.HealthyStatus(noon)
	e := &env{Now: func() time.Time { return now }}
	look := e.appliedGoal(st.Config, before)
	g := &st.Groups[0]
	g.Owner, g.Standbys = "n2", []api.StandbyStatus{{Node: g.Owner, Why: catalog.Quote("the unit is missing")}}

	now = now.Add(time.Minute)
	if progress, done, err := look(st); done || err != nil {
		t.Errorf("just after the move: %q, %v, %v", progress, done, err)
	}
	now = now.Add(manualFixGrace)
	if progress, done, err := look(st); !done || err != nil || len(e.goalWarnings) != 1 {
		t.Errorf("later: %q, %v, %v, with the warnings %q", progress, done, err, e.goalWarnings)
	}
}

func TestApplyWaitsForStartingOwner(t *testing.T) {
	st := apitest.HealthyStatus(noon)
	g := &st.Groups[0]
	g.OwnerAvailability = cluster.Starting
	g.Why.Everywhere, g.State, g.Standbys = true, "partial-online", []api.StandbyStatus{{Node: "n2", Ready: true}}
	g.Resources = []api.ResourceStatus{{Node: g.Owner, Name: "tomcat", State: cluster.StateOnlinePending}}
	if progress, done, err := (&env{Now: time.Now}).appliedGoal(st.Config, st)(st); done || err != nil {
		t.Errorf("%q, %v, %v", progress, done, err)
	}
}

func TestApplyWaitsWhileProbeFails(t *testing.T) {
	now, st := noon, apitest.HealthyStatus(noon)
	g := &st.Groups[0]
	g.Standbys, g.Resources = nil, []api.ResourceStatus{{Node: g.Owner, Name: "tomcat", State: cluster.StateOnline,
		Health: cluster.HealthHealthy, SuspectProbes: []string{"http"}, Detail: "http failed, 1 in a row"}}
	e := &env{Now: func() time.Time { return now }}
	look := e.appliedGoal(st.Config, st)
	for range 2 {
		if progress, done, err := look(st); done || err != nil || !strings.Contains(progress, "http failed") {
			t.Errorf("after %v: %q, %v, %v", now.Sub(noon), progress, done, err)
		}
		now = now.Add(manualFixGrace)
	}
	g.Resources[0].Health, g.Resources[0].Detail = cluster.HealthImpaired, "the probe http has never passed"
	g.Resources[0].Symptom = cluster.SymptomUnproven
	if _, done, err := look(st); done || err == nil {
		t.Errorf("the service answers, but never as a new probe wants: %v, %v", done, err)
	}
}

func TestConfigShowPrintsCurrentVersion(t *testing.T) {
	w := healthyBackend()
	d := newFixture(t, w)
	if code := d.hactl(t.Context(), "config", "show"); code != 0 || config.StripOrigin(d.Out.String()) != "name = \"idm\"\n" {
		t.Errorf("%d: %q, %s", code, d.Out, d.Err)
	}
	w.Update(func(s *api.Status) { s.Config = 0 })
	if code := d.hactl(t.Context(), "config", "show"); code != 1 || !strings.Contains(d.Err.String(), "hactl apply FILE") {
		t.Errorf("none: %d: %s", code, d.Err)
	}
}

func TestDryRunNeitherChangesNorWaits(t *testing.T) {
	w := healthyBackend()
	w.OnWrite = func(_ *apitest.Backend, r api.Request) (api.Reply, error) {
		if !r.Info().DryRun {
			t.Errorf("%T is not a dry run", r)
		}
		return api.Reply{Message: "it would", Effects: []string{"nobody is served"}}, nil
	}
	for _, args := range []string{"group move web --wait", "group offline web", "node drain n1 --wait", "node pause n1",
		"node remove n1", "resource online tomcat"} {
		d := newFixture(t, w)
		code := d.hactl(testContext(t), strings.Fields(args+" --dry-run")...)
		if got := d.Out.String(); code != 0 || !strings.Contains(got, "dry run, nothing was changed: it would") ||
			!strings.Contains(got, "nobody is served") {
			t.Errorf("hactl %s: %d, %s%s", args, code, got, d.Err)
		}
	}
}

func TestResumeWithImmediateFailback(t *testing.T) {
	for _, c := range []struct {
		rule  cluster.Rule
		flag  string
		moves int
	}{
		{cluster.RuleDrain, "immediate", 1}, {cluster.RuleMove, "immediate", 0}, {cluster.RuleDrain, "policy", 0},
	} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			g := &s.Groups[0]
			g.Owner, g.Standbys = "n2", []api.StandbyStatus{{Node: "n1", Ready: true}}
			g.Move = &api.Move{From: "n1", To: "n2", Reason: cluster.Reason{Rule: c.rule}}
		})
		moves := 0
		w.OnWrite = func(w *apitest.Backend, r api.Request) (api.Reply, error) {
			if r, ok := r.(api.MoveRequest); ok {
				moves++
				w.Update(func(s *api.Status) {
					s.Groups[0].Owner, s.Groups[0].Epoch = r.Node, 9
					s.Groups[0].Notes = drainingNotes("n2") // Failback ignores this.
				})
			}
			return api.Reply{Message: r.Info().Endpoint}, nil
		}
		d := newFixture(t, w)
		if code := d.hactl(testContext(t), "node", "resume", "n1", "--failback", c.flag); code != 0 || moves != c.moves {
			t.Errorf("%s after %s: exit code %d, %d moves, want %d\n%s%s", c.flag, c.rule, code, moves, c.moves, d.Out, d.Err)
		}
	}
}

// A restart in place does not change GroupStatus.Since.
func TestOnlineFailsAfterRestartInPlace(t *testing.T) {
	failedAt := func(at time.Time) api.GroupStatus {
		return api.GroupStatus{Name: "web", Owner: "n1", BackingOff: true,
			Resources: []api.ResourceStatus{{Name: "tomcat", Node: "n1", State: cluster.StateFailed, Since: at}}}
	}
	look := onlineGoal("web", failedAt(noon))
	if _, _, err := look(api.Status{Groups: []api.GroupStatus{failedAt(noon)}}); err != nil {
		t.Errorf("the earlier failure counts: %v", err)
	}
	if _, _, err := look(api.Status{Groups: []api.GroupStatus{failedAt(noon.Add(time.Second))}}); err == nil {
		t.Error("the new failure does not count")
	}
}

// Before a database migration, the user must know that the standby has stopped too.
func TestOfflineWaitsForStandbys(t *testing.T) {
	for name, c := range map[string]struct {
		node          string
		state         cluster.ResourceState
		verdict       cluster.Health
		done, refused bool
	}{
		"it stops":                 {"up", cluster.StateOfflinePending, "", false, false},
		"it has stopped":           {"up", cluster.StateOffline, "", true, false},
		"it had crashed":           {"up", cluster.StateFailed, "", true, false},
		"it is about to be killed": {"up", cluster.StateFailed, cluster.HealthDead, false, false},
		"a heartbeat is late":      {"up", cluster.StateUnknown, "", false, false},
		"nobody can tell":          {"down", cluster.StateUnknown, "", false, true},
	} {
		st := api.Status{Nodes: []api.NodeStatus{{Name: "n2", State: c.node}},
			Groups: []api.GroupStatus{{Name: "web", State: "offline", Phase: cluster.PhaseUnowned,
				Resources: []api.ResourceStatus{{Name: "tomcat", Node: "n2", State: c.state, Health: c.verdict,
					MayStillRun: c.verdict != ""}}}}}
		if text, done, err := offlineGoal("web")(st); done != c.done || (err != nil) != c.refused {
			t.Errorf("%s: %v, %q, %v", name, done, text, err)
		}
	}
}

func TestApplyWaitsUntilJoinedNodesVote(t *testing.T) {
	st := apitest.HealthyStatus(noon)
	for pending, want := range map[string]bool{"": true, "n3 is waiting for its vote": false} {
		st.Quorum.Pending = pending
		if progress, done, err := (&env{Now: time.Now}).appliedGoal(st.Config, st)(st); done != want || err != nil {
			t.Errorf("pending %q: %q, %v, %v", pending, progress, done, err)
		}
	}
}

// An administrator may power off the previous owner as soon as the command returns.
func TestSwitchoverAndDrainWaitForTheVote(t *testing.T) {
	for name, c := range map[string]struct {
		voters  []string
		pending string
		done    bool
	}{
		"the vote is about to move":  {[]string{"n1"}, "n2 is waiting for its vote", false},
		"both members vote":          {[]string{"n1", "n2"}, "the voters are changing", false},
		"the vote has moved":         {[]string{"n2"}, "", true},
		"the votes will be restored": {[]string{"n2"}, "n1 is waiting for its vote", true},
		"the vote stays":             {[]string{"n1"}, "", true},
	} {
		st := api.Status{
			Quorum: api.Quorum{Dynamic: true, Voters: len(c.voters), Alive: len(c.voters), Needed: len(c.voters), Pending: c.pending},
			Groups: []api.GroupStatus{{Name: "web", Owner: "n2", Epoch: 2, Phase: cluster.PhaseOwned, OwnerAvailability: cluster.Up}},
		}
		for _, node := range []string{"n1", "n2"} {
			st.Nodes = append(st.Nodes, api.NodeStatus{Name: node, Role: cluster.RoleMember, State: api.NodeUp,
				Voter: slices.Contains(c.voters, node)})
		}
		drain := &nodeCmd{env: &env{}, Action: nodeDrain, Node: "n1", drainedGroups: []string{"web"}}
		move := &moveCmd{env: &env{}, Group: "web"}
		for command, g := range map[string]goal{"drain": drain.goal, "switchover": move.goal("n2", api.GroupStatus{Owner: "n1"})} {
			if progress, done, err := g(st); done != c.done || err != nil {
				t.Errorf("%s, %s: %q, %t, %v", command, name, progress, done, err)
			}
		}
		if warned := len(move.env.goalWarnings) > 0; warned != (name == "the vote stays") {
			t.Errorf("%s: the warnings are %q", name, move.env.goalWarnings)
		}
	}
}
