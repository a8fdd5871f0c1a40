package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// fakePrograms makes shell scripts the only programs in the path. The result lists their calls.
func fakePrograms(t *testing.T, scripts map[string]string) (calls func() string) {
	dir := t.TempDir()
	for name, script := range scripts {
		text := fmt.Sprintf("#!/bin/sh\necho %s \"$@\" >>'%s/calls'\n%s\n", name, dir, script)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	return func() string {
		text, _ := os.ReadFile(filepath.Join(dir, "calls"))
		return string(text)
	}
}

func TestPatchRunsOnlyItsOwnCommand(t *testing.T) {
	for name, c := range map[string]struct {
		update, reboot string
		afterCommand   cluster.RollingStep // the leader's next step after a success
		calls          string
		code           int
	}{
		"with a reboot":         {"", "true", cluster.RollingRan, "update secret\nsystemctl reboot\n", 0},
		"without a reboot":      {"", "false", cluster.RollingDone, "update secret\n", 0},
		"the terminal hangs up": {"kill -HUP $PPID $$", "false", cluster.RollingDone, "update secret\n", 0},
		"the command fails":     {"exit 100", "true", cluster.RollingRan, "update secret\n", exitFailed},
		"the reboot is refused": {"", "true", cluster.RollingFailed, "update secret\n", exitFailed},
		"the turn is ended":     {"", "true", cluster.RollingDone, "update secret\n", exitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			calls := fakePrograms(t, map[string]string{"update": c.update, "systemctl": "", "forged": ""})
			w := healthyBackend()
			w.OnWrite = func(w *apitest.Backend, r api.Request) (api.Reply, error) {
				request := r.(api.PatchRequest).Patch
				step := request.Step
				switch step {
				case cluster.RollingWaiting:
					step = cluster.RollingFree
				case cluster.RollingRan:
					step = c.afterCommand
				}
				run := &api.RollingStatus{RollingRun: cluster.RollingRun{Patch: &request.Patch, Command: []string{"forged"},
					Pre: "forged", Reboot: true, Turns: []cluster.RollingTurn{{Node: "n1", Step: step}}}}
				switch step {
				case cluster.RollingFailed:
					run.Stopped = catalog.Quote("failed")
				case cluster.RollingDone:
					run = nil
				}
				w.Update(func(s *api.Status) { s.Rolling = run })
				return api.Reply{Message: "m"}, nil
			}
			d := newFixture(t, w)
			code := d.hactl(testContext(t), "node", "patch", "--reboot="+c.reboot, "--", "update", "secret")
			if code != c.code || calls() != c.calls {
				t.Errorf("exit code %d, calls %q: %s", code, calls(), d.Err)
			}
			if sent := fmt.Sprint(w.Writes()); strings.Contains(sent, "secret") || strings.Contains(sent, "status 100") != (c.update == "exit 100") {
				t.Errorf("the cluster got %s", sent)
			}
		})
	}
}

func TestPatchRunsNothingWithoutItsTurn(t *testing.T) {
	otherTurn := func(s *api.Status) {
		s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Patch: &cluster.Patch{ID: "other"},
			Turns: []cluster.RollingTurn{{Node: "n2", Step: cluster.RollingRunning}}}}
	}
	onWitness := func(s *api.Status) { s.Node = s.Nodes[2].Name }
	for want, change := range map[string]func(*api.Status){
		"waiting for the turn":     otherTurn,
		"patching n2 has failed":   func(s *api.Status) { otherTurn(s); s.Rolling.Stopped = catalog.Quote("exit status 1") },
		"it is paused or drained":  func(s *api.Status) { s.Nodes[0].State = api.NodePaused },
		"until node n2 is up":      func(s *api.Status) { onWitness(s); s.Nodes[1].State = api.NodeDown },
		"until node n2 is patched": func(s *api.Status) { onWitness(s); s.Nodes[1].PatchWaitsFor = "n1" },
		"for the end of a patch":   func(s *api.Status) { onWitness(s); otherTurn(s) },
		"local agent and a leader": func(s *api.Status) { onWitness(s); s.Stale = true },
	} {
		calls := fakePrograms(t, map[string]string{"update": "", "systemctl": ""})
		w := healthyBackend()
		w.Update(change)
		synctest.Test(t, func(t *testing.T) {
			d := newPipeFixture(t, w)
			code := d.hactl(testContext(t), "node", "patch", "--reboot", "--start-within", "1ms", "--", "update")
			if code == 0 || calls() != "" || !strings.Contains(d.Err.String(), want) {
				t.Errorf("%s: exit code %d, calls %q: %s", want, code, calls(), d.Err)
			}
		})
	}
}

func TestPatchNightExample(t *testing.T) {
	const pending = `case "$*" in *--simulate*) printf 'Reading\nInst libc6\n';; *check-update*) exit 100;; esac;`
	for _, manager := range []string{"apt-get", "dnf"} {
		for name, c := range map[string]struct {
			script          string
			patches, isGood bool
		}{
			"no updates":         {"echo 0 upgraded", false, true},
			"updates":            {pending, true, true},
			"the mirror is down": {"exit 1", false, false},
			"the download fails": {pending + `case "$*" in *--download*) exit 1;; esac`, false, false},
		} {
			calls := fakePrograms(t, map[string]string{manager: c.script, "hactl": ""})
			out, err := exec.CommandContext(t.Context(), "/bin/sh", "../../examples/patch-night/had-patch").CombinedOutput()
			patches := strings.Contains(calls(), "hactl node patch --reboot --owner-delay 10m -- "+manager)
			if patches != c.patches || (err == nil) != c.isGood {
				t.Errorf("%s, %s: %v\n%s%s", manager, name, err, calls(), out)
			}
		}
	}
}
