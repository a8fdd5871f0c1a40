package timefmt

import (
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{"90s": 90 * time.Second, "0": 0, "-1m": -time.Minute,
		"7d": 168 * time.Hour, "1d12h": 36 * time.Hour, "1.5d": 36 * time.Hour} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "7", "1d2", "1h1d", "-1d", "1d-1h", "1d1d", "7days", "200000d"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func FuzzParseDuration(f *testing.F) {
	f.Add("1d12h")
	f.Add("106751d23h47m17s")
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := ParseDuration(text); err == nil && got < 0 && !strings.HasPrefix(text, "-") {
			t.Errorf("%q overflows to %v", text, got)
		}
	})
}
