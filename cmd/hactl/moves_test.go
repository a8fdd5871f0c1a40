package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// scriptResult is what a script reads from the output or the error of a move.
type scriptResult struct {
	Code   string
	Served *bool
	Moves  []scriptMove
}

type scriptMove struct {
	Group, From, To string
	Downtime        time.Duration `json:"downtime_ns"`
}

func TestScriptLearnsResultOfMove(t *testing.T) {
	arrived := func(s *api.Status) {
		onN2(s)
		s.Nodes[0].Groups, s.Nodes[0].Flags = nil, []string{api.FlagDrained}
		s.Groups[0].Move = &api.Move{From: "n1", To: "n2", Epoch: 5, Done: true, Time: s.At, Total: 80 * time.Millisecond}
	}
	undone := func(s *api.Status) {
		releasing(s)
		s.Groups[0].Why = cluster.Reason{Cause: cluster.CauseRollback, Message: catalog.Quote("the move is undone")}
		apitest.AddIncident(s, incident.New(catalog.MoveRolledBack, incident.Subject{Group: "web", Node: "n2"}, "from", "n1"))
	}
	returning := changeGroup(func(g *api.GroupStatus) { g.Phase, g.Owner, g.Epoch = cluster.PhaseOwned, "n1", 6 })
	returned := func(s *api.Status) {
		onN2(s)
		after := func(seconds time.Duration) time.Time { return s.At.Add(seconds * time.Second) }
		s.Groups[0].Move = &api.Move{From: "n2", To: "n1", Epoch: 6, Done: true, Time: after(36), Start: 40 * time.Second, Total: 40 * time.Second}
		s.Groups[0].Uptime = &incident.Uptime{Outages: []incident.ListedOutage{
			{Period: incident.Period{From: after(31), To: after(76)}},
			{Period: incident.Period{From: after(1), To: after(31)}, Planned: true},
			{Period: incident.Period{From: after(-90), To: after(-60)}}}}
	}
	stages := func(all ...func(*api.Status)) []func(*api.Status) { return all }

	for _, command := range []string{"switchover", "node drain n1"} {
		for name, c := range map[string]struct {
			stages   []func(*api.Status)
			code     string
			isServed bool
			owner    string
			downtime time.Duration
		}{
			"moved":             {stages(releasing, starting, arrived), "", true, "n2", 80 * time.Millisecond},
			"undone":            {stages(starting, undone, returning, nil, returned), "rolled-back", true, "n1", 75 * time.Second},
			"undone, and slow":  {stages(starting, undone, returning), "rolled-back", false, "n1", 0},
			"undone, and fails": {stages(starting, undone, returning, failed), "rolled-back", false, "n1", 0},
		} {
			runWithFakeClock(t, command+": "+name, func(t *testing.T) {
				backend := healthyBackend()
				backend.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{Target: "n2"}, nil }
				f := newPipeFixture(t, &stagedBackend{Backend: backend, stages: c.stages})
				exitCode := f.hactl(testContext(t), strings.Fields(command+" --wait --timeout 5s -o json")...)

				var got struct {
					scriptResult
					Error *scriptResult
				}
				output := f.Out.String() + f.Err.String()
				if err := json.Unmarshal([]byte(output), &got); err != nil {
					t.Fatalf("%v: %s", err, output)
				}
				result, wantExitCode, isServed := got.scriptResult, exitOK, true
				if got.Error != nil {
					result, wantExitCode, isServed = *got.Error, exitFailed, got.Error.Served != nil && *got.Error.Served
				}
				want := []scriptMove{{"web", "n1", c.owner, c.downtime}}
				if exitCode != wantExitCode || result.Code != c.code || isServed != c.isServed || !slices.Equal(result.Moves, want) {
					t.Errorf("exit code %d: %s", exitCode, output)
				}
			})
		}
	}
}

