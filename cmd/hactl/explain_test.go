package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"hacluster/internal/catalog"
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

// The manual's list of incident codes is generated from the catalog. Run the test with -rewrite to update it.
func TestManualListsIncidentCodes(t *testing.T) {
	const path = "../../docs/incident-codes.md"
	var b strings.Builder
	b.WriteString("# Incident codes\n" +
		"<!-- Generated from internal/catalog by: go test ./cmd/hactl -run TestManualListsIncidentCodes -rewrite -->\n\n" +
		"Every incident in the status, the events, the notifications and the metrics has one of these codes. " +
		"`hactl explain CODE`\nprints the same text. Names in capitals, such as NODE, are placeholders. " +
		"A real incident often has a more specific\ncause and remedy.\n\n" +
		"| Code | Severity | Summary |\n|---|---|---|\n")
	for _, k := range catalog.Kinds() {
		fmt.Fprintf(&b, "| [%s](#%[1]s) | %s | %s |\n", k.Code, k.Severity, newCodeEntry(k).Summary)
	}
	for _, k := range catalog.Kinds() {
		entry := newCodeEntry(k)
		fmt.Fprintf(&b, "\n## %s\n%s\n\n- **Cause:** %s\n- **Remedy:** %s\n- **Notification:** %s\n"+
			"- **Severity:** %s. **Category:** %s. **Windows event ID:** %d.\n", entry.Code, entry.Description, entry.Cause,
			entry.Remedy, entry.Notification, entry.Severity, entry.Category, entry.EventID)
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if manual, err := os.ReadFile(path); err != nil || string(manual) != b.String() {
		t.Errorf("%s is out of date (%v). Run: go test ./cmd/hactl -run %s -rewrite", path, err, t.Name())
	}
}
