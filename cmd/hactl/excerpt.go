package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"hacluster/internal/base/text"
	"hacluster/internal/manage/api"
)

// excerptTimeout allows the agent to give up on a node that is down.
const excerptTimeout = 3 * time.Second

// fetchExcerpts returns what the services of a group have said about its current or last failure. It returns nothing to a
// viewer and on a witness, because the rest of an explanation is still useful.
func (e *env) fetchExcerpts(ctx context.Context, group string) []api.Excerpt {
	excerpts, _ := callAgent(ctx, e, excerptTimeout, func(c *api.Client, ctx context.Context) ([]api.Excerpt, error) {
		return c.Excerpts(ctx, group)
	})
	return excerpts
}

// fetchRecentErrors is like fetchExcerpts for a group that passes its probes. The owner reads its logs first.
func (e *env) fetchRecentErrors(ctx context.Context, group string) []api.Excerpt {
	excerpts, _ := callAgent(ctx, e, 2*excerptTimeout, func(c *api.Client, ctx context.Context) ([]api.Excerpt, error) {
		return c.RecentErrors(ctx, group)
	})
	return excerpts
}

var excerptNames = map[api.ExcerptKind]string{api.ExcerptPage: "error page", api.ExcerptErrors: "latest errors"}

// printExcerpts prints a blank line, a heading and the last lines of each excerpt. Each row on a terminal begins
// with a mark, so that a service cannot imitate the advice of hactl.
func (e *env) printExcerpts(excerpts []api.Excerpt) {
	const mark = "  | "
	for _, x := range excerpts {
		heading := x.Service + "'s " + cmp.Or(excerptNames[x.Kind], "log") + " on " + strings.Join(x.Nodes, " and ")
		if e.Now().Sub(x.Time) > time.Minute {
			heading += " at " + e.formatTime(x.Time)
		}

		e.printf("\n%s (%s):\n", e.colorize(bold, text.OneLine(heading)), text.OneLine(x.Source))
		for _, line := range x.Lines[max(0, len(x.Lines)-api.ShortExcerptLines):] {
			line = text.OneLine(line)
			for !e.Piped && e.Width > len(mark) && utf8.RuneCountInString(line) > e.Width-len(mark) {
				row := string([]rune(line)[:e.Width-len(mark)])
				e.printf("%s%s\n", mark, row)
				line = line[len(row):]
			}
			e.printf("%s%s\n", mark, line)
		}
	}
}

// dropOtherLogs leaves out the logs of other nodes if there is one from the node that the cause names.
func dropOtherLogs(excerpts []api.Excerpt, node string) []api.Excerpt {
	isOther := func(x api.Excerpt) bool { return x.Kind == api.ExcerptLog && !slices.Contains(x.Nodes, node) }
	if !slices.ContainsFunc(excerpts, func(x api.Excerpt) bool { return x.Kind == api.ExcerptLog && !isOther(x) }) {
		return excerpts
	}
	return slices.DeleteFunc(excerpts, isOther)
}
