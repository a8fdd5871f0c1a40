package main

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// The agent may be on the node that is being worked on, and may never return.
func TestRollingReportsUnreachableAgent(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"reboot"},
			Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingRan}}}}
	})
	d := newFixture(t, w)
	e := d.env()
	e.ElectionTimeout = 20 * time.Millisecond
	ctx, stop := context.WithCancel(testContext(t))
	done := make(chan int, 1)
	go func() { done <- e.run(ctx, []string{"rolling", "run", "--continue", "--yes"}) }()
	look := func(what string) {
		t.Helper()
		for !strings.Contains(d.Err.String(), what) {
			select {
			case <-ctx.Done():
				t.Fatalf("never said %q: %s", what, d.Err)
			case <-time.After(time.Millisecond):
			}
		}
	}
	look("node 1 of 1: the command for n1 has finished")
	w.SetReadError(errAway)
	look("the leader is away\n  what to do: if the agent does not come back, press Ctrl-C and run `hactl rolling run " +
		"--continue` on another node")
	w.SetReadError(nil)
	look("the agent is reachable again")
	stop()
	if code := <-done; code != exitFailed || strings.Count(d.Err.String(), "what to do: if") != 1 {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}

// If another user aborts the run, the remaining nodes must not count as done.
func TestRollingReportsUnfinishedNodes(t *testing.T) {
	for name, c := range map[string]struct {
		left cluster.RollingStep
		code int
		want string
	}{
		"another node waits": {cluster.RollingWaiting, exitFailed,
			"aborted before it completed n2"},
		"the last one is on its way back": {cluster.RollingResuming, 0, "completed on all nodes"},
	} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"true"},
				Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingRan}, {Node: "n2", Step: c.left}}}}
		})
		d := newFixture(t, w)
		e, ctx, done := d.env(), testContext(t), make(chan int, 1)
		go func() { done <- e.run(ctx, []string{"rolling", "run", "--continue", "--yes"}) }()
		for !strings.Contains(d.Err.String(), "node 1 of 2") {
			select {
			case <-ctx.Done():
				t.Fatalf("%s: it never began: %s", name, d.Err)
			case <-time.After(time.Millisecond):
			}
		}
		w.Update(func(s *api.Status) { s.Rolling = nil })
		if code := <-done; code != c.code || !strings.Contains(d.Out.String()+d.Err.String(), c.want) {
			t.Errorf("%s: exit code %d: %s%s", name, code, d.Out, d.Err)
		}
	}
}

// With --max-failed, a run continues after a failure. Its final message must still report the failure.
func TestRollingReportsToleratedFailure(t *testing.T) {
	for name, failed := range map[string]cluster.RollingStep{"before the last node": cluster.RollingFailed,
		"on the last node": cluster.RollingReady} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"true"}, Post: "exit 3",
				Turns: []cluster.RollingTurn{{Node: "n1", Step: failed}, {Node: "n2", Step: cluster.RollingDone}}}}
			if failed == cluster.RollingFailed {
				s.Rolling.Post, s.Rolling.Turns[1].Step = "", cluster.RollingReady
			}
		})
		w.OnWrite = func(w *apitest.Backend, _ api.Request) (api.Reply, error) {
			w.Update(func(s *api.Status) { s.Rolling = nil })
			return api.Reply{Message: "m"}, nil
		}
		d := newFixture(t, w)
		code := d.hactl(testContext(t), "rolling", "run", "--continue", "--yes")
		if code != exitFailed || !strings.Contains(d.Err.String(), "but failed on n1") {
			t.Errorf("%s: exit code %d: %s%s", name, code, d.Out, d.Err)
		}
	}
}

