package reconcile

import (
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// timedService is a Machine whose service has been working for an hour.
type timedService struct {
	*Machine
	now time.Time
	run resources.Status
}

func newTimedService(loggedStartup time.Duration) *timedService {
	s := &timedService{now: time.Unix(1_000_000, 0)}
	s.Machine = NewMachine(MachineConfig{Probes: []health.Spec{{Name: "web", Kind: health.KindHTTP, URL: "http://127.0.0.1/shop/", Fall: 3, Rise: 1}},
		Policy: cluster.ResourcePolicy{PendingTimeout: 3 * time.Minute}, LogHint: "the journal"})
	s.run = resources.Status{Running: true, Since: s.now.Add(-time.Hour), StartupTook: loggedStartup}
	s.respond(health.Pass, 5*time.Second)
	return s
}

// respond reports the status and a probe result once a second, and returns when the start was first overdue, or 0.
func (s *timedService) respond(outcome health.Outcome, length time.Duration) (overdueAt time.Duration, last Resource) {
	for elapsed := time.Duration(0); elapsed < length; elapsed += time.Second {
		s.Step(StatusReceived{Query: s.NextQuery(), Status: s.run}, s.now, true)
		if s.run.Running {
			s.Step(ProbeCompleted{health.Result{Probe: "web", Outcome: outcome, At: s.now, Detail: "connection refused"}}, s.now, true)
		}
		if last = s.TakeSnapshot(s.now); last.OverdueAfter > 0 && overdueAt == 0 {
			overdueAt = elapsed
		}
		s.now = s.now.Add(time.Second)
	}
	return overdueAt, last
}

func (s *timedService) restartExternally() { s.run = resources.Status{Running: true, Since: s.now} }

func TestStartIsOverdueAfterTwiceTheLastGoodOne(t *testing.T) {
	for name, c := range map[string]struct{ logged, measured, ofGroup, want time.Duration }{
		"measured":                   {logged: time.Second, measured: 40 * time.Second, ofGroup: time.Second, want: 80 * time.Second},
		"the log covers only a part": {logged: time.Second, ofGroup: 40 * time.Second, want: 80 * time.Second},
		"a quick application":        {measured: 2 * time.Second, want: 15 * time.Second},
		"only in Tomcat's log":       {logged: 20 * time.Second, want: 40 * time.Second},
		"only on another member":     {ofGroup: 60 * time.Second, want: 120 * time.Second},
		"no good start is known":     {want: 90 * time.Second},
	} {
		s := newTimedService(c.logged)
		s.Step(ClusterView{LastStart: c.ofGroup, Proven: s.probes.proven}, s.now, true)
		if c.measured > 0 {
			s.restartExternally()
			s.respond(health.Fail, c.measured)
			if _, snap := s.respond(health.Pass, time.Hour); snap.OverdueAfter > 0 {
				t.Errorf("%s: a service that works is overdue", name)
			}
		}

		s.restartExternally()
		at, snap := s.respond(health.Fail, 170*time.Second)
		if at != c.want || !strings.Contains(snap.Detail.String(), "connection refused") {
			t.Errorf("%s: overdue after %v, want %v: %s", name, at, c.want, snap.Detail)
		}
		if !snap.Failure.IsZero() {
			t.Errorf("%s: the service has failed before pending_timeout: %s", name, snap.Failure)
		}
	}
}

func TestOverdueStartQuotesTheLog(t *testing.T) {
	s := newTimedService(2 * time.Second)
	s.run = resources.Status{Pending: true, Deploying: true, Since: s.now, Progress: s.now, Detail: "deploying shop",
		Exception: resources.LoggedException{Text: "java.lang.OutOfMemoryError: Java heap space", At: s.now}}
	if _, snap := s.respond("", 10*time.Second); snap.Detail.Contains(catalog.LoggedException) {
		t.Errorf("a start that may still succeed has the detail %q", snap.Detail)
	}
	_, snap := s.respond("", 2*time.Minute)
	if !strings.Contains(snap.Detail.String(), "OutOfMemoryError") || !snap.Detail.Contains(catalog.LogLocation) || !snap.Deploying {
		t.Errorf("got %+v", snap)
	}
}

func TestStopIsNoOverdueStart(t *testing.T) {
	for _, isManual := range []bool{false, true} {
		s := newTimedService(2 * time.Second)
		s.run = resources.Status{Pending: true, Since: s.run.Since, ManualStop: isManual, Restarting: isManual}
		if _, snap := s.respond("", time.Minute); snap.OverdueAfter > 0 {
			t.Errorf("manual stop %t: got %+v", isManual, snap)
		}
	}
}

func TestRedeploymentIsOverdueOnlyWhileProbesFail(t *testing.T) {
	s := newTimedService(10 * time.Second)
	s.run.Redeploying, s.run.Deploying = "other", true
	if at, _ := s.respond(health.Pass, time.Minute); at != 0 {
		t.Errorf("overdue after %v, although the probes pass", at)
	}

	s.run.Redeploying, s.run.Deploying, s.run.ApplicationMissing = "shop", false, true
	if at, snap := s.respond(health.Wrong, time.Minute); at != 20*time.Second || !snap.ApplicationMissing {
		t.Errorf("a missing application is overdue after %v: %+v", at, snap)
	}

	s.run.Deploying, s.run.ApplicationMissing = true, false
	if at, _ := s.respond(health.Wrong, time.Minute); at != 20*time.Second {
		t.Errorf("its next version is overdue after %v", at)
	}
}

func TestFailedConnectorExplainsAFailedRestartOutsideTheCluster(t *testing.T) {
	s := newTimedService(2 * time.Second)
	s.restartExternally()
	s.run.FailedConnectors = []resources.FailedConnector{{Port: 8443, Cause: "keystore password was incorrect"}}
	if _, snap := s.respond(health.Fail, 4*time.Minute); !strings.HasPrefix(snap.Failure.String(), "the connector") {
		t.Errorf("got %q", snap.Failure)
	}
}

func TestMissingApplicationExplainsOnlyItsOwnProbe(t *testing.T) {
	for missing, isCause := range map[string]bool{"shop": true, "shop##2": true, "old": false, "ROOT": false} {
		s := newTimedService(10 * time.Second)
		s.run.Redeploying, s.run.ApplicationMissing = missing, true
		if _, snap := s.respond(health.Wrong, time.Minute); snap.ApplicationMissing != isCause || (snap.Redeploying != "") != isCause {
			t.Errorf("without %s, the snapshot is %+v", missing, snap)
		}
	}
}
