package main

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"hacluster/internal/base/cliutil/clitest"
	"hacluster/internal/core/catalog"
	"hacluster/test/report"
)

// The tests in this file generate parts of the manual. Run them with -rewrite to update it.

func TestManualListsCommands(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the manual shows the default paths of Linux")
	}
	const page = "../../docs/reference/hactl.md"
	app := newEnv(&buffer{}, &buffer{}).newApp()
	report.CheckSection(t, page, "options", clitest.OptionTable(app.VisibleFlags())+"\n", *rewrite)
	report.CheckSection(t, page, "commands", clitest.CommandReference(app), *rewrite)
}

func TestManualListsExitCodes(t *testing.T) {
	table := "\n| Code | Meaning |\n|---|---|\n"
	for _, row := range regexp.MustCompile(`(?m)^  (\d+) +(.*)`).FindAllStringSubmatch(appDescription, -1) {
		table += fmt.Sprintf("| %s | %s. |\n", row[1], row[2])
	}
	report.CheckSection(t, "../../docs/reference/exit-codes.md", "hactl", table+"\n", *rewrite)
}

func TestManualListsIncidentCodes(t *testing.T) {
	var b strings.Builder
	b.WriteString("\n| Code | Severity | Summary |\n|---|---|---|\n")
	for _, k := range catalog.Kinds() {
		fmt.Fprintf(&b, "| [%s](#%[1]s) | %s | %s |\n", k.Code, k.Severity, report.Escape(newCodeEntry(k).Summary))
	}
	for _, k := range catalog.Kinds() {
		entry := newCodeEntry(k)
		fmt.Fprintf(&b, "\n## %s\n", entry.Code)
		for _, paragraph := range []string{
			report.Escape(entry.Description),
			"**Cause:** " + report.Escape(entry.Cause),
			"**What to do:** " + report.Escape(entry.Remedy),
			"**Notification:** " + report.Escape(entry.Notification),
			fmt.Sprintf("Severity: %s. Category: %s. Windows event ID: %d.", entry.Severity, entry.Category, entry.EventID),
		} {
			b.WriteString("\n" + report.WrapParagraph(paragraph))
		}
	}
	report.CheckSection(t, "../../docs/troubleshoot/incident-codes.md", "codes", b.String()+"\n", *rewrite)
}