// The leader may finish the last steps between two polls, which is not a failure.
func TestRollingMayFinishBetweenPolls(t *testing.T) {
	for name, c := range map[string]struct {
		turns, then []cluster.RollingTurn // Empty if the run is over.
	}{
		"the command": {[]cluster.RollingTurn{{Node: "n1", Step: cluster.RollingFree}}, nil},
		"ready in the moment in which its time has expired": {
			[]cluster.RollingTurn{{Node: "n1", Step: cluster.RollingResuming}, {Node: "n2"}},
			[]cluster.RollingTurn{{Node: "n1", Step: cluster.RollingDone}, {Node: "n2", Step: cluster.RollingFree}}},
	} {
		w := healthyBackend()
		begin := func(turns []cluster.RollingTurn) {
			w.Update(func(s *api.Status) {
				s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Turns: turns,
					Command: []string{os.Args[0], "-test.run=^$"}}}
			})
		}
		begin(c.turns)
		w.OnWrite = func(w *apitest.Backend, r api.Request) (api.Reply, error) {
			switch reportedTurn(r).Step {
			case cluster.RollingFailed:
				begin(c.then)
				return api.Reply{}, api.Errorf(api.CodeRefused, "", "node n1 is done")
			case cluster.RollingRan:
				w.Update(func(s *api.Status) { s.Rolling = nil })
			}
			return api.Reply{Message: "m"}, nil
		}
		d := newFixture(t, w)
		code := d.hactl(testContext(t), "rolling", "run", "--continue", "--yes", "--ready-within", "1ns")
		if code != 0 || !strings.Contains(d.Out.String(), "completed on all nodes") {
			t.Errorf("%s: exit code %d: %s%s", name, code, d.Out, d.Err)
		}
	}
}

func TestRollingNodeListAllowsSpaces(t *testing.T) {
	w := healthyBackend()
	d := newFixture(t, w)
	if code := d.hactl(testContext(t), "rolling", "run", "--dry-run", "--nodes", "n1, n2", "--", "true"); code != 0 ||
		len(w.Writes()[0].(api.StartRollingRequest).Rolling.Turns) != 2 {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}

func TestRollingRejectsEmptyNodeList(t *testing.T) {
	for _, list := range []string{"", " ", ","} {
		w := healthyBackend()
		d := newFixture(t, w)
		if code := d.hactl(testContext(t), "rolling", "run", "--dry-run", "--nodes", list, "--", "true"); code != exitUsage ||
			len(w.Writes()) > 0 {
			t.Errorf("%q: exit code %d: %s%s", list, code, d.Out, d.Err)
		}
	}
}

// A broken update must not reach the next node.
func TestRollingStopsWhenNodeIsNotReady(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{WaitingFor: "tomcat answers 404", RollingRun: cluster.RollingRun{Command: []string{"true"},
			Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingResuming}, {Node: "n2"}}}}
	})
	w.OnWrite = func(w *apitest.Backend, r api.Request) (api.Reply, error) {
		if turn := reportedTurn(r); turn.Step != cluster.RollingFailed || !strings.Contains(turn.Why, "answers 404") {
			t.Errorf("told %+v", turn)
		}
		w.Update(func(s *api.Status) { s.Rolling.Stopped = catalog.Quote("n1 is not ready") })
		return api.Reply{Message: "m"}, nil
	}
	synctest.Test(t, func(t *testing.T) {
		d := newPipeFixture(t, w)
		code := d.env().run(testContext(t), []string{"rolling", "run", "--continue", "--yes", "--ready-within", "100ms"})
		if code != exitFailed || !strings.Contains(d.Err.String(), "the rolling run has stopped") {
			t.Errorf("exit code %d: %s", code, d.Err)
		}
	})
}

// A nightly job must exit even if a machine never reboots or never returns.
func TestRollingRebootTimesOut(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"true"}, Reboot: true,
			Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingRan}, {Node: "n2"}}}}
	})
	synctest.Test(t, func(t *testing.T) {
		d := newPipeFixture(t, w)
		code := d.env().run(testContext(t), []string{"rolling", "run", "--continue", "--yes", "--ready-within", "100ms"})
		if code != exitFailed || !strings.Contains(d.Err.String(), "n1 has not rebooted") {
			t.Errorf("exit code %d: %s", code, d.Err)
		}
	})
}

