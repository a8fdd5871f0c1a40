package catalog

import "testing"

func TestLoggedExceptionPrecedesTheProbes(t *testing.T) {
	m := Quote("probe failed").With(New(LoggedException, "exception", "SQLException"), New(LogLocation, "location", "a.log"))
	if got, want := m.String(), "latest exception in the log: SQLException; probe failed; log: a.log"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
