package main

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"
	"unicode/utf8"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/timefmt"
)

// progressReminder is the shortest time after which an unchanged step is printed again, if stderr is not a terminal.
const progressReminder = 10 * time.Second

// maxReminderWidth is the length above which a step is printed only once.
const maxReminderWidth = 120

// A progressPrinter shows the current step of a wait and the elapsed time on stderr. Each step gets a line. On a
// terminal, that line is updated in place. Otherwise it is repeated less and less often.
type progressPrinter struct {
	env     *env
	started time.Time
	delay   time.Duration // A wait that ends within this time prints nothing.

	step      string // without its numbers
	stepSince time.Time
	printedAt time.Time
}

// newProgress starts the clock of a wait. The printer needs no cleanup.
func (e *env) newProgress() *progressPrinter {
	return &progressPrinter{env: e, started: time.Now(), delay: time.Second}
}

func (p *progressPrinter) elapsed() time.Duration { return time.Since(p.started) }

// show displays the current step. Call it after every poll. A text in which only numbers change is the same step.
func (p *progressPrinter) show(step string) {
	e, now := p.env, time.Now()
	if e.JSON || p.elapsed() < p.delay {
		return
	}
	prefix := fmt.Sprintf("%6s  ", timefmt.Duration(p.elapsed().Truncate(time.Second)))
	line := prefix + e.localizeTimes(sanitize(step))

	isNew := stripNumbers(step) != p.step
	if isNew {
		p.step, p.stepSince = stripNumbers(step), now
		e.endLiveLine()
	}

	width := e.ErrWidth()
	if width == 0 {
		if !isNew && utf8.RuneCountInString(line) > maxReminderWidth {
			line = prefix + "(no change)"
		}
		if isNew || now.Sub(p.printedAt) >= max(progressReminder, now.Sub(p.stepSince)/4) {
			fmt.Fprintln(e.Err, line)
			p.printedAt = now
		}
		return
	}

	// A line that wraps cannot be overwritten, and its end often names the cause of the wait.
	if utf8.RuneCountInString(line) >= width {
		if isNew {
			fmt.Fprintln(e.Err, prefix+e.fold(step, len(prefix)))
		}
		line = prefix + "..."
	}
	if line != e.liveLine {
		fmt.Fprintf(e.Err, "\r%-*s", utf8.RuneCountInString(e.liveLine), line)
		e.liveLine = line
	}
}

// showUntil displays a step during a call that blocks. The caller must print nothing until it has called stop.
func (p *progressPrinter) showUntil(step string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for pause := 2 * time.Second; clock.Sleep(ctx, pause); pause = time.Second {
			p.show(step)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// endLiveLine completes the line that a progressPrinter is updating. The output functions of env call it. Any other
// code must do so before it lets something write to the terminal.
func (e *env) endLiveLine() {
	if e.liveLine != "" {
		fmt.Fprintln(e.Err)
		e.liveLine = ""
	}
}

// stripNumbers removes progress bars, and numbers that are not part of a name, so that a changing counter does not
// count as new progress.
func stripNumbers(progress string) string { return numberPattern.ReplaceAllString(progress, "$1") }

var numberPattern = regexp.MustCompile(`(^|[^\w.-])\d[\w.]*|\[[= ]+\]`)