func TestDowntimeOfMoveIsCompleteOrAbsent(t *testing.T) {
	const ms = time.Millisecond
	moved := func(from, to string, epoch uint64, at time.Duration) func(*api.Status) {
		return func(s *api.Status) {
			onN2(s)
			g := &s.Groups[0]
			g.Owner, g.Epoch, g.Uptime = to, epoch, &incident.Uptime{}
			g.Move = &api.Move{Group: "web", From: from, To: to, Epoch: epoch, Done: true, Time: s.At.Add(at), Start: 80 * ms, Total: 80 * ms}
		}
	}
	onTrial := func(s *api.Status) {
		moved("n1", "n2", 5, time.Second)(s)
		s.Groups[0].Notes, s.Groups[0].Verification.State = []catalog.Message{catalog.New(catalog.NoteStartUnverified)}, cluster.NotVerified
	}
	crashed := func(s *api.Status) {
		moved("n1", "n2", 5, time.Second)(s)
		s.Groups[0].Notes = []catalog.Message{catalog.New(catalog.NoteConnectionsDraining)}
		s.Groups[0].Uptime.Outages = []incident.ListedOutage{{Period: incident.Period{From: s.At.Add(2 * time.Second), To: s.At.Add(4 * time.Second)}}}
	}
	notReached := func(s *api.Status) {
		moved("n2", "n1", 6, 4*time.Second)(s)
		g := &s.Groups[0]
		g.Why = cluster.Reason{Cause: cluster.CauseRollback, Message: catalog.New(catalog.MoveUndone), Evidence: []catalog.Message{catalog.New(catalog.GroupNotReached)}}
		g.Notes, g.Move.Reason = nil, g.Why
	}
	down := func(s *api.Status) { s.Groups[0].Availability = cluster.Down }

	for name, c := range map[string]struct {
		stages []func(*api.Status)
		code   string
		want   time.Duration
	}{
		"the group is still down":               {[]func(*api.Status){crashed, down}, "timeout", 0},
		"nobody has reached the new owner yet":  {[]func(*api.Status){onTrial}, "timeout", 0},
		"the service has crashed after it came": {[]func(*api.Status){crashed}, "timeout", 2080 * ms},
		"nobody ever reached the new owner":     {[]func(*api.Status){onTrial, notReached}, "rolled-back", 3080 * ms},
	} {
		runWithFakeClock(t, name, func(t *testing.T) {
			backend := healthyBackend()
			backend.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) { return api.Reply{Target: "n2"}, nil }
			f := newPipeFixture(t, &stagedBackend{Backend: backend, stages: c.stages})
			f.hactl(testContext(t), strings.Fields("switchover --wait --timeout 5s -o json")...)

			var got struct{ Error scriptResult }
			err := json.Unmarshal([]byte(f.Err.String()), &got)
			if err != nil || got.Error.Code != c.code || len(got.Error.Moves) != 1 || got.Error.Moves[0].Downtime != c.want {
				t.Errorf("got %s%s, want a downtime of %v", f.Out, f.Err, c.want)
			}
		})
	}
}

// partlyDrainedBackend has undone the move of web to n2. The group shop has moved, and is down.
func partlyDrainedBackend(alsoChange func(*api.Status)) *stagedBackend {
	backend := healthyBackend()
	backend.Update(func(s *api.Status) {
		s.Groups = []api.GroupStatus{s.Groups[0], s.Groups[0], s.Groups[0]}
		s.Groups[1].Name, s.Nodes[0].Groups = "shop", []string{"web", "shop"}

		// The drain does not concern this group, which an earlier one has moved.
		other := &s.Groups[2]
		other.Name, other.Owner, other.Availability = "other", "n2", cluster.Down
		other.Move = &api.Move{From: "n1", To: "n2", Time: s.At.Add(-time.Hour), Reason: cluster.Reason{Rule: cluster.RuleDrain}}
	})
	return &stagedBackend{Backend: backend, stages: []func(*api.Status){func(s *api.Status) {
		shop := &s.Groups[1]
		shop.Epoch, shop.Owner, shop.Availability = shop.Epoch+1, "n2", cluster.Down
		shop.Move = &api.Move{From: "n1", To: "n2", Time: s.At, Reason: cluster.Reason{Rule: cluster.RuleDrain}}
		alsoChange(s)
	}}}
}

