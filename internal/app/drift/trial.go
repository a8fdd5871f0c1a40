package drift

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

// This file finds out whether a group has worked or failed with the content of a file. A member notes when its services have
// read their files and how they have fared since, and compares that with the time of the change. All times are from this
// member's wall clock.

// provingTime is how long the services must pass their probes before the files that they have loaded count as working.
const provingTime = time.Minute

// loadTimes says up to when a service has picked up changes. A file that was changed before the time for its kind is loaded.
type loadTimes struct {
	start  time.Time // The service reads all files when it starts.
	reload time.Time // A reload of Apache or a redeployment by Tomcat reads all but those that need a restart.
	page   time.Time // Pages are read when they are requested.
}

// A serviceRun is what this member has observed of one service.
type serviceRun struct {
	loaded loadTimes // as of now
	proven loadTimes // The services have worked for provingTime with what was loaded then.
	failed loadTimes // as of the latest failure

	isStarting  bool
	redeploying string
}

// A fault is a part of a service that fails while the rest works. One of the two names is set.
type fault struct {
	resource string
	part     string // a key of cluster.ResourceReport.FailedParts
	probe    string
}

// An observation is what this process has seen of the services of one group.
type observation struct {
	service cluster.ServiceCondition
	runs    map[string]serviceRun // by resource
	faults  map[fault]time.Time   // when each was first seen

	worksSince time.Time // zero unless the services work
	failedAt   time.Time // when the latest failure began
	isInOutage bool      // That failure has not ended, although a service may be starting.
	hasWorked  bool      // The services have worked at some time since this process began.

	// isNew means that the next reading may find another outcome, or that the advice needs a current comparison.
	isNew bool
}

// observe notes this member's report on a group.
func (o *observation) observe(g cluster.GroupPolicy, gs cluster.GroupState, node string, report cluster.GroupReport, now time.Time) {
	service := cluster.AssessServices(g, gs, node, report, now)
	isRunning := service != cluster.ServiceUnknown && service != cluster.ServiceIdle && service != cluster.ServiceStopped
	o.isNew = o.isNew || isRunning && service != o.service
	o.service = service

	// An outage lasts through restarts and moves, so that an edit in between counts as an attempt at a repair.
	switch {
	case service == cluster.ServiceWorks:
		o.isInOutage, o.hasWorked = false, true
	case service == cluster.ServiceFailing && !o.isInOutage:
		o.isInOutage, o.failedAt = true, now
	case service == cluster.ServiceIdle && !gs.Recovery.InOutage():
		o.isInOutage = false
	}
	if service != cluster.ServiceWorks {
		o.worksSince = time.Time{}
	} else if o.worksSince.IsZero() {
		o.worksSince = now
	}

	faults := map[fault]time.Time{}
	for _, res := range g.ServicesOn(gs, node) {
		r := report.Resources[res.Name]
		o.observeRun(res.Name, r, now)
		for part := range r.FailedParts {
			faults[fault{resource: res.Name, part: part}] = now
		}
		for _, probe := range r.FailedProbes {
			faults[fault{resource: res.Name, probe: probe}] = now
		}
	}

	// A restart hides the faults for a moment. They must not look new afterwards.
	if service == cluster.ServiceWorks {
		for f, since := range o.faults {
			if _, persists := faults[f]; persists {
				faults[f] = since
			}
		}
		o.isNew = o.isNew || !maps.Equal(faults, o.faults)
		o.faults = faults
	}
}

func (o *observation) observeRun(resource string, r cluster.ResourceReport, now time.Time) {
	run := o.runs[resource]
	before := run

	// A start that the checks refuse has failed because of the files as they are now.
	isStarting := r.State == cluster.StateOnlinePending || r.Restart == cluster.RestartIneligible
	if isStarting && !run.isStarting {
		run.loaded.start = now
	}
	if r.Redeploying != run.redeploying && r.State == cluster.StateOnline {
		run.loaded.reload = now
	}
	run.isStarting, run.redeploying = isStarting, r.Redeploying
	if r.State == cluster.StateOnline {
		run.loaded.page = now
	}

	provenBefore := now.Add(-provingTime)
	switch {
	case o.service == cluster.ServiceFailing:
		run.failed = run.loaded
	case o.service == cluster.ServiceWorks && !o.worksSince.After(provenBefore):
		run.proven.page = provenBefore
		if run.loaded.start.Before(provenBefore) {
			run.proven.start = run.loaded.start
		}
		if run.loaded.reload.Before(provenBefore) {
			run.proven.reload = run.loaded.reload
		}
	}

	o.isNew = o.isNew || !run.failed.hasSameRun(before.failed) || !run.proven.hasSameRun(before.proven)
	o.runs[resource] = run
}

