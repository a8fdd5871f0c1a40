package drift

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

// This file finds out whether a group has worked or failed with the content of a file. See "Advice" in DESIGN.md.

// provingTime is how long the services must pass their probes before the files that they have loaded count as working.
const provingTime = time.Minute

// A trial is what a member has recorded about the current content of a file.
type trial struct {
	// ChangedAt is zero if the file has not changed since the member began to record this.
	ChangedAt time.Time `json:"changed_at,omitzero"`
	// LoadedAt is when a service first read the content. It is zero before that, and once the content has worked.
	LoadedAt time.Time       `json:"loaded_at,omitzero"`
	Outcome  cluster.Outcome `json:"outcome,omitempty"`
	Lead     time.Duration   `json:"lead_ns,omitempty"` // see cluster.FileChange

	// Worked identifies the latest earlier contents that have worked. The other member may still have one of them.
	Worked []string `json:"worked,omitempty"`
	// IsAdded means that the group has last worked without the file.
	IsAdded bool `json:"is_added,omitempty"`
}

// maxWorkedContents limits trial.Worked, because the inventory of all files must fit into one message.
const maxWorkedContents = 3

// abbreviateSum returns an entry of trial.Worked.
func abbreviateSum(sum string) string { return sum[:min(len(sum), 12)] }

// hasWorkedWith reports whether a member knows that the group has worked with a content of a file. sum is its current content.
func (t trial) hasWorkedWith(content, sum string) bool {
	return content == sum && t.Outcome == cluster.OutcomeWorked || slices.Contains(t.Worked, abbreviateSum(content))
}

func (t trial) hasSameResult(o trial) bool {
	return t.Outcome == o.Outcome && t.Lead == o.Lead && t.LoadedAt.Equal(o.LoadedAt)
}

func (t trial) withSuccess() trial {
	return trial{ChangedAt: t.ChangedAt, Outcome: cluster.OutcomeWorked, Worked: t.Worked}
}

// beginTrial returns the trial of a content that this member has seen appear.
func (h *history) beginTrial(old record, file File) trial {
	// A removal leaves no time behind, and a link or a renamed directory brings a file with an old one.
	changedAt := later(file.changeTime, h.settledAt)
	if file.Sum == absent || file.Sum == removed {
		changedAt = cmp.Or(h.settledAt, time.Now().Round(0))
	}
	next := trial{ChangedAt: changedAt, Outcome: cluster.OutcomeNotLoaded, Worked: old.Trial.Worked, IsAdded: old.Trial.IsAdded}

	isNewFile := old.ID == 0 && !h.settledAt.IsZero()
	switch hasOldWorked := old.Trial.Outcome == cluster.OutcomeWorked; {
	case isNewFile, hasOldWorked && old.Sum == absent:
		next.IsAdded = true
	case hasOldWorked:
		others := slices.DeleteFunc(slices.Clone(next.Worked), func(sum string) bool { return sum == abbreviateSum(old.Sum) })
		next.Worked = append(others[max(0, len(others)+1-maxWorkedContents):], abbreviateSum(old.Sum))
	}

	if next.hasWorkedWith(file.Sum, file.Sum) || next.IsAdded && file.Sum == absent {
		return next.withSuccess()
	}
	return next
}

// A fileUse says how the services read a file.
type fileUse struct {
	resource     string // It is empty if any service may read the file.
	application  string // the name of the application to which the file belongs, or ""
	readBy       string // the application whose redeployment reads the file, or ""
	needsRestart bool
	needsReload  bool
	isPage       bool
	isDocBase    bool // It is the WAR file that a docBase names outside the appBase.
}

// findUse describes the file with a key, which need not exist.
func (r *reading) findUse(key string) fileUse {
	path := r.path(key)
	use := fileUse{resource: r.identify(key).Resource, isPage: filetype.Of(path).Is(filetype.Page)}

	var programs []string
	for _, in := range r.installations {
		for _, app := range in.Applications {
			if !app.IsStatic {
				programs = append(programs, app.Name)
			}
		}
		if in.Resource != use.resource {
			continue
		}
		use.needsRestart = in.NeedsRestartAfterChange(path) && !r.Files[key].isDeployed
		use.isPage = use.isPage || in.HasPasswords(path) // Apache reads these for each request too.
		use.needsReload = in.Kind == installation.Apache && !use.needsRestart && !use.isPage

		// An application whose WAR file was removed is no longer listed.
		if strings.EqualFold(filepath.Ext(path), ".war") {
			use.application = strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
		}
		isPart := func(app installation.Application) bool {
			return fsutil.IsBeneath(path, app.Source) || fsutil.IsBeneath(path, app.Unpacked)
		}
		if i := slices.IndexFunc(in.Applications, isPart); i >= 0 {
			app := in.Applications[i]
			use.application = app.Name
			use.isDocBase = app.DeclaredIn != "" && path == app.Source && !fsutil.IsBeneath(path, app.AppBase.Dir)
		}
	}

	// Nothing shows which of several applications reads a file outside them.
	use.readBy = use.application
	if use.readBy == "" && len(programs) == 1 {
		use.readBy = programs[0]
	}
	return use
}

