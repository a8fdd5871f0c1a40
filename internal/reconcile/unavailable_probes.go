package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
)

// blindAfter is how long a probe may be skipped until somebody is told. Its last verdict stands meanwhile.
const blindAfter = 30 * time.Second

// Blind has, by probe, those whose newest check said nothing about the service: a name does not resolve any more, a CA
// file is gone, a script cannot run, a login is refused. No group moves for that, so an administrator must know.
type Blind map[string]blindness

// statusProbe stands in Blind for the question whether the resource runs. No probe has this name.
const statusProbe = ""

// blindness is a series of skipped checks.
type blindness struct {
	since  time.Time
	why    string
	broken bool // the probe itself is at fault, so there is nothing to wait for
	lasts  bool // for blindAfter
	told   bool
}

// watched reports whether a failure of the resource would matter: it runs, or may do so for the clients of this node.
func watched(m *Machine) bool { return m.IsRunning() || !m.known && m.leased }

// note takes a result, and returns the step for the history once in a series. In a maintenance nobody would be woken,
// so that waits for its end.
func (all Blind) note(res health.Result, now time.Time, spared bool) []cluster.Step {
	switch {
	case res.Outcome == health.Late: // the check goes on
	case res.Outcome == health.Skip, res.Broken:
		b := all[res.Probe]
		b.since, b.why, b.broken = cmp.Or(b.since, now), cmp.Or(res.Detail, "no reason is known"), res.Broken
		b.lasts = now.Sub(b.since) >= blindAfter
		due := b.lasts && !b.told && !spared
		b.told = b.told || due
		if all[res.Probe] = b; due {
			what := "probe " + res.Probe
			if res.Probe == statusProbe {
				what = "status"
			}
			return []cluster.Step{{Kind: cluster.StepProbeUnavailable,
				Why: fmt.Sprintf("its %s could not be asked for %s: %s", what, blindAfter, b.why)}}
		}
	default:
		delete(all, res.Probe)
	}
	return nil
}

// Warnings are for the status, each with its remedy.
func (all Blind) Warnings(resource string) (out []string) {
	for _, probe := range slices.Sorted(maps.Keys(all)) {
		switch b := all[probe]; {
		case b.broken:
			out = append(out, fmt.Sprintf("The probe %s of resource %s says nothing about the service: %s; correct that",
				probe, resource, b.why))
		case b.lasts && probe == statusProbe:
			out = append(out, fmt.Sprintf("The status of resource %s gives no answer, so it may be dead: %s; look at the "+
				"service, and at what asks it", resource, b.why))
		case b.lasts:
			out = append(out, fmt.Sprintf("The probe %s of resource %s cannot be asked, so a failure may go unnoticed: %s; "+
				"fix that, or change the probe", probe, resource, b.why))
		}
	}
	return out
}
