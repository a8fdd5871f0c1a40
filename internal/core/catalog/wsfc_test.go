package catalog

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// Administrators copy the event IDs from the WSFC mapping into their alert rules.
func TestWSFCMappingHasCurrentEventIDs(t *testing.T) {
	page, err := os.ReadFile("../../../docs/setup/migrate-wsfc.md")
	if err != nil {
		t.Fatal(err)
	}
	eventIDs := map[string]int{}
	for _, k := range Kinds() {
		eventIDs[string(k.Code)] = int(k.EventID)
	}
	rows := regexp.MustCompile(`(?m)^\| \d{4} \|[^|]+\| (.*) \|`).FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatal("the page has no table of event IDs")
	}
	for _, row := range rows {
		for entry := range strings.SplitSeq(row[1], ", ") {
			id, code, _ := strings.Cut(strings.ReplaceAll(entry, "`", ""), " ")
			if want, known := eventIDs[code]; !known {
				t.Errorf("the page lists the unknown incident code %q", code)
			} else if id != strconv.Itoa(want) {
				t.Errorf("the page lists the event ID %s for %s, want %d", id, code, want)
			}
		}
	}
}
