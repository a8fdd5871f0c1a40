package drift

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/cluster"
)

// This file notes when the services of a group read their files, and how they fare. trial.go compares that with the time of a
// change. All times are from this member's wall clock, because the change time of a file is.

// An observation is what this member has seen of the services of one group. The exported fields are stored, because a new
// agent would take its own start for the beginning of a failure.
type observation struct {
	// FailedAt is when the latest failure began. IsInOutage means that it has not ended, although a service may be starting.
	FailedAt   time.Time `json:"failed_at,omitzero"`
	IsInOutage bool      `json:"is_in_outage,omitempty"`
	// WasRunning means that the failure began with wrong responses, rather than with an exit, a hang or a start.
	WasRunning bool `json:"was_running,omitempty"`
	// Faults lists the parts that fail while the services work.
	Faults []fault `json:"faults,omitempty"`

	service      cluster.ServiceCondition
	runs         map[string]*serviceRun // by resource
	worksSince   time.Time              // zero unless the services work
	failingUntil time.Time              // when a service was last seen to fail
	// isUnreachable means that the other nodes cannot use the services. That neither proves a file nor speaks against it, because
	// the nodes may be the only clients that are locked out.
	isUnreachable bool

	// isNew means that the next reading may find another outcome, or that the advice needs a current comparison. That is also
	// the case at provenAt, when a loaded file will have worked for provingTime.
	isNew    bool
	provenAt time.Time
}

// A fault is a part of a service that fails while the rest works.
type fault struct {
	servicePart
	Since time.Time `json:"since"` // when it was first seen
}

// A servicePart names an application, a connector or a probe.
type servicePart struct {
	Resource    string `json:"resource"`
	Application string `json:"application,omitempty"`
	Connector   string `json:"connector,omitempty"`
	Probe       string `json:"probe,omitempty"`
}

// listFailedParts returns the parts that a report names, in a fixed order.
func listFailedParts(resource string, r cluster.ResourceReport) (all []servicePart) {
	for _, name := range slices.Sorted(maps.Keys(r.FailedParts)) {
		if strings.HasPrefix(name, ":") {
			all = append(all, servicePart{Resource: resource, Connector: name})
		} else {
			all = append(all, servicePart{Resource: resource, Application: name})
		}
	}
	for _, name := range r.FailedProbes {
		all = append(all, servicePart{Resource: resource, Probe: name})
	}
	return all
}

// failsSince returns the zero time for a part that works.
func (o *observation) failsSince(part servicePart) time.Time {
	if i := slices.IndexFunc(o.Faults, func(f fault) bool { return f.servicePart == part }); i >= 0 {
		return o.Faults[i].Since
	}
	return time.Time{}
}

// A serviceRun says when one service has last read files.
type serviceRun struct {
	startedAt  time.Time            // The service reads all files when it starts.
	reloadedAt time.Time            // Apache then reads all files but those of its unit.
	redeployed map[string]time.Time // by application
	onlineAt   time.Time            // Pages are read when they are requested.

	isStarting  bool
	redeploying string
}

// maxRedeployed limits serviceRun.redeployed, because the names come from a log that the service writes.
const maxRedeployed = 100

func (o *observation) runOf(resource string) *serviceRun {
	if o.runs == nil {
		o.runs = map[string]*serviceRun{}
	}
	if o.runs[resource] == nil {
		o.runs[resource] = &serviceRun{redeployed: map[string]time.Time{}}
	}
	return o.runs[resource]
}

