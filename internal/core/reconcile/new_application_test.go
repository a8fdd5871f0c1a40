package reconcile

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/resources"
)

func TestNewApplicationHasOnlyTheTotalLimit(t *testing.T) {
	const pendingTimeout = 3 * time.Minute
	for name, c := range map[string]struct {
		status  resources.Status
		outcome health.Outcome
	}{
		"Tomcat deploys":         {resources.Status{Pending: true, Deploying: true}, health.Skip},
		"the port is closed":     {resources.Status{Running: true}, health.Fail},
		"the port is silent":     {resources.Status{Running: true}, health.Timeout},
		"a running Tomcat waits": {resources.Status{Running: true, Deploying: true, Redeploying: "shop"}, health.Timeout},
	} {
		for _, when := range []struct{ isNew, isOutOfMemory bool }{{false, false}, {true, false}, {true, true}} {
			s := newErringService(t)
			s.machine.cfg.HungTimeout = 30 * time.Second
			s.run(health.Pass, time.Second)
			st := c.status
			if s.hasNewApplication, st.IsOutOfMemory = when.isNew, when.isOutOfMemory; st.Redeploying == "" {
				st.Since = s.now
			}
			s.step(StatusReceived{Query: s.machine.NextQuery(), Status: st})

			limit := pendingTimeout
			if when.isNew && !when.isOutOfMemory {
				limit = 30 * time.Minute
			}
			if s.pass(); s.machine.StartLimit() != (resources.StartLimit{Idle: limit, Total: 30 * time.Minute}) {
				t.Errorf("%s, %+v: the driver gets %+v", name, when, s.machine.StartLimit())
			}
			s.run(c.outcome, limit-5*time.Second)
			if isAnnounced := !s.report.MayMigrateUntil.IsZero(); len(s.actions) > 0 || isAnnounced != (limit > pendingTimeout) {
				t.Errorf("%s, %+v, before the limit: %v, %+v", name, when, s.actions, s.report)
			}

			var failure string
			for range 10 {
				s.step(StatusReceived{Query: s.machine.NextQuery(), Status: st})
				if s.run(c.outcome, time.Second); s.machine.hasFailed() {
					failure = s.machine.failure.reason.String()
					break
				}
			}
			if !slices.Contains(s.actions, ActKill) || st.Redeploying == "" && !strings.Contains(failure, "pending_timeout") {
				t.Errorf("%s, %+v, after the limit: %v, %q", name, when, s.actions, failure)
			}
		}
	}
}
