package main

import (
	"encoding/json"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// Scripts parse all of stdout and iterate over lists without checking for null.
func TestJSONOutputIsValidWithoutNullLists(t *testing.T) {
	nothing := []string{"true"}
	if runtime.GOOS == "windows" {
		nothing = []string{"cmd", "/c", "exit"}
	}
	for _, args := range []string{
		"node resume n1 --failback immediate --dry-run",
		"rolling run --continue --yes",
		"config diff 7 7",
	} {
		w := healthyBackend()
		w.Update(func(s *api.Status) {
			s.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Command: nothing,
				Turns: []cluster.RollingTurn{{Node: "n1", Step: cluster.RollingFree}}}}
			s.Groups[0].Owner, s.Groups[0].Standbys = "n2", []api.StandbyStatus{{Node: "n1", Ready: true}}
			s.Groups[0].Move = &api.Move{From: "n1", To: "n2", Reason: cluster.Reason{Rule: cluster.RuleDrain}}
		})
		w.OnWrite = func(w *apitest.Backend, _ api.Request) (api.Reply, error) {
			w.Update(func(s *api.Status) { s.Rolling = nil })
			return api.Reply{Message: "m"}, nil
		}
		d := newFixture(t, w)
		code := d.hactl(testContext(t), append(strings.Fields(args), "-o", "json")...)
		values, err := 0, error(nil)
		for in := json.NewDecoder(strings.NewReader(d.Out.String())); err == nil; values++ {
			err = in.Decode(new(any))
		}
		if code != exitOK || !errors.Is(err, io.EOF) || values < 2 || strings.Contains(d.Out.String(), "null") {
			t.Errorf("%s: exit code %d, %v: %s%s", args, code, err, d.Out, d.Err)
		}
	}
}

// Stderr must contain only the JSON error, even after a long wait.
func TestJSONSuppressesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newPipeFixture(t, healthyBackend())
		code := d.hactl(testContext(t), strings.Fields("group move web --to n2 --wait --timeout 1100ms -o json")...)
		if code != exitTimeout || !json.Valid([]byte(d.Err.String())) {
			t.Errorf("exit code %d: %s", code, d.Err)
		}
	})
}
