package main

import (
	"context"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/manage/api"
)

// excerptTimeout allows the agent to give up on a node that is down.
const excerptTimeout = 3 * time.Second

// fetchExcerpts returns what the services of a group have said about its current or last failure. It returns nothing to a
// viewer, on a witness, and from an agent of version 2.1, because the rest of an explanation is still useful.
func (e *env) fetchExcerpts(ctx context.Context, group string) []api.Excerpt {
	excerpts, _ := callAgent(ctx, e, excerptTimeout, func(c *api.Client, ctx context.Context) ([]api.Excerpt, error) {
		return c.Excerpts(ctx, group)
	})
	return excerpts
}

// printExcerpts prints a blank line, a heading and the last lines of each excerpt. The lines are marked and not wrapped,
// so that a service cannot imitate the advice of hactl.
func (e *env) printExcerpts(excerpts []api.Excerpt) {
	for _, x := range excerpts {
		what := "log"
		if x.Kind == api.ExcerptPage {
			what = "error page"
		}
		heading := x.Service + "'s " + what + " on " + strings.Join(x.Nodes, " and ")
		if e.Now().Sub(x.Time) > time.Minute {
			heading += " at " + e.formatTime(x.Time)
		}

		e.printf("\n%s (%s):\n", e.colorize(bold, text.OneLine(heading)), text.OneLine(x.Source))
		for _, line := range x.Lines[max(0, len(x.Lines)-api.ShortExcerptLines):] {
			e.printf("  | %s\n", text.OneLine(line))
		}
	}
}
