package incident

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

const (
	// settleDelay is the least time between the opening of an incident and a delayed notification. A failure is often
	// detected long after it began, and the failover that follows should get the chance to end the outage first.
	settleDelay = 5 * time.Second
	// newLeaderDelay is how long a new leader waits for current reports before it sends a delayed notification.
	newLeaderDelay = 2 * time.Second
	// aftermathDelay is how long the related incidents stay quiet after a notified incident was resolved. It gives a
	// machine time to finish its boot and a service time to start.
	aftermathDelay = 2 * time.Minute
	// A warning that returns within flappingWindow of a notified one is notified only if it lasts for flappingDelay.
	flappingWindow = 10 * time.Minute
	flappingDelay  = time.Minute
	// rewordInterval limits how often a change in the details of a cause is written to the Raft log.
	rewordInterval = 10 * time.Second
	// maxWait is longer than any delay in this package or the catalog. A longer wait means that the clock was set back.
	maxWait = 2 * time.Hour
)

// A Finding is a condition together with what the leader knows about its circumstances.
type Finding struct {
	Condition
	// CoveredBy lists the incidents that describe the same event. While one of them is open, this one is not notified.
	CoveredBy []Key
	// Muted means that no notification is due, because maintenance mode is on or a node has sent the alert itself.
	Muted bool
	// NotBefore postpones the notification of a problem that is expected to be brief, such as a reboot.
	NotBefore time.Time
	// Periods lists the downtime that has not been recorded yet, in chronological order.
	Periods []Period
	// IsCertain means that the condition cannot be a passing error of observation, so Kind.RaiseAfter does not apply.
	IsCertain bool
	// MayFluctuate means that the arguments come from outside the core. Changes are then recorded only now and then.
	MayFluctuate bool
	// End is set if the condition has already ended, because no leader was there to see it or it was very short.
	End time.Time
}

// Input is what Track needs besides the log.
type Input struct {
	// Findings lists everything that is known to be wrong. Of several findings with the same key, the first one counts.
	Findings []Finding
	// Unobserved holds the open incidents whose condition cannot be checked now, for example because their node is
	// unreachable. They stay as they are.
	Unobserved map[Key]bool
	// PauseTolerance is the longest pause that must not cause a notification.
	PauseTolerance time.Duration
	// LeaderSince is when this leader was elected. What it knows is incomplete at first.
	LeaderSince time.Time
	Now         time.Time
}

// Track compares the log with what is wrong now. It returns the changes that bring the log up to date, and the time at
// which it has to be called again even if the input stays the same, or zero.
//
// Track is level-triggered and has no memory besides the log, so a new leader continues where the previous one stopped.
func Track(log Log, in Input) (changes []Change, wake time.Time) {
	if len(log.Open) == 0 && len(in.Findings) == 0 {
		return nil, time.Time{}
	}
	t := &tracker{log: log, input: in, now: in.Now, byKey: make(map[Key]*entry, len(log.Open))}
	for _, open := range log.Open {
		t.add(&entry{before: open, Incident: open})
	}
	t.applyFindings()
	for _, e := range t.entries {
		if e.finding == nil && !in.Unobserved[e.Key()] {
			e.markEnded(t.now)
		}
		t.resolveIfDue(e)
	}
	for _, e := range t.entries {
		t.quietenAfterCoveringIncident(e)
	}
	for _, e := range t.entries {
		t.alertIfDue(e)
	}
	for _, e := range t.entries {
		if e.Resolved {
			e.notify = e.Notified || t.isMissedOutage(e)
		}
	}
	return t.collectChanges(), t.wake
}

// tracker holds the intermediate results of one call to Track.
type tracker struct {
	log     Log
	input   Input
	now     time.Time
	entries []*entry
	byKey   map[Key]*entry
	wake    time.Time
}

// entry is an incident that is open or is being opened.
type entry struct {
	Incident
	before  Incident // as it is in the log; its ID is 0 for a new incident
	finding *Finding // nil if the condition is not listed
	notify  bool     // a notification is due now
}

func (t *tracker) add(e *entry) {
	t.entries = append(t.entries, e)
	t.byKey[e.Key()] = e
}

// isPending reports whether a time is still to come, and requests a call for that time if so.
func (t *tracker) isPending(at time.Time) bool {
	if left := at.Sub(t.now); left <= 0 || left > maxWait {
		return false
	}
	if t.wake.IsZero() || at.Before(t.wake) {
		t.wake = at
	}
	return true
}

