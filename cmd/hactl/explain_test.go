package main

import (
	"encoding/json"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
)

func TestExplainWorksWithoutCluster(t *testing.T) {
	d := &fixture{sock: "/nonexistent/had.sock"}
	if code := d.hactl(testContext(t), "explain", "-o", "json"); code != exitOK {
		t.Fatalf("exit code %d: %s", code, d.Err)
	}
	var entries []codeEntry
	if err := json.Unmarshal([]byte(d.Out.String()), &entries); err != nil || len(entries) != len(catalog.Kinds()) {
		t.Fatalf("got %d entries, want %d: %v", len(entries), len(catalog.Kinds()), err)
	}
	d.hactl(testContext(t), "explain")
	list := d.Out.String()
	for _, entry := range entries {
		if !strings.Contains(list, "\n"+string(entry.Code)+" ") {
			t.Errorf("the list lacks %s", entry.Code)
		}
		code := d.hactl(testContext(t), "explain", string(entry.Code))
		if text := strings.Join(strings.Fields(d.Out.String()), ""); code != exitOK ||
			!strings.Contains(text, strings.Join(strings.Fields(entry.Remedy), "")) {
			t.Errorf("%s: exit code %d: %s%s", entry.Code, code, d.Out, d.Err)
		}
	}
}
