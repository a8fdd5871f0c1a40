package main

import (
	"testing"
	"time"
)

func TestLoadSection(t *testing.T) {
	r := sampleReport()
	r.Command = "scripts/bench -load 1h0m0s"
	r.Load = &LoadReport{Elapsed: time.Hour + 200*msec, Systems: []LoadResult{
		{System: HadFast, Requests: 72000, Moves: 3, Failed: 3, Gap: 310 * msec, P99: 41 * msec},
		{System: KeepalivedFast, Requests: 71990, Moves: 11, Failed: 250, Gap: 1200 * msec, P99: 300 * msec,
			SplitBrain: 700 * time.Microsecond},
		{System: PacemakerFast, Requests: 71000, Error: "the prober was paused"},
	}}
	checkGolden(t, "load.md", r.LoadSection())
}

func TestMoveCounterIgnoresIsolatedResponses(t *testing.T) {
	for answers, want := range map[string]moveCounter{
		"aaaaaa":        {current: "a"},
		"aabbbbb":       {current: "b", count: 1},
		"aabbabba":      {current: "a"},           // late responses from another node
		"aabbabbb":      {current: "b", count: 1}, // the streak starts again
		"aabbbaaab":     {current: "a", count: 2},
		"aabcbcccc":     {current: "c", count: 1}, // a third node
		"aabbbbbaabbaa": {current: "b", count: 1},
	} {
		u := moveCounter{}
		for _, node := range "aaa" + answers {
			u.add(string(node))
		}
		if u.current != want.current || u.count != want.count {
			t.Errorf("%s: %+v, want %+v", answers, u, want)
		}
	}
}
