package notify

import (
	"regexp"
	"slices"
	"strings"
)

// The sentences of a message quote the service's pages, logs and file names. A template or a script can pass them to any
// chat service, so they must not contain what those services take for a link or a mention.
var (
	// Slack has <URL|text> and <!channel>, and Teams has [text](URL).
	linkReplacer = strings.NewReplacer("<", "‹", ">", "›", "](", "] (")
	// Mattermost and Discord accept the requests of Slack, and notify everybody for these words.
	mentionPattern = regexp.MustCompile(`(?i)@(all|channel|everyone|here)\b`)
)

// withoutMarkup returns a message whose sentences are plain text for chat services. Names and arguments stay exact.
func (m Message) withoutMarkup() Message {
	sentences := []*string{&m.Title, &m.Text, &m.Clients, &m.Summary, &m.Cause, &m.Remedy, &m.Changed, &m.WayBack, &m.Hints,
		&m.Progress, &m.Resolution}
	m.OtherIncidents = slices.Clone(m.OtherIncidents)
	for i := range m.OtherIncidents {
		sentences = append(sentences, &m.OtherIncidents[i].Summary)
	}
	for _, s := range sentences {
		*s = mentionPattern.ReplaceAllString(linkReplacer.Replace(*s), "@ $1")
	}
	return m
}