func (t loadTimes) hasSameRun(o loadTimes) bool {
	return t.start.Equal(o.start) && t.reload.Equal(o.reload)
}

// noteProcess adds what a reading has found. The reports show neither a start before this process began nor a reload of Apache.
func (o *observation) noteProcess(resource string, p Process) {
	// The start times of processes are computed, so they vary a little from one reading to the next.
	advance := func(t *time.Time, found time.Time) {
		if found.Sub(*t) > startTolerance {
			*t = found
		}
	}
	run := o.runs[resource]
	advance(&run.loaded.start, p.StartedAt)
	advance(&run.loaded.reload, p.ReloadedAt)
	o.runs[resource] = run
}

// A fileUse says how the services read a file.
type fileUse struct {
	resource     string // It is empty if any service may read the file.
	application  string // the name of the application to which the file belongs, or ""
	needsRestart bool
	isPage       bool
}

// findUse describes the file with a key, which need not exist.
func (r *reading) findUse(key string) fileUse {
	path := r.path(key)
	extension := strings.ToLower(filepath.Ext(path))
	use := fileUse{resource: r.identify(key).Resource, isPage: slices.Contains(pageExtensions, extension)}
	for _, in := range r.installations {
		if in.Resource != use.resource {
			continue
		}
		use.needsRestart = in.NeedsRestartAfterChange(path)

		// An application whose WAR file was removed is no longer listed.
		if extension == ".war" {
			use.application = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
		}
		isPart := func(app installation.Application) bool {
			return fsutil.IsBeneath(path, app.Source) || fsutil.IsBeneath(path, app.Unpacked)
		}
		if i := slices.IndexFunc(in.Applications, isPart); i >= 0 {
			use.application = in.Applications[i].Name
		}
	}
	return use
}

// hasLoaded reports whether a service had read a change according to the times that pick selects.
func (o *observation) hasLoaded(use fileUse, changedAt time.Time, pick func(serviceRun) loadTimes) bool {
	for resource, run := range o.runs { // order-free: any match counts
		if use.resource != "" && resource != use.resource {
			continue
		}
		t := pick(run)
		switch {
		case changedAt.Before(t.start):
			return true
		case use.needsRestart:
		case changedAt.Before(t.reload), use.isPage && changedAt.Before(t.page):
			return true
		}
	}
	return false
}

// mayHaveCaused is hasLoaded for a failure that began at a time. An application can read a file whenever it likes, so a change
// directly before the failure counts too, unless the file is known to need a restart.
func (o *observation) mayHaveCaused(use fileUse, changedAt, failedAt time.Time, pick func(serviceRun) loadTimes) bool {
	lead := failedAt.Sub(changedAt)
	return o.hasLoaded(use, changedAt, pick) || !use.needsRestart && 0 <= lead && lead < provingTime
}

// findFault returns when a part of the services began to fail that a change may concern, or the zero time. That is the
// application of the file, and any part that has begun to fail since the change, except another application.
func (o *observation) findFault(use fileUse, changedAt time.Time) (since time.Time) {
	for f, began := range o.faults { // order-free: computes a maximum
		isApplication := f.part != "" && !strings.HasPrefix(f.part, ":")
		isOwn := isApplication && f.part == use.application && f.resource == use.resource
		isOfOther := isApplication && !isOwn && use.application != ""
		if (isOwn || !isOfOther && began.After(changedAt)) && began.After(since) {
			since = began
		}
	}
	return since
}

// A trial is what a member has recorded about the current content of a file.
type trial struct {
	// ChangedAt is zero if the file has not changed since the member began to record this.
	ChangedAt time.Time       `json:"changed_at,omitzero"`
	Outcome   cluster.Outcome `json:"outcome,omitempty"`
	Lead      time.Duration   `json:"lead_ns,omitempty"` // see cluster.FileChange
	// Worked identifies the latest earlier contents that have worked. The other member may still have one of them.
	Worked []string `json:"worked,omitempty"`
}

// maxWorkedContents limits trial.Worked, because the inventory of all files must fit into one message.
const maxWorkedContents = 3

// abbreviateSum returns an entry of trial.Worked.
func abbreviateSum(sum string) string { return sum[:min(len(sum), 12)] }

// hasWorkedWith reports whether a member knows that the group has worked with a content of a file. sum is its current content.
func (t trial) hasWorkedWith(content, sum string) bool {
	return content == sum && t.Outcome == cluster.OutcomeWorked || slices.Contains(t.Worked, abbreviateSum(content))
}

