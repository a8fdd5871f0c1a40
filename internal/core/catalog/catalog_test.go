package catalog

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden file")

func TestTemplates(t *testing.T) {
	args := NewArgs("node", "n1", "text", "{node} [[x]]", "at", time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC), "empty", "",
		"nodes", []string{"a", "b", "c"})
	kitchen := func(at time.Time) string { return at.Format(time.Kitchen) }
	for template, want := range map[string]string{
		"node {node} is down":       "node n1 is down",
		"{group} is missing":        "GROUP is missing",
		"down[[ on {node}]]":        "down on n1",
		"down[[ on {empty}]] again": "down again",
		"output: {text}":            "output: {node} [[x]]",
		"{node:and}; {nodes:and}":   "n1; a, b and c",
		"until {at:time}":           "until 12:00PM",
	} {
		if got := expand(template, args, kitchen); got != want {
			t.Errorf("%q: got %q, want %q", template, got, want)
		}
	}
}

func TestKindsAreComplete(t *testing.T) {
	validCode := regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`)
	eventIDs := map[uint32]Code{}
	for _, k := range Kinds() {
		if other, taken := eventIDs[k.EventID]; taken || k.EventID == 0 {
			t.Errorf("%s has the event ID %d, like %q", k.Code, k.EventID, other)
		}
		eventIDs[k.EventID] = k.Code
		if !validCode.MatchString(string(k.Code)) || k.Severity.Rank() < 0 || k.Category == "" {
			t.Errorf("%s has an invalid code, severity or category", k.Code)
		}
		w := k.Describe(nil, Message{}, nil)
		for _, text := range []string{k.Description, w.Summary, w.Resolved, w.Cause, w.Remedy} {
			if text == "" || strings.ContainsAny(text, "{}") {
				t.Errorf("%s has a missing or malformed text: %q", k.Code, text)
			}
		}
	}
}

// The golden file is the only place that pins the wording, the codes and the event IDs. Run the test with -rewrite to
// update it.
func TestWording(t *testing.T) {
	var got strings.Builder
	for _, k := range Kinds() {
		fmt.Fprintf(&got, "%s (%s, %s, event ID %d)\n  summary:  %s\n  resolved: %s\n  cause:    %s\n  remedy:   %s\n\n",
			k.Code, k.Severity, k.Category, k.EventID, k.Summary, k.Resolved, k.Cause, strings.TrimSpace(k.Remedy+" "+k.Hints))
	}
	for _, p := range Phrases() {
		fmt.Fprintf(&got, "%s: %s\n", p.Code, p.Text)
		if p.Remedy != "" {
			fmt.Fprintf(&got, "  remedy: %s\n", p.Remedy)
		}
	}
	const golden = "testdata/catalog.golden"
	if *rewrite {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil || strings.ReplaceAll(string(want), "\r\n", "\n") != got.String() {
		t.Errorf("%s is out of date (%v). Run `go test ./internal/core/catalog -rewrite` and review the difference.", golden, err)
	}
}
