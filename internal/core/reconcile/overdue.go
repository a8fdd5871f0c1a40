package reconcile

import (
	"cmp"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
)

// The code in this file determines when a start is overdue. That changes what administrators are told, and causes no
// action. See cluster.ResourceReport.IsStartOverdue.

// minOverdueAfter allows for a busy machine and for the intervals of the probes, which can delay a start of one or two
// seconds by several times its length.
const minOverdueAfter = 15 * time.Second

// startTimer holds the times of the starts and redeployments of a service. They are on the boot-time clock.
type startTimer struct {
	began        time.Time // of the start in progress, if this Machine has seen it from its beginning
	redeployment struct {
		application            string
		began                  time.Time
		isDeploying, isMissing bool
	}

	lastGood        time.Duration // the latest start on this node that ended with passing probes, or 0
	lastLogged      time.Duration // what Tomcat has logged for such a start, after which an application may still be starting
	lastGoodOfGroup time.Duration // see ClusterView.LastStart
}

// timeStart measures the start or the redeployment in progress, and sets snap.OverdueAfter.
func (m *Machine) timeStart(snap *Resource, probes health.Assessment, now time.Time) {
	if m.cfg.Policy.Address || m.cfg.Policy.MonitorOnly {
		return
	}
	t, st := &m.starts, &m.observed.status

	// A new agent may find a run that has worked for a while, and a unit is also pending while a crashed run is cleaned up.
	isOldRun := !st.Since.IsZero() && m.hasRunPassedProbes()
	isWatched := snap.State == cluster.StateOnlinePending || snap.State == cluster.StateUnknown && snap.RestartedExternally
	hasFailedCheck := probes.InDoubt || len(probes.FailedProbes) > 0
	isStarting := (isWatched || snap.State == cluster.StateUnknown && hasFailedCheck) && !snap.StoppedManually && !isOldRun
	var began time.Time
	if isStarting {
		began = cmp.Or(st.Since, snap.Since)
	}

	if snap.Ready && !t.began.IsZero() {
		t.lastGood = now.Sub(t.began)
	} else if snap.Ready {
		t.lastLogged = st.StartupTook
	}
	t.began = time.Time{}
	if isWatched {
		t.began = began
	}

	// A version that follows a missing or a finished one gets its own time.
	previous, current := t.redeployment, &t.redeployment
	current.application, current.isDeploying, current.isMissing = snap.Redeploying, snap.Deploying, snap.ApplicationMissing
	hasNewVersion := current.isDeploying && !previous.isDeploying || previous.isMissing && !current.isMissing
	if current.application != previous.application || hasNewVersion {
		current.began = now
	}
	if snap.Redeploying != "" && len(snap.FailedProbes) > 0 {
		began = current.began
	}

	// Without a good start to compare with, only the administrator's own estimate is known.
	limit := m.cfg.Policy.PendingTimeout / 2
	if last := cmp.Or(t.lastGood, max(t.lastLogged, t.lastGoodOfGroup)); last > 0 {
		limit = 2 * last
	}
	limit = max(limit, minOverdueAfter).Round(time.Second)
	if !began.IsZero() && now.Sub(began) >= limit {
		snap.OverdueAfter = limit
	}
}