func TestRollingInterruptSuggestsContinue(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs a shell with sleep")
	}
	began := filepath.Join(t.TempDir(), "began")
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"true"}, Post: "touch " + began +
			"; exec sleep 60", Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingReady}}}}
	})
	d := newFixture(t, w)
	ctx, stop := context.WithCancel(testContext(t))
	go func() {
		for {
			if _, err := os.Stat(began); err == nil || ctx.Err() != nil {
				stop()
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	code := d.env().run(ctx, []string{"rolling", "run", "--continue", "--yes"})
	if code != exitFailed || !strings.Contains(d.Err.String(), "`hactl rolling run --continue` to continue") {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}

// An operator may start a run but must not gain root privileges through it.
func TestRollingRejectsOtherUsersCommands(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("for Linux only: the command of this test")
	}
	for name, c := range map[string]struct {
		by   string
		args []string
		runs bool
		want string
	}{
		"a run that has taken the place of one's own": {"anna", []string{"--", "true"}, false, "a different run"},
		"one that an operator has begun":              {"anna", []string{"--continue"}, false, "started by anna: touch"},
		"the same, knowingly":                         {"anna", []string{"--continue", "--yes"}, true, ""},
		"one of a user with a misleading name":        {"root on leave", []string{"--continue"}, false, "started by root on leave"},
		"one of root":                                 {"root on n2", []string{"--continue"}, true, ""},
		"a dry run": {"root on n2", []string{"--continue", "--dry-run"}, false,
			"cannot be combined with --dry-run"},
	} {
		t.Run(name, func(t *testing.T) {
			w, file := healthyBackend(), filepath.Join(t.TempDir(), "file")
			begin := func(s *api.Status) {
				s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"touch", file},
					StartedBy: c.by, StartedByRoot: c.by == "root on n2",
					Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingFree}}}}
			}
			w.Update(begin)
			w.OnWrite = func(w *apitest.Backend, r api.Request) (api.Reply, error) {
				if reportedTurn(r).Step == cluster.RollingRan {
					w.Update(func(s *api.Status) { s.Rolling = nil })
				}
				return api.Reply{Message: "m"}, nil
			}
			d := newFixture(t, w)
			d.env().run(testContext(t), append([]string{"rolling", "run"}, c.args...))
			if _, err := os.Stat(file); (err == nil) != c.runs || !strings.Contains(d.Out.String()+d.Err.String(), c.want) {
				t.Errorf("%v: %s%s", err, d.Out, d.Err)
			}
		})
	}
}

// The node may be resumed and take over a group while --continue is prompting.
func TestRollingSkipsCommandAfterTurnPassed(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("for Linux only: the command of this test")
	}
	w, file := healthyBackend(), filepath.Join(t.TempDir(), "file")
	w.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"touch", file},
			Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingRunning}}}}
	})
	asked := 0
	w.OnWrite = func(w *apitest.Backend, _ api.Request) (api.Reply, error) {
		if asked++; asked < 3 {
			return api.Reply{}, api.Errorf(api.CodeNotReady, "", "the command waits")
		}
		w.Update(func(s *api.Status) { s.Rolling = nil })
		return api.Reply{}, api.Errorf(api.CodeRefused, "", "it is not the turn of this node")
	}
	d := newFixture(t, w)
	d.hactl(testContext(t), "rolling", "run", "--continue", "--yes")
	if _, err := os.Stat(file); err == nil || asked != 3 || strings.Count(d.Err.String(), "the command waits") != 1 {
		t.Errorf("it was run: %t, after %d questions: %s", err == nil, asked, d.Err)
	}
}

// A playbook continues after the reboot. If it fails then, it must not run for the next node.
func TestRollingStopsOnFailureAfterReboot(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("for Linux only: the command of this test")
	}
	for code, fails := range map[string]bool{"2": true, "255": false} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"sh", "-c", "exit " + code},
				Reboot: true, Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingFree}}}}
		})
		w.OnWrite = func(w *apitest.Backend, _ api.Request) (api.Reply, error) {
			w.Update(func(s *api.Status) { s.Rolling = nil }) // The last node has rebooted.
			return api.Reply{}, nil
		}
		d := newFixture(t, w)
		d.hactl(testContext(t), "rolling", "run", "--continue", "--yes")
		if strings.Contains(d.Err.String(), "after n1 had rebooted") != fails {
			t.Errorf("exit code %s: %s", code, d.Err)
		}
	}
}