// findLoad returns the earliest known time at which a service has read a change, or the zero time.
func (o *observation) findLoad(use fileUse, changedAt time.Time) time.Time {
	var times []time.Time
	for resource, run := range o.runs { // order-free: computes a minimum
		if use.resource != "" && resource != use.resource {
			continue
		}
		times = append(times, run.startedAt)
		if use.needsRestart {
			continue
		}

		// Tomcat has tried an application that it reports as failed, however briefly.
		times = append(times, run.reloadedAt, run.redeployed[use.readBy], o.failsSince(servicePart{Resource: resource, Application: use.application}))
		if use.isPage && run.onlineAt.After(changedAt) {
			times = append(times, changedAt)
		}
	}

	times = slices.DeleteFunc(times, func(t time.Time) bool { return t.IsZero() || t.Before(changedAt) })
	if len(times) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// findFault returns when a part of the services began to fail that a change may concern, or the zero time. That is the
// application of the file, and any part that has begun to fail since the change, except another application.
func (o *observation) findFault(use fileUse, changedAt time.Time) (since time.Time) {
	for _, f := range o.Faults {
		isOwn := f.Application != "" && f.Application == use.application && f.Resource == use.resource
		isOfOther := f.Application != "" && !isOwn && use.application != ""
		if isOwn || !isOfOther && f.Since.After(changedAt) {
			since = later(since, f.Since)
		}
	}
	return since
}

// judge returns a trial with the outcome that follows from the observation.
func (o *observation) judge(t trial, use fileUse, changedAt, now time.Time) trial {
	t.LoadedAt = cmp.Or(t.LoadedAt, o.findLoad(use, changedAt))
	isLoaded, works := !t.LoadedAt.IsZero(), o.service == cluster.ServiceWorks
	faultAt := o.findFault(use, changedAt)

	// An application can read a file whenever it likes, so wrong responses directly after a change count against that too.
	directlyPrecedes := func(failedAt time.Time) bool {
		lead := failedAt.Sub(changedAt)
		return !use.needsRestart && 0 <= lead && lead < provingTime
	}
	hasPartlyFailed := works && !faultAt.IsZero() && (isLoaded || directlyPrecedes(faultAt))
	hasFailed := isLoaded && !o.failingUntil.Before(t.LoadedAt) || !works && o.WasRunning && directlyPrecedes(o.FailedAt)

	if works && isLoaded && faultAt.IsZero() && !o.isUnreachable {
		provenAt := later(o.worksSince, t.LoadedAt).Add(provingTime)
		if now.After(provenAt) {
			return t.withSuccess()
		}
		o.provenAt = later(o.provenAt, provenAt)
	}

	switch {
	case hasPartlyFailed:
		t.Outcome, t.Lead = cluster.OutcomePartlyFailed, faultAt.Sub(changedAt)

	// Tomcat logs a failed deployment before the probes notice it, so that was the beginning.
	case hasFailed && !faultAt.IsZero() && faultAt.Before(o.FailedAt):
		t.Outcome, t.Lead = cluster.OutcomeFailed, faultAt.Sub(changedAt)
	case hasFailed:
		t.Outcome, t.Lead = cluster.OutcomeFailed, o.FailedAt.Sub(changedAt)

	// A failure stays on record until the content has worked. A mere suspicion ends as soon as everything works.
	case t.Outcome.IsFailure() && !works, t.Outcome == cluster.OutcomeFailed && isLoaded:
	case isLoaded:
		t.Outcome, t.Lead = cluster.OutcomeLoaded, 0
	default:
		t.Outcome, t.Lead = cluster.OutcomeNotLoaded, 0
	}
	return t
}

// judgeFiles records the outcomes that a fresh reading shows, and completes the reading with them.
func (h *history) judgeFiles(local *reading, now time.Time) {
	o := &h.Observed
	for resource, process := range local.processes {
		o.noteProcess(resource, process)
	}
	for key := range local.Files {
		h.judgeAccess(local, key, now)
		file := local.Files[key]
		r, isRecorded := h.Files[key]
		if !isRecorded || r.Sum != file.Sum {
			continue
		}

		if before := r.Trial; before.Outcome != cluster.OutcomeWorked {
			// Nothing shows whether a running service has picked up a change from before the records. It probably has.
			use := local.findUse(key)
			if before.ChangedAt.IsZero() && !use.needsRestart && o.service == cluster.ServiceWorks {
				r.Trial.LoadedAt = cmp.Or(before.LoadedAt, now)
			}
			r.Trial = o.judge(r.Trial, use, cmp.Or(before.ChangedAt, file.changeTime), now)

			if r.Origin != OriginTracked && r.Trial.Outcome.IsFailure() { // The file has differed from the beginning.
				r.Trial.Outcome, r.Trial.Lead = cluster.OutcomeLoaded, 0
			}
			h.Files[key], h.isDirty = r, h.isDirty || !r.Trial.hasSameResult(before)
		}

		file.Trial = r.Trial
		file.Trial.LoadedAt = time.Time{} // The other member has another clock.
		local.Files[key] = file
	}
}

// adoptOutcome marks the local file as working if its content has worked on the other member, or if both members have had
// that content since the first comparison. isEqual means that the two files are the same, apart from values such as jvmRoute.
func (h *history) adoptOutcome(key string, there File, isEqual bool) {
	r := h.Files[key]
	content := r.Sum
	if isEqual {
		content = there.Sum
	}
	wasAlwaysEqual := isEqual && r.Trial.ChangedAt.IsZero() && there.Trial.ChangedAt.IsZero()
	if r.ID != 0 && r.Trial.Outcome != cluster.OutcomeWorked && (wasAlwaysEqual || there.Trial.hasWorkedWith(content, there.Sum)) {
		r.Trial = r.Trial.withSuccess()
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
