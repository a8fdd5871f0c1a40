package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"hacluster/internal/clock"
)

// watch prints the status repeatedly until Ctrl-C or --timeout. It redraws in place on a terminal, and prints
// one object per line with -o json. It reports errors and keeps trying.
func (v *statusVerb) watch(ctx context.Context) error {
	bound, cancel := v.endless(ctx)
	defer cancel()
	for first := true; ; first = false {
		var b bytes.Buffer
		page := *v.env
		page.Out = &b
		if columns, lines := terminal(v.Out); lines > 0 { // The terminal may have been resized.
			page.Width, page.Height = max(columns, width), lines
		}
		st, err := v.status(bound)
		switch {
		case bound.Err() != nil:
			return ended(ctx)
		case err != nil && v.JSON:
			_, shown := exitOf(err)
			v.progress("hactl: %s; trying again", clean(shown.Message))
		case v.JSON:
			if err := json.NewEncoder(v.Out).Encode(st); err != nil {
				return fmt.Errorf("writing the output: %w", err)
			}
		case err != nil:
			_, shown := exitOf(err)
			page.itemColor(red, v.clock(v.Now()), shown.Message+"; trying again")
		default:
			(&statusVerb{env: &page, All: v.All}).screen(st)
		}
		if b.Len() > 0 {
			v.printf("%s", page.frame(b.String(), first))
		}
		if !clock.Sleep(bound, v.Redraw) {
			return ended(ctx)
		}
	}
}

// renderFrame formats one update. On a terminal, it overwrites the previous one (ECMA-48 CUP, EL and ED) and
// is truncated to the window height.
func (e *env) frame(text string, first bool) string {
	if e.Height == 0 {
		if first {
			return text
		}
		return "\n" + text
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if room := e.Height - 1; len(lines) > room && room > 1 {
		more := len(lines) - room + 1
		lines = append(lines[:room-1], fmt.Sprintf("(%d more lines: enlarge the window, or run hactl status)", more))
	}
	var b strings.Builder
	b.WriteString("\x1b[H")
	if first {
		b.WriteString("\x1b[2J")
	}
	for _, l := range lines {
		b.WriteString(l + "\x1b[K\n")
	}
	return b.String() + "\x1b[J"
}