// A node that was drained because of faulty hardware must not be resumed by a nightly run.
func TestRollingDoesNotResumeDrainedNode(t *testing.T) {
	for name, change := range map[string]func(*api.Status){
		"drained":    func(s *api.Status) { s.Nodes[1].State = "paused" },
		"or drained": func(s *api.Status) { s.Nodes[1].State, s.Nodes[1].Flags = "down", []string{"drained"} },
		"maintenance": func(s *api.Status) {
			s.Maintenance = cluster.Maintenances{{}, {Scope: cluster.Scope{Node: "n2"}}}
		},
	} {
		w := healthyBackend()
		w.Update(change)
		d := newFixture(t, w)
		if code := d.hactl(testContext(t), "rolling", "run", "--dry-run", "--", "true"); code != exitFailed ||
			!strings.Contains(d.Err.String(), name) {
			t.Errorf("%s: %d: %s", name, code, d.Err)
		}
		if code := d.hactl(testContext(t), "rolling", "run", "--dry-run", "--nodes", "n2", "--", "true"); code != exitOK {
			t.Errorf("%s, by its name: %d: %s", name, code, d.Err)
		}
	}
}

// hactl can outlive its SSH connection, so --continue elsewhere must not start the command a second time.
func TestRollingDoesNotRunCommandTwice(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("for Linux only: the command of this test")
	}
	for name, c := range map[string]struct {
		args []string
		step cluster.RollingStep // The step of n1, the first node.
		runs int
		want string
	}{
		"without a question": {[]string{"--continue"}, cluster.RollingRunning, 0,
			"its result is unknown"},
		"knowingly":                     {[]string{"--continue", "--yes"}, cluster.RollingRunning, 2, ""},
		"after another has taken it up": {[]string{"--continue", "--yes"}, cluster.RollingFree, 1, "another hactl"},
	} {
		t.Run(name, func(t *testing.T) {
			w, file := healthyBackend(), filepath.Join(t.TempDir(), "file")
			w.Update(func(s *api.Status) {
				s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: []string{"sh", "-c",
					"echo {node} >> " + file},
					StartedByRoot: true, Turns: []cluster.RollingTurn{{Node: "n1", Step: c.step}, {Node: "n2"}}}}
			})
			w.OnWrite = func(w *apitest.Backend, r api.Request) (api.Reply, error) {
				if reportedTurn(r).Step == cluster.RollingRan {
					w.Update(func(s *api.Status) {
						next := cluster.RollingRunning // The other hactl has started it.
						if c.step == cluster.RollingRunning {
							next = cluster.RollingFree
						}
						s.Rolling.Turns = []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingDone}, {Node: "n2", Step: next}}
						if reportedTurn(r).Node == "n2" {
							s.Rolling = nil
						}
					})
				}
				return api.Reply{Message: "m"}, nil
			}
			d := newFixture(t, w)
			d.env().run(testContext(t), append([]string{"rolling", "run"}, c.args...))
			ran, _ := os.ReadFile(file)
			if strings.Count(string(ran), "\n") != c.runs || !strings.Contains(d.Out.String()+d.Err.String(), c.want) {
				t.Errorf("ran for %q: %s%s", ran, d.Out, d.Err)
			}
		})
	}
}

// Child processes would otherwise keep changing the node unsupervised.
func TestRollingTimeoutTerminatesChildren(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("for Linux only: the shell of this test")
	}
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{
			Command: []string{"sh", "-c", "sleep 600 & echo child $!; wait"},
			Turns:   []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingFree}}}}
	})
	d := newFixture(t, w)
	// On a slow machine, the timeout can expire before the child has started.
	for timeout := 500 * time.Millisecond; timeout < time.Minute; timeout *= 2 {
		code := d.hactl(testContext(t), "--timeout", timeout.String(), "rolling", "run", "--continue", "--yes")
		if code != exitTimeout {
			t.Fatalf("exit code %d: %s", code, d.Err)
		}
		if strings.Contains(d.Err.String(), "child ") {
			break
		}
	}
	_, text, _ := strings.Cut(d.Err.String(), "child ")
	pid, err := strconv.Atoi(strings.Fields(text)[0])
	if err != nil {
		t.Fatalf("no child in %q", d.Err)
	}
	if p, err := proc.Identify(pid); err == nil {
		if runs, err := p.Alive(); runs || err != nil {
			t.Errorf("process %d runs on (%v)", pid, err)
		}
	}
}

// reportedTurn returns the turn that req reports, or the zero Turn for other kinds of requests.
func reportedTurn(req api.Request) cluster.RollingTurn {
	if req, ok := req.(api.RollingTurnRequest); ok {
		return req.Rolling.Turns[0]
	}
	return cluster.RollingTurn{}
}
