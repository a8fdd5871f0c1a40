package api

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"hacluster/test/report"
)

// The table of errors in the manual is generated. Run the test with -rewrite to update it.
func TestManualListsErrorCodes(t *testing.T) {
	table := "\n| `code` | HTTP status |\n|---|---|\n"
	for _, code := range slices.Sorted(maps.Keys(codeDefaults)) {
		if code != CodeUnreachable { // Only the client uses this code.
			table += fmt.Sprintf("| `%s` | %d |\n", code, codeDefaults[code].status)
		}
	}
	report.CheckSection(t, "../../../docs/reference/api.md", "errors", table+"\n", *rewrite)
}
