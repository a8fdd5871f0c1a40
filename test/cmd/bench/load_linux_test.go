package main

import (
	"testing"
	"time"
)

func TestReportOfALoad(t *testing.T) {
	r := sample()
	r.Command = "scripts/bench -load 1h0m0s"
	r.Load = &LoadReport{Lasted: time.Hour + 200*msec, Systems: []LoadResult{
		{System: HadFast, Requests: 72000, Moves: 3, Failed: 3, Gap: 310 * msec, P99: 41 * msec},
		{System: KeepFast, Requests: 71990, Moves: 11, Failed: 250, Gap: 1200 * msec, P99: 300 * msec,
			Double: 700 * time.Microsecond},
		{System: PacemakerFast, Requests: 71000, Trouble: "the prober was paused"},
	}}
	golden(t, "load.md", r.LoadSection())
}

// TestTurns: who serves is another node only when it answers steadily.
func TestTurns(t *testing.T) {
	for answers, want := range map[string]turns{
		"aaaaaa":        {serving: "a"},
		"aabbbbb":       {serving: "b", n: 1},
		"aabbabba":      {serving: "a"},       // late answers of another node
		"aabbabbb":      {serving: "b", n: 1}, // counted anew
		"aabbbaaab":     {serving: "a", n: 2},
		"aabcbcccc":     {serving: "c", n: 1}, // a third one
		"aabbbbbaabbaa": {serving: "b", n: 1},
	} {
		u := turns{}
		for _, node := range "aaa" + answers {
			u.add(string(node))
		}
		if u.serving != want.serving || u.n != want.n {
			t.Errorf("%s: %+v, want %+v", answers, u, want)
		}
	}
}