// observe notes this member's report on a group. It reports whether a stored field has changed.
func (o *observation) observe(g cluster.GroupPolicy, gs cluster.GroupState, node string, report cluster.GroupReport, now time.Time) (isDirty bool) {
	service := cluster.FindServiceCondition(g, gs, node, report, now)
	isActive := service != cluster.ServiceUnknown && service != cluster.ServiceIdle && service != cluster.ServiceStopped
	o.isNew = o.isNew || isActive && service != o.service
	o.service = service

	var faults []fault
	allWork, allRespond := true, true
	for _, res := range g.ServicesOn(gs, node) {
		r := report.Resources[res.Name]
		o.observeRun(o.runOf(res.Name), r, now)
		allWork = allWork && r.OverallHealth().Works() && !r.IsStartOverdue()
		allRespond = allRespond && r.State == cluster.StateOnline && r.Health != cluster.HealthDead
		for _, part := range listFailedParts(res.Name, r) {
			faults = append(faults, fault{part, cmp.Or(o.failsSince(part), now)})
		}
	}

	// An outage lasts through restarts and moves, so that an edit in between counts as an attempt at a repair. An obstacle on a
	// standby, such as an unplugged cable, says nothing about the files.
	wasInOutage := o.IsInOutage
	switch {
	case service == cluster.ServiceFailing && !allWork:
		if !o.IsInOutage {
			o.IsInOutage, o.FailedAt, o.WasRunning = true, now, allRespond
		}
		o.failingUntil = now
	case service == cluster.ServiceWorks, service == cluster.ServiceIdle && !gs.Recovery.InOutage():
		o.IsInOutage = false
	}
	isDirty = o.IsInOutage != wasInOutage
	if service != cluster.ServiceWorks {
		o.worksSince = time.Time{}
		return isDirty
	}

	if o.worksSince.IsZero() {
		o.worksSince = now
	}
	if !o.provenAt.IsZero() && now.After(o.provenAt) {
		o.isNew, o.provenAt = true, time.Time{}
	}

	// Only a service that works shows its faults. After a restart, they must not look new.
	if !slices.Equal(faults, o.Faults) {
		o.Faults, o.isNew, isDirty = faults, true, true
	}
	return isDirty
}

// observeAccess notes whether the other nodes can use the services. The time in which they cannot does not count as working.
func (o *observation) observeAccess(isUnreachable bool, now time.Time) {
	if isUnreachable == o.isUnreachable {
		return
	}
	o.isUnreachable, o.isNew = isUnreachable, true
	if !o.worksSince.IsZero() {
		o.worksSince = now
	}
}

func (o *observation) observeRun(run *serviceRun, r cluster.ResourceReport, now time.Time) {
	// A start that the checks refuse has failed because of the files as they are now.
	isStarting := r.State == cluster.StateOnlinePending || r.Restart == cluster.RestartIneligible
	if isStarting && !run.isStarting {
		run.startedAt = now
		clear(run.redeployed)
	}
	run.isStarting = isStarting
	if r.State != cluster.StateOnline {
		run.redeploying = ""
		return
	}

	// A WAR file that is copied in place may be complete only after its redeployment has begun, so the end counts too.
	run.onlineAt = now
	if r.Redeploying != run.redeploying {
		for _, application := range []string{run.redeploying, r.Redeploying} {
			if _, isKnown := run.redeployed[application]; application != "" && (isKnown || len(run.redeployed) < maxRedeployed) {
				run.redeployed[application], o.isNew = now, true
			}
		}
	}
	run.redeploying = r.Redeploying
}

// noteProcess adds what a reading has found. The reports show neither a start before this process began nor a reload of Apache.
func (o *observation) noteProcess(resource string, p Process) {
	run := o.runOf(resource)
	run.startedAt, run.reloadedAt = later(run.startedAt, p.StartedAt), later(run.reloadedAt, p.ReloadedAt)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// shiftTimes follows a step of the wall clock, after which an old start could look later than a new change, or the reverse.
func (h *history) shiftTimes(step time.Duration) {
	shift := func(times ...*time.Time) {
		for _, t := range times {
			if !t.IsZero() {
				*t = t.Add(step)
			}
		}
	}

	o := &h.Observed
	shift(&h.settledAt, &o.FailedAt, &o.worksSince, &o.failingUntil, &o.provenAt)
	for i := range o.Faults {
		shift(&o.Faults[i].Since)
	}
	for _, run := range o.runs {
		shift(&run.startedAt, &run.reloadedAt, &run.onlineAt)
		for application, at := range run.redeployed {
			run.redeployed[application] = at.Add(step)
		}
	}
	for key, r := range h.Files {
		shift(&r.Trial.ChangedAt, &r.Trial.LoadedAt, &r.Access.Trial.ChangedAt, &r.Access.Trial.LoadedAt)
		h.Files[key] = r
	}
	h.isDirty = true
}
