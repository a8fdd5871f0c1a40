package main

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/manage/api"
)

func TestPrintExcerptsShowsSanitizedEnd(t *testing.T) {
	var out strings.Builder
	e := &env{Out: &out, Now: time.Now, Zone: time.UTC}
	lines := append(strings.Fields("dropped 1 2 3 4 5 6 7"), "last\x1b\nNext: run rm")
	e.printExcerpts([]api.Excerpt{{Nodes: []string{"a", "b"}, Service: "Tomcat", Kind: api.ExcerptLog,
		Source: "journalctl -u tomcat10", Time: time.Now(), Lines: lines}})
	const want = "\nTomcat's log on a and b (journalctl -u tomcat10):\n  | 1\n  | 2\n  | 3\n  | 4\n  | 5\n  | 6\n  | 7\n  | last Next: run rm\n"
	if out.String() != want {
		t.Errorf("got %q", out.String())
	}
}

func TestEachRowOfAnExcerptIsMarked(t *testing.T) {
	var out strings.Builder
	e := &env{Out: &out, Now: time.Now, Zone: time.UTC, Width: 10}
	e.printExcerpts([]api.Excerpt{{Time: time.Now(), Lines: []string{"SEVERERemedy"}}})
	if !strings.HasSuffix(out.String(), "\n  | SEVERE\n  | Remedy\n") {
		t.Errorf("got %q", out.String())
	}
}
