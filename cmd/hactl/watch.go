package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"hacluster/internal/base/clock"
)

// watch prints the status repeatedly until Ctrl-C or --timeout. It redraws in place on a terminal, and prints
// one object per line with -o json. It reports errors and keeps trying.
func (cmd *statusCmd) watch(ctx context.Context) error {
	watchCtx, cancel := cmd.env.withOptionalTimeout(ctx)
	defer cancel()
	for first := true; ; first = false {
		var b bytes.Buffer
		page := *cmd.env
		page.Out = &b
		if columns, lines := terminalSize(cmd.env.Out); lines > 0 { // The terminal may have been resized.
			if page.Height > 0 {
				page.Height = lines
			}
			if !page.Wide {
				page.Width = max(columns, textWidth)
			}
		}
		st, err := cmd.env.fetchStatus(watchCtx)
		switch {
		case watchCtx.Err() != nil:
			return watchResult(ctx)
		case err != nil && cmd.env.JSON:
			_, shown := classifyError(err)
			cmd.env.progressf("hactl: %s; trying again", sanitize(shown.Message))
		case cmd.env.JSON:
			if err := json.NewEncoder(cmd.env.Out).Encode(st); err != nil {
				return fmt.Errorf("writing the output: %w", err)
			}
		case err != nil:
			_, shown := classifyError(err)
			page.printColoredItem(red, cmd.env.formatTime(cmd.env.Now()), shown.Message+"; trying again")
		default:
			(&statusCmd{env: &page, All: cmd.All}).printStatus(st)
		}
		if b.Len() > 0 {
			cmd.env.printf("%s", page.renderFrame(b.String(), first))
		}
		if !clock.Sleep(watchCtx, cmd.env.RedrawInterval) {
			return watchResult(ctx)
		}
	}
}

// renderFrame formats one update. On a terminal, it overwrites the previous one (ECMA-48 CUP, EL and ED) and
// is truncated to the window height.
func (e *env) renderFrame(text string, first bool) string {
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
