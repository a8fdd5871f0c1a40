package main

import (
	"context"
	"io"
	"strings"
	"testing"
)

// blockingReader simulates a user who does not type.
type blockingReader struct{ asked, ends chan struct{} }

func (s blockingReader) Read([]byte) (int, error) {
	close(s.asked)
	<-s.ends
	return 0, io.EOF
}

func TestCtrlCInterruptsPrompt(t *testing.T) {
	for _, line := range []string{"user passwd anna", "join 10.0.0.1 --token -", "node rejoin --token -",
		"resource fail --test tomcat"} {
		d, ctx := newFixture(t, healthyBackend()), testContext(t)
		e, in := d.env(), blockingReader{make(chan struct{}), make(chan struct{})}
		e.In, e.Interactive = in, strings.HasPrefix(line, "resource")
		typed, ctrlC := context.WithCancel(ctx)
		done := make(chan int, 1)
		go func() { done <- e.run(typed, strings.Fields(line)) }()
		<-in.asked
		ctrlC()
		select {
		case code := <-done:
			if code == exitOK || !strings.Contains(d.Err.String(), "nothing was changed") {
				t.Errorf("%s: exit code %d: %s", line, code, d.Err)
			}
		case <-ctx.Done():
			t.Errorf("%s: it waits for ever", line)
		}
		close(in.ends)
	}
}
