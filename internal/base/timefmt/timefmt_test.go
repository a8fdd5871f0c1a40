package timefmt

import (
	"testing"
	"time"
)

func mustParse(t *testing.T, s string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDuration(t *testing.T) {
	for input, want := range map[string]string{
		"0s": "0s", "20us": "0s", "310us": "0.3ms", "4.26ms": "4.3ms", "90ms": "90ms", "974.4ms": "974ms",
		"999.9ms": "1s", "1.34s": "1.3s", "10.44s": "10.4s", "12s": "12s", "59.99s": "1m0s", "185.4s": "3m5s",
		"130m": "2h10m", "123h": "5d3h", "-2s": "-2s", "1h": "1h0m", "70.43s": "1m10s",
	} {
		if got := Duration(mustParse(t, input)); got != want {
			t.Errorf("Duration(%s) = %s, want %s", input, got, want)
		}
	}
}

func TestSettingRoundTrips(t *testing.T) {
	for _, want := range []string{"0s", "1.234s", "10s", "10m", "1m30s", "1h", "1h10m", "1h0m5s"} {
		if got := Setting(mustParse(t, want)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTimestampUsesUTC(t *testing.T) {
	at := time.Date(2026, 3, 1, 13, 4, 5, 0, time.FixedZone("CET", 3600))
	if got, want := Timestamp(at), "2026-03-01T12:04:05Z"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
