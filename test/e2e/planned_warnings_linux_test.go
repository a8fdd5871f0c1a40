//go:build release

package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// A deployment, a sync and a patch night with reboots raise no warning, and give no advice.
func TestPlannedWorkRaisesNoWarning(t *testing.T) {
	t.Parallel()
	for name, isHot := range map[string]bool{"cold": false, "hot": true} {
		t.Run(name, func(t *testing.T) {
			s := newShopSite(t, shopOptions{Hot: isHot})
			s.waitGroup("the cluster is healthy", func(st api.Status, _ api.GroupStatus) bool { return st.Health == api.HealthOK })
			notified := len(s.notifications())
			defer s.forbidWarnings()()

			s.run(members[0], s.deployCommand(2))
			s.expectEverywhere(2)
			standby, owner := members[0], members[1]
			if why := s.run(owner, "hactl why"); !strings.Contains(why, "deployment of shop.war") {
				t.Error("hactl why does not name the deployment")
			}

			s.editSetting(owner, 2)
			s.run(owner, "hactl sync --yes")
			s.waitStandbyReady()

			for _, node := range []string{standby, owner, "witness"} {
				s.patchAndReboot(node)
			}
			if events := s.run(owner, "hactl why; hactl events --since 1h"); strings.Contains(events, "deployment 2") {
				t.Error("the events call the sync a deployment")
			}
			for _, m := range s.notifications()[notified:] {
				if m.Severity != catalog.Info {
					t.Errorf("planned work has sent an alert: %+v", m)
				}
			}
		})
	}
}

func (s *shopSite) patchAndReboot(node string) {
	s.t.Helper()
	system := s.System(node)
	boots := system.Boots()
	system.RebootDelay = firmwareDelay
	s.try(node, "hactl node patch --reboot --owner-delay 0s -- true") // The reboot may kill the shell.
	s.within(time.Minute, node+" reboots", func() (bool, string) { return system.Boots() > boots, "not yet" })
	s.must(system.WaitBooted(s.ctx, boots+1))
	s.must(s.waitRollingDone(s.ctx))
	s.waitStandbyReady()
}

// forbidWarnings polls the status until stop is called, and fails the test once for each warning.
func (s *shopSite) forbidWarnings() (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		seen := map[string]bool{}
		for clock.Sleep(ctx, 200*time.Millisecond) {
			st, err := s.Status(ctx)
			if err != nil || st.Stale {
				continue
			}
			for _, warning := range listWarnings(st) {
				if !seen[warning] {
					s.t.Errorf("%s: %s", st.At.Format(time.TimeOnly), warning)
				}
				seen[warning] = true
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// listWarnings returns the parts of a status that would make an administrator act.
func listWarnings(st api.Status) (warnings []string) {
	for _, in := range st.Incidents {
		if in.Severity != catalog.Info {
			warnings = append(warnings, fmt.Sprintf("%s incident %s: %s", in.Severity, in.Code, in.Summary))
		}
	}
	for _, note := range explain.Notes(st, st.Groups...) {
		if note.Remedy(nil, nil) != "" {
			warnings = append(warnings, note.Explain(nil))
		}
	}
	if summary := MainGroup(st).Verification.Summary; summary.Contains(catalog.VerifyNoObserver) {
		warnings = append(warnings, summary.String())
	}
	return warnings
}

// The move to a bad release, its errors and the move back are one outage for the users.
func TestFailedDeploymentIsOneOutage(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	s.setFlag(flagDatabaseDown, members[1])
	if progress, _ := s.try(members[0], s.deployCommand(2)); !strings.Contains(progress, "users are not served") {
		t.Error("the progress does not say that the site is down")
	}
	s.expectView(s.viewOf(1))
	s.waitGroup("the outage has ended", func(st api.Status, _ api.GroupStatus) bool { return !st.HasIncident(catalog.GroupDown) })

	if why := s.run(members[0], "hactl why"); strings.Count(strings.ToLower(why), "downtime") != 1 {
		t.Error("hactl why must give exactly one downtime")
	}
}
