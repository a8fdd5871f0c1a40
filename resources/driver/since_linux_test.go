package driver

import (
	"context"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/resources/drivertest"
)

// An agent that finds what another one started must know how long ago that was, to within a tick of the kernel's clock.
func TestProcessSaysWhenItWasStarted(t *testing.T) {
	d := newTestProcess(t, "polite", nil)
	if st := drivertest.WantStatus(t, d, false, false); !st.Since.IsZero() {
		t.Errorf("not started: since %v", st.Since)
	}
	before := clock.Now()
	drivertest.MustStart(t, d)
	after := clock.Now()
	first := drivertest.WantStatus(t, d, true, false)
	if tick := time.Second / proc.UserHZ; first.Since.Before(before.Add(-tick)) || first.Since.After(after) {
		t.Errorf("since %v before now, want between %v and %v", clock.Now().Sub(first.Since), after.Sub(before),
			time.Duration(0))
	}
	next, err := newProcess(d.spec, d.log)
	if err != nil {
		t.Fatal(err)
	}
	if st, err := next.Status(context.Background()); err != nil || !st.Since.Equal(first.Since) || st.PID != first.PID {
		t.Errorf("asked by the next agent: %+v, %v, want %+v", st, err, first)
	}
}
