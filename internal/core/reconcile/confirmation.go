package reconcile

import (
	"maps"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
)

// RequestedChecks holds the results of the checks of a hot service that began after a cluster.ConfirmationRequest.
// Unlike the health of the service, they tolerate no failure. The fields are copied on write, because snapshots share them.
type RequestedChecks struct {
	Request uint64            // the number of the request
	Awaited []string          // the probes without a result
	Failed  map[string]string // by probe, why it does not pass

	since time.Time
}

// handleConfirmationRequest starts the checks for a new request.
func (m *Machine) handleConfirmationRequest(number uint64) {
	if number == m.checks.Request || m.cfg.Policy.RunOn != cluster.RunOnEveryNode {
		return
	}
	m.checks = RequestedChecks{Request: number, since: m.step.now}
	for _, probe := range m.cfg.Probes {
		m.checks.Awaited = append(m.checks.Awaited, probe.Name)
	}
	m.step.effects.CheckProbes = true
}

// AwaitsChecks reports whether a result for the latest Effects.CheckProbes is still missing.
func (m *Machine) AwaitsChecks() bool { return len(m.checks.Awaited) > 0 }

func (c *RequestedChecks) add(result health.Result) {
	// A check that was already running may have reached the service before it was changed.
	began := result.At.Add(-result.Latency)
	if c.Request == 0 || began.Before(c.since) || !result.Outcome.EndsCheck() {
		return
	}
	c.Awaited = slices.DeleteFunc(slices.Clone(c.Awaited), func(probe string) bool { return probe == result.Probe })

	// The first of a series of failures is kept, so that the report does not change with every check.
	_, hasFailed := c.Failed[result.Probe]
	switch {
	case result.Outcome.Passed() && hasFailed:
		c.Failed = maps.Clone(c.Failed)
		delete(c.Failed, result.Probe)
	case !result.Outcome.Passed() && !hasFailed:
		failed := map[string]string{result.Probe: result.Detail}
		maps.Copy(failed, c.Failed)
		c.Failed = failed
	}
}

// buildConfirmation returns the response to the group's latest request, without the write time.
func (p *groupPlanner) buildConfirmation() cluster.Confirmation {
	c := cluster.Confirmation{Number: p.state.ConfirmationRequest.Number}
	for _, res := range p.group.Resources {
		// A start check that has not run since the request has not passed.
		if snap := p.snapshots[res.Name]; snap.HasStartChecks && !p.owns && p.state.Needs(p.group, res) {
			c.Pending = c.Pending || snap.StartCheckRequest < c.Number
		}

		if res.RunOn != cluster.RunOnEveryNode || p.state.OfflineResources[res.Name] || p.group.IsOptional(res) {
			continue
		}
		checks := p.snapshots[res.Name].Checks
		c.Pending = c.Pending || checks.Request != c.Number || len(checks.Awaited) > 0

		// order-free: the loop only fills a map.
		for probe, why := range checks.Failed {
			if c.FailedProbes == nil {
				c.FailedProbes = map[string]string{}
			}
			c.FailedProbes[res.Name+"/"+probe] = why
		}
	}
	return c
}

// storedRequest records how long the disk took to store a cluster.ConfirmationRequest.
type storedRequest struct {
	number    uint64
	writeTime time.Duration
}

// addWriteTimes completes the confirmations in a report. In the first pass that sees a request, the latest write to the
// log is that of the request or a later one.
func (r *Reconciler) addWriteTimes(report *cluster.Report, latest time.Duration) {
	// order-free: each group has its own entry.
	for name, group := range report.Groups {
		if group.Confirmation.Number == 0 {
			delete(r.storedRequests, name)
			continue
		}
		if r.storedRequests[name].number != group.Confirmation.Number {
			r.storedRequests[name] = storedRequest{number: group.Confirmation.Number, writeTime: latest}
		}
		group.Confirmation.WriteTime = r.storedRequests[name].writeTime
		report.Groups[name] = group
	}
}
