package main

import (
	"regexp"
	"time"

	"hacluster/internal/base/timefmt"

	"github.com/urfave/cli/v2"
)

// formatAgo formats the time since t. It returns "" for the zero time.
func (e *env) formatAgo(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	d := e.Now().Sub(t)
	if d < 0 { // The node's clock is ahead of ours.
		d = 0
	}
	if d >= 10*time.Second {
		d = d.Truncate(time.Second)
	}
	return timefmt.Duration(d) + " ago"
}

// formatTime formats t in the user's time zone, and omits today's date.
func (e *env) formatTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	t, now := t.In(e.Zone), e.Now().In(e.Zone)
	if t.YearDay() == now.YearDay() && t.Year() == now.Year() {
		return t.Format("15:04:05")
	}
	return t.Format("2006-01-02 15:04:05")
}

// These are the directions for parseTime, as a number of days.
const (
	towardPast   = -1
	towardFuture = 1
)

// parseTime parses a date, a time of day or both in the user's time zone. A time of day means its nearest
// occurrence from now in the given direction. It returns the zero time for invalid input.
func (e *env) parseTime(text string, now time.Time, direction int) time.Time {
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

// parseFutureFlag parses a time flag, in which a time of day means its next occurrence. It returns the zero
// time if the flag is not set.
func (e *env) parseFutureFlag(c *cli.Context, flag string, now time.Time) (time.Time, error) {
	text := c.String(flag)
	at := e.parseTime(text, now, towardFuture)
	if text != "" && at.IsZero() {
		return at, usagef("use a time such as 02:00, \"2026-12-24 02:00\" or 2026-12-24T02:00:00Z", "--%s %q is not a "+
			"time", flag,
			text)
	}
	return at, nil
}

// timestampPattern matches the RFC 3339 times that agents put in replies and errors because they do not know the user's
// time zone.
var timestampPattern = regexp.MustCompile(`\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)`)

// localizeTimes converts the times in a text to the reader's time zone.
func (e *env) localizeTimes(text string) string {
	return timestampPattern.ReplaceAllStringFunc(text, func(s string) string {
		t, err := time.Parse(time.RFC3339Nano, s)
		if err != nil {
			return s
		}
		return e.formatTime(t)
	})
}

// formatEstimate rounds a duration to 1ms, or to 10ms from one second up.
func formatEstimate(d time.Duration) string {
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Millisecond).String()
}
