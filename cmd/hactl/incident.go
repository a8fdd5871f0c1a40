package main

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/incident"
	"hacluster/internal/timefmt"
)

// fieldWidth is the column at which the text of a field starts.
const fieldWidth = 12

// printField prints an indented label and its text. It prints nothing if the text is empty.
func (e *env) printField(label, text string) {
	if text != "" {
		e.printf("  %-*s%s\n", fieldWidth-2, label, wrap(text, fieldWidth, fieldWidth))
	}
}

// printParagraph prints text that is wrapped to the width of paragraphs.
func (e *env) printParagraph(text string) { e.printf("%s\n", wrap(text, 0, 0)) }

func severityColor(s catalog.Severity) string {
	switch s {
	case catalog.Critical:
		return red
	case catalog.Warning:
		return yellow
	}
	return ""
}

// printIncident prints an active incident. Its first line matches the subject of the notification.
func (e *env) printIncident(in incident.Description) {
	in = in.Localized(e.formatTime)
	tag := "[" + strings.ToUpper(string(in.Severity)) + "]"
	e.printf("%s %s\n", e.colorize(severityColor(in.Severity), tag), e.colorize(bold, wrap(in.Summary, len(tag)+1, 2)))
	e.printField("Since", e.formatMoment(in.Start))
	e.printField("Downtime", formatDowntime(in.Downtime))
	e.printField("Cause", in.Cause)
	e.printField("Remedy", in.Remedy)
	e.printField("Code", string(in.Code))
}

// formatMoment formats a time together with its age. It returns "" for the zero time.
func (e *env) formatMoment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s (%s)", e.formatTime(t), e.formatAgo(t))
}

// formatDowntime returns "" if there was no downtime.
func formatDowntime(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return timefmt.Duration(d)
}
