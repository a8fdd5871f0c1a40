// Package timefmt formats durations and timestamps for messages. It is pure: it reads neither the clock nor the local
// time zone.
package timefmt

import (
	"fmt"
	"strings"
	"time"
)

// Duration rounds a measured duration and formats it with at most two units: 0.3ms, 974ms, 10.4s, 3m5s, 2h10m, 5d3h.
func Duration(d time.Duration) string {
	if d < 0 {
		return "-" + Duration(d.Abs())
	}
	d = d.Round(precision(d))
	switch {
	case d > 0 && d < time.Millisecond:
		return fmt.Sprintf("%.1fms", d.Seconds()*1000)
	case d < time.Hour:
		return d.String()
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%dm", int(d.Hours()), int(d.Minutes())%60)
	default:
		return fmt.Sprintf("%dd%dh", int(d.Hours())/24, int(d.Hours())%24)
	}
}

// precision returns the unit to which Duration rounds d.
func precision(d time.Duration) time.Duration {
	switch {
	case d < 10*time.Millisecond:
		return 100 * time.Microsecond
	case d < time.Second:
		return time.Millisecond
	case d < time.Minute:
		return 100 * time.Millisecond
	default:
		return time.Second
	}
}

// Setting formats a duration as it is written in a configuration file: 1h instead of 1h0m0s. It does not round, so
// time.ParseDuration returns the same value.
func Setting(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// Timestamp formats t in UTC according to RFC 3339. hactl recognizes this format in messages and converts it to the
// reader's time zone.
func Timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
