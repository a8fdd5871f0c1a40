package main

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
)

func explainCommand(e *env) *cli.Command {
	return &cli.Command{Name: "explain", Usage: "Describe an incident code, or list all codes", ArgsUsage: "[CODE]",
		Description: "Every incident in the status, the events and the notifications has a code. This command does not " +
			"need a running cluster.",
		UsageText: "hactl explain\nhactl explain group-down",
		Action:    withOptionalArg("code", func(_ *cli.Context, code string) error { return e.explainCode(code) })}
}

// codeEntry is the general description of a kind of incident. Names in capitals, such as NODE, are placeholders.
type codeEntry struct {
	Code         catalog.Code     `json:"code"`
	Severity     catalog.Severity `json:"severity"`
	Category     catalog.Category `json:"category"`
	EventID      uint32           `json:"event_id"` // The ID in the Windows event log.
	Summary      string           `json:"summary"`
	Description  string           `json:"description"`
	Cause        string           `json:"cause"`
	Remedy       string           `json:"remedy"`
	Notification string           `json:"notification"` // When a notification is sent.
}

func newCodeEntry(k catalog.Kind) codeEntry {
	wording := k.Describe(nil, catalog.Message{}, nil)
	return codeEntry{Code: k.Code, Severity: k.Severity, Category: k.Category, EventID: k.EventID, Summary: wording.Summary,
		Description: k.Description, Cause: wording.Cause, Remedy: wording.Remedy, Notification: k.DescribeNotification()}
}

// explainCode prints the catalog entry for a code, or lists all entries if the code is empty.
func (e *env) explainCode(code string) error {
	var entries []codeEntry
	var codes []string
	for _, k := range catalog.Kinds() {
		entries = append(entries, newCodeEntry(k))
		codes = append(codes, string(k.Code))
	}
	if code == "" {
		return e.listCodes(entries)
	}
	kind, known := catalog.Lookup(catalog.Code(strings.ToLower(code)))
	if !known {
		hint := "run `hactl explain` to list all codes"
		if closest := text.ClosestMatch(code, codes); closest != "" {
			hint = fmt.Sprintf("did you mean %q? To list all codes, run `hactl explain`", closest)
		}
		return usagef(hint, "unknown incident code %q", code)
	}
	entry := newCodeEntry(kind)
	if e.JSON {
		return e.printJSON(entry)
	}
	e.printf("%s: %s\n\n", e.colorize(bold, string(entry.Code)), wrap(entry.Summary, len(entry.Code)+2, 2))
	e.printParagraph(entry.Description)
	e.printf("\n")
	e.printField("Cause", entry.Cause)
	e.printField("Remedy", entry.Remedy)
	e.printField("Severity", string(entry.Severity))
	e.printField("Category", string(entry.Category))
	e.printField("Alert", entry.Notification)
	e.printField("Event ID", fmt.Sprintf("%d (Windows event log)", entry.EventID))
	return nil
}

func (e *env) listCodes(entries []codeEntry) error {
	if e.JSON {
		return e.printJSON(entries)
	}
	t := table{head: []string{"CODE", "SEVERITY", "SUMMARY"}}
	for _, entry := range entries {
		t.add(string(entry.Code), string(entry.Severity), entry.Summary)
	}
	e.printTable(t)
	e.printf("\nFor the cause and the remedy, run `hactl explain CODE`.\n")
	return nil
}