func (t *tracker) applyFindings() {
	lastID := t.log.LastID
	for i := range t.input.Findings {
		f := &t.input.Findings[i]
		e := t.byKey[f.Key()]
		switch {
		case e == nil && t.hasLastedLongEnough(f):
			lastID++
			e = &entry{Incident: t.newIncident(lastID, f)}
			t.add(e)
		case e == nil, e.finding != nil:
			continue
		}
		e.finding = f
		e.update(f, t.now)
	}
}

// hasLastedLongEnough applies Kind.RaiseAfter.
func (t *tracker) hasLastedLongEnough(f *Finding) bool {
	raiseAfter := f.Kind().RaiseAfter
	switch {
	case f.IsCertain || f.Since.IsZero() || f.Since.After(t.now):
		return true
	case !f.End.IsZero():
		return f.End.Sub(f.Since) >= raiseAfter
	}
	return !t.isPending(f.Since.Add(raiseAfter))
}

func (t *tracker) newIncident(id uint64, f *Finding) Incident {
	in := Incident{ID: id, Condition: f.Condition, Updated: t.now}
	if in.Since.IsZero() || in.Since.After(t.now) {
		in.Since = t.now
	}
	kind := f.Kind()
	if kind.NotifyAfter > 0 {
		in.QuietUntil = t.now.Add(settleDelay)
	}
	if kind.Severity != catalog.Critical && t.wasNotifiedRecently(f.Key()) {
		in.QuietUntil = t.now.Add(flappingDelay)
	}
	return in
}

func (t *tracker) wasNotifiedRecently(key Key) bool {
	return slices.ContainsFunc(t.log.Recent, func(old Incident) bool {
		return old.Notified && old.Key() == key && t.now.Sub(old.End).Abs() < flappingWindow
	})
}

// update brings an incident in line with its finding.
func (e *entry) update(f *Finding, now time.Time) {
	e.End = f.End
	e.Downtime = e.Downtime.with(f.Periods)
	e.QuietUntil = latest(e.QuietUntil, f.NotBefore)
	e.Excused = e.Excused || f.Muted
	if !f.End.IsZero() {
		e.Downtime = e.Downtime.endedAt(f.End)
	}
	if len(e.Downtime.Periods) > 0 && e.Downtime.Periods[0].From.Before(e.Since) {
		e.Since = e.Downtime.Periods[0].From
	}
	current := f.Condition
	current.Since = e.Since
	onlyDetailsDiffer := f.MayFluctuate || current.Cause.Code == e.Cause.Code && current.Args.Equal(e.Args)
	canWait := onlyDetailsDiffer && !e.isDownAgain() && now.Sub(e.Updated).Abs() < rewordInterval
	if current.Equal(e.Condition) || canWait {
		return
	}
	e.Condition = current
	e.Updated = now
}

// markEnded notes that the condition is no longer present.
func (e *entry) markEnded(now time.Time) {
	if e.End.IsZero() {
		e.End = latest(now, e.Since)
		e.Downtime = e.Downtime.endedAt(now)
	}
}

func (t *tracker) resolveIfDue(e *entry) {
	if e.End.IsZero() {
		return
	}
	if worse := t.byKey[Key{e.Kind().WorsensTo, e.Subject}]; worse != nil && worse.IsActive() {
		return
	}
	delay := e.Kind().ResolveAfter
	clockWasSetBack := e.End.After(t.now)
	e.Resolved = clockWasSetBack || !t.isPending(e.End.Add(delay))
}

// quietenAfterCoveringIncident excuses e if an incident that covers it was notified, and starts the aftermath delay
// when that one is resolved.
func (t *tracker) quietenAfterCoveringIncident(e *entry) {
	if e.finding == nil || e.Notified {
		return
	}
	for _, key := range e.finding.CoveredBy {
		cover := t.byKey[key]
		if cover == nil || !cover.Notified {
			continue
		}
		e.Excused = true
		if cover.Resolved {
			e.QuietUntil = latest(e.QuietUntil, t.now.Add(aftermathDelay))
		}
	}
}

// alertIfDue notifies the start of an incident once it has lasted long enough.
func (t *tracker) alertIfDue(e *entry) {
	if !t.isAlertDue(e, e.Kind()) {
		return
	}
	e.Notified = true
	e.notify = true
	e.Cause = e.finding.Cause
	t.recordRelated(e)
}

