package supervisor

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

// Each case begins after a pause of 80 seconds, in which the lease has expired.
func TestWaitForHarmlessRestart(t *testing.T) {
	const renewalDelay = 20*time.Second + time.Millisecond
	services := []resources.Spec{{Name: "tomcat", FreezeTimeout: time.Hour}}
	for name, c := range map[string]struct {
		released, renewed  bool
		frozen             []resources.Spec
		restart, postponed time.Duration // when it happens last; 0 means never
	}{
		"nothing is left":    {released: true, restart: 5 * time.Second, postponed: 5 * time.Second},
		"the lease returns":  {released: true, frozen: services, renewed: true, restart: 25 * time.Second, postponed: 25 * time.Second},
		"there is no quorum": {released: true, frozen: services, postponed: time.Minute},
		"the release hangs":  {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s Supervisor
				renew := func() {
					s.mu.Lock()
					defer s.mu.Unlock()
					until := time.Now().Add(12 * time.Second).UnixNano()
					s.tracker.Receive(deadline.Message{Until: &until, Kill: &services}, time.Now())
				}
				renew()
				time.Sleep(80 * time.Second)
				resumed := time.Now()
				if task := s.tracker.Step(resumed); c.released {
					s.tracker.RecordRelease(task.Until, true, resumed, c.frozen...)
				}
				if c.renewed {
					time.AfterFunc(renewalDelay, renew)
				}

				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
				defer cancel()
				var restart, postponed time.Duration
				if s.WaitForHarmlessRestart(ctx, time.Now, func() { postponed = time.Since(resumed) }) {
					restart = time.Since(resumed)
				}
				if restart != c.restart || postponed != c.postponed {
					t.Errorf("restart after %s, last postponement after %s; want %s and %s", restart, postponed, c.restart, c.postponed)
				}
			})
		})
	}
}
