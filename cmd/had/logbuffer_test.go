package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestLogBufferKeepsRecentLines(t *testing.T) {
	var kept logBuffer
	fmt.Fprintln(&kept, "line 0")
	if got := kept.String(); got != "line 0\n" {
		t.Errorf("got %q", got)
	}
	const lines = 100_000
	for i := 1; i <= lines; i++ {
		fmt.Fprintf(&kept, "line %d\n", i)
		if len(kept.text) > 2*logBufferSize {
			t.Fatalf("%d bytes are kept", len(kept.text))
		}
	}
	got := kept.String()
	if len(got) > logBufferSize || len(got) < logBufferSize-100 || !strings.HasPrefix(got, "line ") ||
		!strings.HasSuffix(got, fmt.Sprintf("line %d\n", lines)) {
		t.Errorf("%d bytes: %.20q ... %q", len(got), got, got[len(got)-20:])
	}
}
