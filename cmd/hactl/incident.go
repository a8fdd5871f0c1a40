package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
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

// maxEffectsShown limits the effects of one fault, unless all are requested. A lost node has two for each of its groups.
const maxEffectsShown = 6

// printStory prints an active incident with its effects beneath it. In full, it prints all effects and what each adds to
// the cause.
func (e *env) printStory(story incident.Story, inFull bool) {
	in := story.Localized(e.formatTime)
	for _, effect := range story.Effects { // A fault is as severe as its worst effect.
		if effect.Severity.Rank() > in.Severity.Rank() {
			in.Severity = effect.Severity
		}
	}
	tag := "[" + strings.ToUpper(string(in.Severity)) + "]"
	e.printf("\n%s %s\n", e.colorize(severityColor(in.Severity), tag), e.colorize(bold, wrap(in.Summary, len(tag)+1, 2)))
	e.printField("Since", e.formatMoment(in.Start))
	e.printField("Downtime", formatDowntime(in.Downtime))
	e.printField("Cause", in.Cause)
	e.printField("Now", in.Progress)

	causes, hints := []string{in.Cause}, []string{in.Hints}
	for i, effect := range story.Effects {
		if i == maxEffectsShown && !inFull {
			e.printField("", "To see "+pluralize(len(story.Effects)-i, "more effect")+", run `hactl status --all`.")
			break
		}
		effect = effect.Localized(e.formatTime)
		e.printField("Effect", fmt.Sprintf("%s (%s, %s, %s)", effect.Summary, effect.Severity, effect.Code, e.formatTime(effect.Start)))
		if inFull && !slices.Contains(causes, effect.Cause) {
			causes = append(causes, effect.Cause)
			e.printField("", effect.Cause)
		}
		e.printField("", effect.Progress)
		if !slices.Contains(hints, effect.Hints) {
			hints = append(hints, effect.Hints)
		}
	}

	e.printField("Remedy", in.Remedy)
	for _, hint := range hints[1:] {
		e.printField("", hint)
	}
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
