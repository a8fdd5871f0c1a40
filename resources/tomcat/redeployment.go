package tomcat

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/servicefs"
)

// A running Tomcat deploys an application again when its WAR file is replaced, when a watched file such as web.xml
// changes, or at the request of the Manager. The application fails its probes meanwhile, although nothing is broken.

// redeploymentWarmUp is how long a redeployment counts after its last log line. The application compiles its pages, and
// the probes of Tomcat and of its proxy need time to notice that the application is back.
const redeploymentWarmUp = 30 * time.Second

type redeploymentPhase int

const (
	phaseUndeployed redeploymentPhase = iota // The previous version is being removed, and a new one may follow.
	phaseDeploying
	phaseReloading
	phaseFinished
)

// A redeployment is what the log shows about one application since the startup was complete.
type redeployment struct {
	app   string
	phase redeploymentPhase
	// These fields say when the first and the last line were read, by the boot-time clock. The log's own times are not
	// used, because their format and time zone are configurable.
	began, finished time.Time
}

// redeployments has at most maxApps entries, one for each application.
type redeployments []redeployment

// record notes that an application has entered a phase.
func (l *redeployments) record(app string, phase redeploymentPhase) {
	i := slices.IndexFunc(*l, func(r redeployment) bool { return r.app == app && r.phase != phaseFinished })
	if i >= 0 {
		(*l)[i].phase = phase
		return
	}
	if phase != phaseFinished {
		l.forget(app)
		*l = append((*l)[max(0, len(*l)-maxApps+1):], redeployment{app: app, phase: phase})
	}
}

// recordReload notes the beginning or the end of a reload. The two messages differ only in their localized text.
func (l *redeployments) recordReload(app string) {
	if slices.ContainsFunc(*l, func(r redeployment) bool { return r.app == app && r.phase == phaseReloading }) {
		l.record(app, phaseFinished)
		return
	}
	l.record(app, phaseReloading)
}

// finishLatestReload notes the end of a reload whose message names no application.
func (l *redeployments) finishLatestReload() {
	for _, r := range slices.Backward(*l) {
		if r.phase == phaseReloading {
			l.record(r.app, phaseFinished)
			return
		}
	}
}

func (l *redeployments) forget(app string) {
	*l = slices.DeleteFunc(*l, func(r redeployment) bool { return r.app == app })
}

// forgetPast keeps only the work that is still in progress. The lines that a new agent finds may be days old.
func (l *redeployments) forgetPast() {
	*l = slices.DeleteFunc(*l, func(r redeployment) bool { return r.phase == phaseFinished || r.phase == phaseUndeployed })
}

// findRedeployment returns a redeployment that is in progress or has just finished. A redeployment that
// has failed or has exceeded the timeout does not count. The caller must have read the log just before now.
func (p *logParser) findRedeployment(now time.Time, timeout time.Duration) (latest redeployment, found bool) {
	for i := range p.redeployments {
		r := &p.redeployments[i]
		r.began = cmp.Or(r.began, now)
		if r.phase == phaseFinished {
			r.finished = cmp.Or(r.finished, now)
		}

		// No new version has followed, so a later deployment gets its own time.
		isOverdue := now.Sub(r.began) >= timeout
		if isOverdue && r.phase == phaseUndeployed {
			r.phase = phaseFinished
		}

		isOver := !r.finished.IsZero() && now.Sub(r.finished) >= redeploymentWarmUp
		if !isOverdue && !isOver && !p.hasFailed(r.app) {
			latest, found = *r, true
		}
	}
	return latest, found
}

// isMissing reports whether the file from which Tomcat has deployed an application no longer exists. Tomcat logs the same
// line for a WAR file that was removed as for one that was replaced.
func (l *logReader) isMissing(app string) bool {
	// The line about the deployment may no longer be in the log.
	source := cmp.Or(l.parser.sources[app], filepath.Join(l.base, "webapps", app+".war"))

	// The service chooses the path, and must not make this process log in to a file server.
	if !filepath.IsAbs(source) || !strings.EqualFold(filepath.VolumeName(source), filepath.VolumeName(l.base)) {
		return false
	}
	_, err := l.files.Stat(source)
	return servicefs.IsMissing(err)
}