func TestPartlyUndoneDrainNamesItsGroups(t *testing.T) {
	undone := func(s *api.Status) {
		apitest.AddIncident(s, incident.New(catalog.MoveRolledBack, incident.Subject{Group: "web", Node: "n2"}, "from", "n1"))
	}
	stopped := func(patch *cluster.Patch) func(*api.Status) {
		return func(s *api.Status) {
			s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Since: s.At.Add(-time.Minute), Patch: patch,
				Turns:   []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingFailed}},
				Stopped: cluster.Rollback{From: "n1", FailedOn: "n2", StoppedRun: true}.Describe("web")}}
		}
	}
	for command, change := range map[string]func(*api.Status){
		"node drain n1 --wait --timeout 5s": undone,
		"rolling run --timeout 5s -- true":  stopped(nil),
		"node patch -- hostname":            stopped(&cluster.Patch{}),
	} {
		for output, want := range map[string]string{
			"json":  `"served":false,"moved_groups":["shop"],"unmoved_groups":["web"]`,
			"table": "Moved away from n1: shop. Still on n1: web. Users are NOT",
		} {
			runWithFakeClock(t, command+" as "+output, func(t *testing.T) {
				f := newPipeFixture(t, partlyDrainedBackend(change))
				f.hactl(t.Context(), strings.Fields("-o "+output+" "+command)...)
				if got := strings.Join(strings.Fields(f.Err.String()), " "); !strings.Contains(got, want) {
					t.Errorf("got %s", got)
				}
			})
		}
	}
}

func TestUndoneDrainWaitsForEveryGroup(t *testing.T) {
	undone := func(s *api.Status) {
		shop := &s.Groups[1]
		shop.Epoch, shop.Owner, shop.State, shop.Availability = shop.Epoch+1, "n2", "starting", cluster.Down
		apitest.AddIncident(s, incident.New(catalog.MoveRolledBack, incident.Subject{Group: "web", Node: "n2"}, "from", "n1"))
	}
	for name, c := range map[string]struct {
		change func(shop *api.GroupStatus, web api.GroupStatus)
		want   string
	}{
		"stays down": {func(*api.GroupStatus, api.GroupStatus) {}, `"served":false`},
		"starts":     {func(g *api.GroupStatus, web api.GroupStatus) { g.State, g.Availability = web.State, web.Availability }, `"served":true`},
		"is offline": {func(g *api.GroupStatus, _ api.GroupStatus) { g.Offline = true }, `"served":true`},
	} {
		runWithFakeClock(t, "the other group "+name, func(t *testing.T) {
			backend := healthyBackend()
			backend.Update(func(s *api.Status) {
				s.Groups = []api.GroupStatus{s.Groups[0], s.Groups[0]}
				s.Groups[1].Name, s.Nodes[0].Groups = "shop", []string{"web", "shop"}
			})
			later := func(s *api.Status) { c.change(&s.Groups[1], s.Groups[0]) }
			f := newPipeFixture(t, &stagedBackend{Backend: backend, stages: []func(*api.Status){undone, nil, nil, later}})
			f.hactl(testContext(t), strings.Fields("node drain n1 --wait --timeout 5s -o json")...)
			if out := f.Err.String(); !strings.Contains(out, c.want) {
				t.Errorf("got %s", out)
			}
		})
	}
}

func TestRefusedMoveListsNoMoves(t *testing.T) {
	backend := healthyBackend()
	backend.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
		return api.Reply{}, api.Errorf(api.CodeRefused, "", "the standby has older files")
	}
	f := newFixture(t, backend)
	f.hactl(testContext(t), "switchover", "--wait", "-o", "json")
	if out := f.Err.String(); !strings.Contains(out, `"code":"refused"`) || strings.Contains(out, "moves") || strings.Contains(out, "served") {
		t.Errorf("got %s", out)
	}
}