// isMissedOutage reports whether an outage deserved a notification but was over before one could be sent, for example
// after a power failure of all machines.
func (t *tracker) isMissedOutage(e *entry) bool {
	return !e.Excused && len(e.Downtime.Periods) > 0 && e.Downtime.Total(t.now) >= t.notifyDelay(e.Kind())
}

func (t *tracker) isAlertDue(e *entry, kind catalog.Kind) bool {
	if kind.Severity == catalog.Info || e.Notified || !e.IsActive() {
		return false
	}
	if e.finding == nil || e.finding.Muted || t.isCovered(e) {
		return false
	}
	lasted := t.now.Sub(e.Since)
	if len(e.Downtime.Periods) > 0 {
		lasted = e.Downtime.Total(t.now)
	}
	due := latest(e.QuietUntil, t.now.Add(t.notifyDelay(kind)-max(0, lasted)))
	if kind.NotifyAfter > 0 {
		due = latest(due, t.input.LeaderSince.Add(newLeaderDelay))
	}
	return !t.isPending(due)
}

// notifyDelay returns how long an incident must last to be notified.
func (t *tracker) notifyDelay(kind catalog.Kind) time.Duration {
	if kind.NotifyAfter == 0 {
		return 0
	}
	const margin = time.Second // A pause of exactly the tolerated length takes a moment to wear off.
	return max(kind.NotifyAfter, t.input.PauseTolerance+margin)
}

// isCovered reports whether another incident has been or may still be notified for the same event.
func (t *tracker) isCovered(e *entry) bool {
	return slices.ContainsFunc(e.finding.CoveredBy, func(key Key) bool {
		cover := t.byKey[key]
		if cover == nil || cover.Resolved {
			return false
		}
		isMuted := cover.finding != nil && cover.finding.Muted
		return cover.Notified || cover.IsActive() && !isMuted
	})
}

// recordRelated notes which other incidents the notification for e stands for.
func (t *tracker) recordRelated(e *entry) {
	for _, key := range e.finding.CoveredBy {
		if cover := t.byKey[key]; cover != nil && !cover.Notified {
			cover.Excused = true // It ended too soon to be notified, and this notification describes the event.
		}
	}
	var related []catalog.Code
	for _, other := range t.entries {
		if other.finding != nil && slices.Contains(other.finding.CoveredBy, e.Key()) {
			related = append(related, other.Code)
		}
	}
	slices.Sort(related)
	e.Related = slices.Compact(related)
}

// isDownAgain reports whether another outage has joined an open incident.
func (e *entry) isDownAgain() bool {
	earlier, periods := e.before.Downtime.Periods, e.Downtime.Periods
	if len(earlier) == 0 {
		return false
	}

	// The leader may learn of the end of one outage together with the start of the next.
	start := len(periods) - 1
	if e.before.IsActive() {
		start = IndexOfLatestOutage(periods)
	}
	return periods[start].From.After(earlier[len(earlier)-1].From)
}

func (t *tracker) collectChanges() []Change {
	var changes []Change
	for _, e := range t.entries {
		c := Change{Incident: e.Incident, Notify: e.notify}
		switch {
		case e.Resolved:
			c.Transition = Resolved
		case e.before.ID == 0 || e.isDownAgain():
			c.Transition = Opened
		case e.notify:
			c.Transition = Alerted
		case e.Incident.equal(e.before):
			continue
		}
		changes = append(changes, c)
	}
	return changes
}

// Apply returns the log after the changes, which must have been computed from this revision of the log.
func (l Log) Apply(changes []Change) Log {
	changed := make(map[uint64]Incident, len(changes))
	all := slices.Clone(l.Open)
	for _, c := range changes {
		changed[c.Incident.ID] = c.Incident
		if c.Incident.ID > l.LastID {
			l.LastID = c.Incident.ID
			all = append(all, c.Incident)
		}
	}
	l.Open = nil
	l.Recent = slices.Clip(l.Recent) // Appending must not write to the array of an earlier revision.
	for _, in := range all {
		if next, ok := changed[in.ID]; ok {
			in = next
		}
		if in.Resolved {
			l.Recent = append(l.Recent, in)
		} else {
			l.Open = append(l.Open, in)
		}
	}
	l.Recent = l.Recent[max(0, len(l.Recent)-MaxRecent):]
	l.Revision++
	return l
}

// equal compares two versions of the same incident.
func (in Incident) equal(o Incident) bool {
	return in.Condition.Equal(o.Condition) && in.End.Equal(o.End) && in.QuietUntil.Equal(o.QuietUntil) &&
		in.Excused == o.Excused && in.Downtime.equal(o.Downtime)
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
