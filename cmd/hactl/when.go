package main

import (
	"regexp"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"
)

// ago returns the duration since t in two units at most; empty for the zero instant.
func (e *env) ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	d := e.Now().Sub(t)
	if d < 0 { // the clocks of two machines differ
		d = 0
	}
	if d >= 10*time.Second {
		d = d.Truncate(time.Second)
	}
	return timefmt.Duration(d) + " ago"
}

// clock returns t as local time: only the hour for today, else with the date.
func (e *env) clock(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	t, now := t.In(e.Zone), e.Now().In(e.Zone)
	if t.YearDay() == now.YearDay() && t.Year() == now.Year() {
		return t.Format("15:04:05")
	}
	return t.Format("2006-01-02 15:04:05")
}

// moment reads a date, a time of day, or both, in the user's time zone. Of a time of day it is the last one before now,
// or with direction 1 the next one. Zero: the text is no time.
func (e *env) moment(text string, now time.Time, direction int) time.Time {
	now = now.In(e.Zone)
	for _, layout := range []string{"15:04", "15:04:05", time.DateOnly, "2006-01-02 15:04", time.DateTime, time.RFC3339} {
		at, err := time.ParseInLocation(layout, text, e.Zone)
		if err != nil {
			continue
		}
		if at.Year() == 0 {
			h, m, s := at.Clock()
			at = time.Date(now.Year(), now.Month(), now.Day(), h, m, s, 0, e.Zone)
			if at.Compare(now) == -direction {
				at = time.Date(now.Year(), now.Month(), now.Day()+direction, h, m, s, 0, e.Zone)
			}
		}
		return at
	}
	return time.Time{}
}

// later reads the time of a flag; a time of day is the next one after now. Zero: it was not given.
func (e *env) later(c *cli.Context, flag string, now time.Time) (time.Time, error) {
	text := c.String(flag)
	at := e.moment(text, now, 1)
	if text != "" && at.IsZero() {
		return at, usagef("use a time like 02:00, \"2026-12-24 02:00\" or 2026-12-24T02:00:00Z", "--%s %q is no time", flag,
			text)
	}
	return at, nil
}

// instant matches a time as agents write it in a text (RFC 3339), because they do not know the reader's time zone.
var instant = regexp.MustCompile(`\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)`)

// local converts the times in a text to the reader's time zone.
func (e *env) local(text string) string {
	return instant.ReplaceAllStringFunc(text, func(s string) string {
		t, err := time.Parse(time.RFC3339Nano, s)
		if err != nil {
			return s
		}
		return e.clock(t)
	})
}

// exact formats a duration for sums: rounded to 10 ms from one second on.
func exact(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Millisecond).String()
}
