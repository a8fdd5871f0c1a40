package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/explain"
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

// A storyView is a story together with what is printed of it.
type storyView struct {
	incident.Story
	// Outage is the incident that the line above the story has already stated, if it is the story or one of its effects.
	Outage *incident.Description
	InFull bool   // Print all effects, and what each adds to the cause.
	Detail func() // It prints the evidence for the cause. It may be nil.
	// OmitsChange means that the changed files and the way back have already been printed.
	OmitsChange bool
}

// printStory prints an active incident: the cause, its effects and the remedy.
func (e *env) printStory(v storyView) {
	story := incident.Story{Description: v.Localized(e.formatTime)}
	cause, progress := story.Cause, story.Progress
	switch {
	case v.Outage == nil:
		e.printf("\n")
		e.printStoryHeading(v.Story, "")
	case v.Outage.ID != story.ID:
		cause, progress = story.DescribeAsCause(), v.Outage.Progress
	}

	// The way back comes before the evidence, because it may end the outage.
	if !v.OmitsChange {
		e.printField("Changed", story.Changed)
	}
	e.printField("Cause", cause)
	e.printField("Now", progress)
	remedyLabel := "Remedy"
	if story.WayBack != "" && !v.OmitsChange {
		e.printField(remedyLabel, story.WayBack)
		remedyLabel = "Otherwise"
	}
	if v.Detail != nil {
		v.Detail()
	}

	causes, hints := []string{story.Cause}, []string{story.Hints}
	code := string(story.Code)
	for i, effect := range v.Effects {
		effect = effect.Localized(e.formatTime)
		if !slices.Contains(hints, effect.Hints) {
			hints = append(hints, effect.Hints)
		}
		switch {
		case v.Outage != nil && effect.ID == v.Outage.ID:
			code += ", " + string(effect.Code)
		case v.Outage != nil && effect.Code == catalog.GroupFailedOver && !v.InFull: // It has not ended the outage.
		case v.InFull && !slices.Contains(causes, effect.Cause):
			causes = append(causes, effect.Cause)
			e.printField("Effect", fmt.Sprintf("%s (%s). %s %s", effect.Summary, effect.Code, effect.Cause, effect.Progress))
		case v.InFull || i < maxEffectsShown:
			e.printField("Effect", fmt.Sprintf("%s (%s)", effect.Summary, effect.Code))
		case i == maxEffectsShown:
			e.printField("", "To see "+pluralize(len(v.Effects)-i, "more effect")+", run `hactl status --all`.")
		}
	}
	if v.Outage == nil {
		e.printField("Downtime", formatDowntime(story.Downtime))
	}

	e.printField(remedyLabel, strings.Join(append([]string{story.OwnRemedy()}, hints[1:]...), " "))
	if !story.Start.IsZero() {
		code += ", since " + e.formatMoment(story.Start)
	}
	e.printField("Code", code)
}

// printStoryHeading prints the severity and the summary. A fault is as severe as its worst effect.
func (e *env) printStoryHeading(story incident.Story, suffix string) {
	severity := story.Severity
	for _, effect := range story.Effects {
		if effect.Severity.Rank() > severity.Rank() {
			severity = effect.Severity
		}
	}
	tag := "[" + strings.ToUpper(string(severity)) + "]"
	summary := story.Localized(e.formatTime).Summary + suffix
	e.printf("%s %s\n", e.colorize(severityColor(severity), tag), e.colorize(bold, wrap(summary, len(tag)+1, 2)))
}

// arrangeStories returns the stories to print after the answer about a service. If that answer is an outage, its story
// continues the answer. The other stories are then only listed, unless they are critical or all are requested.
func arrangeStories(incidents []incident.Description, s explain.Service, all bool) (shown []storyView, listed []incident.Story) {
	isOutage := s.State == explain.Down && s.Incident.Code != ""
	isStated := func(in incident.Description) bool {
		return isOutage && in.ID == s.Incident.ID && in.Code == s.Incident.Code
	}
	for _, story := range incident.Stories(incidents) {
		v := storyView{Story: story, InFull: all}
		switch {
		case isStated(story.Description) || slices.ContainsFunc(story.Effects, isStated):
			v.Outage = &s.Incident
			shown = slices.Insert(shown, 0, v)
		case isOutage && !all && story.Severity != catalog.Critical:
			listed = append(listed, story)
		default:
			shown = append(shown, v)
		}
	}

	for i, v := range shown {
		shown[i].OmitsChange = slices.ContainsFunc(shown[:i], func(earlier storyView) bool { return earlier.HasSameChange(v.Description) })
	}
	return shown, listed
}

// printListed prints one line for each of the stories. command shows them in full.
func (e *env) printListed(stories []incident.Story, command string) {
	if len(stories) == 0 {
		return
	}
	e.printf("\nAlso open (for details, run `%s`):\n", command)
	for _, story := range stories[:min(len(stories), maxIncidentsShown)] {
		e.printStoryHeading(story, " ("+string(story.Code)+")")
	}
	if more := len(stories) - maxIncidentsShown; more > 0 {
		e.printf("and %d more\n", more)
	}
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