// afterChange returns the trial of the content that replaces the one with oldSum.
func (t trial) afterChange(oldSum, newSum string, changedAt time.Time) trial {
	next := trial{ChangedAt: changedAt, Outcome: cluster.OutcomeNotLoaded, Worked: t.Worked}
	if old := abbreviateSum(oldSum); t.Outcome == cluster.OutcomeWorked {
		// Once users have had a file, it no longer counts that the group has worked without it.
		others := slices.DeleteFunc(slices.Clone(t.Worked), func(sum string) bool { return sum == old || sum == absent })
		next.Worked = append(others[max(0, len(others)+1-maxWorkedContents):], old)
	}
	if next.hasWorkedWith(newSum, newSum) {
		next.Outcome = cluster.OutcomeWorked
	}
	return next
}

// judge returns a trial with the outcome that follows from the observation.
func (o *observation) judge(t trial, use fileUse, changedAt time.Time) trial {
	loaded := func(run serviceRun) loadTimes { return run.loaded }
	failed := func(run serviceRun) loadTimes { return run.failed }
	proven := func(run serviceRun) loadTimes { return run.proven }
	faultAt := o.findFault(use, changedAt)

	// A new agent does not know when a failure began that its predecessor has recorded.
	hasFailed := t.Outcome.IsFailure()
	if hasFailed && !o.hasWorked {
		return t
	}

	switch {
	case faultAt.IsZero() && o.hasLoaded(use, changedAt, proven):
		t.Outcome, t.Lead = cluster.OutcomeWorked, 0
	case o.service == cluster.ServiceWorks && !faultAt.IsZero() && o.mayHaveCaused(use, changedAt, faultAt, loaded):
		t.Outcome, t.Lead = cluster.OutcomePartlyFailed, faultAt.Sub(changedAt)

	// A failure that had ended before the change says nothing about it.
	case (o.isInOutage || o.failedAt.After(changedAt)) && o.mayHaveCaused(use, changedAt, o.failedAt, failed):
		// Tomcat logs a failed deployment before the probes notice it, so that was the beginning.
		if faultAt.IsZero() || faultAt.After(o.failedAt) {
			faultAt = o.failedAt
		}
		t.Outcome, t.Lead = cluster.OutcomeFailed, faultAt.Sub(changedAt)

	// A failure stays on record until the content has worked. A part that works again has shown that much.
	case t.Outcome == cluster.OutcomeFailed, hasFailed && o.service != cluster.ServiceWorks:
	case o.hasLoaded(use, changedAt, loaded):
		t.Outcome, t.Lead = cluster.OutcomeLoaded, 0
	default:
		t.Outcome, t.Lead = cluster.OutcomeNotLoaded, 0
	}
	return t
}

// adoptOutcome notes that a content has worked if it has worked on another member, or if the members have had it since the
// cluster first looked. isEqual means that the files differ at most in their per-node values.
func (h *history) adoptOutcome(key string, there File, isEqual bool) {
	r := h.Files[key]
	content := r.Sum
	if isEqual {
		content = there.Sum
	}
	wasAlwaysEqual := isEqual && r.Trial.ChangedAt.IsZero() && there.Trial.ChangedAt.IsZero()
	if r.ID != 0 && r.Trial.Outcome != cluster.OutcomeWorked && (wasAlwaysEqual || there.Trial.hasWorkedWith(content, there.Sum)) {
		r.Trial.Outcome, r.Trial.Lead = cluster.OutcomeWorked, 0
		h.Files[key], h.isDirty = r, true
	}
}

// noteEqualValues is adoptOutcome for two files whose checksums differ only because of their per-node values.
func (det *Detector) noteEqualValues(group, key string, here, there File) {
	det.mu.Lock()
	defer det.mu.Unlock()
	if h := det.histories[group]; h != nil && h.Files[key].Sum == here.Sum {
		h.adoptOutcome(key, there, true)
	}
}

// judgeFiles records the outcomes that a fresh reading shows, and completes the reading with them.
func (h *history) judgeFiles(local *reading, o *observation) {
	for resource, process := range local.processes {
		o.noteProcess(resource, process)
	}
	for key, file := range local.Files {
		r, isRecorded := h.Files[key]
		if !isRecorded || r.Sum != file.Sum {
			continue
		}

		if r.Trial.Outcome != cluster.OutcomeWorked {
			changedAt := r.Trial.ChangedAt
			if changedAt.IsZero() {
				changedAt = file.changeTime
			}
			judged := o.judge(r.Trial, local.findUse(key), changedAt)
			if judged.Outcome.IsFailure() && r.Origin != OriginTracked { // Nothing has changed.
				judged = r.Trial
				judged.Outcome = cluster.OutcomeLoaded
			}
			h.isDirty = h.isDirty || judged.Outcome != r.Trial.Outcome || judged.Lead != r.Trial.Lead
			r.Trial = judged
			h.Files[key] = r
		}
		file.Trial = r.Trial
		local.Files[key] = file
	}
}
