package reconcile

import (
	"cmp"
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// MinRecordedOutage is the longest outage that is not recorded in the history. An outage that counted as a failure is always
// recorded.
const MinRecordedOutage = time.Second

// quietFor is how long further outages that ended automatically are only counted: a check that fails now and then must
// not fill the history.
const quietFor = 10 * time.Minute

// notable is the duration from which an outage is always recorded, however soon it follows another.
const notable = 10 * time.Second

// lasting is how long an outage goes on until the history says so. It is shorter than what a message waits for a group
// that is on its way (package notify): if the message says that clients are not served, their end is told as well.
const lasting = 8 * time.Second

// Outage is a time in which a service did not serve, and after which it serves again on the same node (E1). One that
// ends with a change of owner has an event of its own.
type Outage struct {
	// ReadyStart is when the newest run that has passed its probes was started; zero: none is known. Other probes, and the next
	// agent, give that run no more time to start.
	ReadyStart time.Time

	owned  time.Time // since when this process holds a lease for the newest epoch: earlier clients were not this node's
	since  time.Time // the first bad sign; zero: none
	why    string    // the newest reason
	failed bool      // it counted as a failure
	told   time.Time // when the last one that ended automatically was recorded
	more   int       // since then
	open   bool      // it was recorded that this one goes on
	anew   bool      // the resource is about to start with new settings
	dark   bool      // it is part of a longer one of the whole group
	spared time.Time // when a maintenance last covered it, in which nobody is woken; zero: that is long ago

	well    time.Time // when it last served, whoever owned the group
	arrives bool      // the group has come, and it still starts here
	wrong   streak    // it gives wrong answers while it starts
	doubt   doubt
}

// interrupted reports whether clients wait for a start that nobody has ordered, although no failure was seen: the lease
// had expired and has come back, or the agent is new. What that one finds may have served all the time, so it counts
// only if it deploys or refuses its probes.
func interrupted(m *Machine, verdict health.Status) bool {
	deploys := m.status.Pending && !m.status.Progress.IsZero() && m.leased && m.outage.since.IsZero()
	own := m.doing == ActStart || !m.used
	return m.Needed && (deploys || starts(m, verdict) && (own || m.fold.HasFailedSinceStart() && !m.fold.OnlyUnprovenProbesFail()))
}

// account notes the beginning and the end of an outage. It comes after judge.
func (m *Machine) account() {
	defer m.recordOpenOutage()
	verdict, why := m.fold.Status(m.now)
	if m.outage.doubt.due(doubted(m, verdict) && m.leased && m.failure == "" && m.doing == "" && m.status.Running, m.now) {
		m.out.Steps = append(m.out.Steps, cluster.Step{Kind: cluster.StepProbeNeverPassed, Why: why, For: lasting})
	}
	runs := m.status.Running && m.doing == "" // else the results are those of the former start
	erring := m.outage.wrong.lasts(runs && verdict == health.Starting && m.fold.HasWrongResponse(), m.now)
	switch {
	case m.failure != "":
		m.outage.ill(m.now, m.sign, m.failure)
		m.outage.failed = true
	case m.isFrozen():
		m.outage.ill(m.now, time.Time{}, "it was frozen because the lease had expired")
	//safeguard:planned-start-untold
	case erring && awaited(m, verdict):
		m.outage.ill(m.now, m.outage.owned, why)
		m.outage.arrives = true
	case m.rescued && awaited(m, verdict): // for a planned start that only takes its time nobody is woken
		m.outage.ill(m.now, m.outage.owned, cluster.HadToStart)
		m.outage.arrives = true
	case m.outage.dark && starts(m, verdict): // nobody has planned that one either
		m.outage.ill(m.now, time.Time{}, "it started again after a time without a majority")
		m.outage.arrives = true
	case interrupted(m, verdict):
		m.outage.ill(m.now, time.Time{}, "it started again: by hand, or after a time without a lease or an agent")
	case m.doing != "" || !m.known:
	case m.status.ManualStop && !(m.heeded && m.outage.since.IsZero()):
		m.outage.ill(m.now, time.Time{}, "it was stopped by hand")
		m.outage.failed = true
	// With progress it deploys: that is a start.
	case !m.status.Running && m.status.Pending && m.expected && !m.Address && m.status.Progress.IsZero():
		m.outage.ill(m.now, time.Time{}, "it does not run: "+m.status.Detail)
	case !m.status.Running:
		//safeguard:outage-ends-with-settings
		if !m.status.Pending && !m.outage.anew {
			m.outage.end() // it was stopped
		}
	case m.fold.HasNoWorkingProbe():
		if m.outage.open && len(m.Probes) > 0 && m.fold.HasComeUp() {
			break // its probes have broken after its start, and that ends nothing
		}
		if up, proven := up(m); proven && len(m.Probes) > 0 {
			m.serves(m.now) // what depends on it has waited for them
		} else if proven {
			m.serves(up)
		}
	//safeguard:doubt-is-outage
	case passes(verdict) || doubted(m, verdict):
		if m.took == 0 && !m.begun.IsZero() {
			m.took = max(1, m.now.Sub(m.begun))
		}
		m.serves(m.now)
	case (verdict == health.Unhealthy || verdict == health.Hung) && m.fold.IsRecovering(): // the reason stays what it was
	case verdict != health.Starting && verdict != health.Unknown:
		m.outage.ill(m.now, m.sign, why)
	}
}

// awaited reports whether clients wait for the first start since their group has come here.
func awaited(m *Machine, verdict health.Status) bool {
	return starts(m, verdict) && m.outage.well.Before(m.outage.owned)
}

// starts reports whether a service starts for the clients of this node, and that is no part of an outage yet.
func starts(m *Machine, verdict health.Status) bool {
	begun := m.doing == ActStart || m.doing == "" && m.known && m.status.Running && verdict == health.Starting
	return begun && m.leased && !m.Address && m.outage.since.IsZero()
}

// streak is a time in which something has been so without a break.
type streak struct {
	since time.Time // zero: it is not so
}

// lasts notes whether it is so at now, and reports that it has been for the time of lasting.
func (s *streak) lasts(so bool, now time.Time) bool {
	switch {
	case !so:
		s.since = time.Time{}
	case s.since.IsZero():
		s.since = now
	}
	return so && now.Sub(s.since) >= lasting
}

// doubt is the time in which only probes that have never passed speak against a service. Clients may be served.
type doubt struct {
	streak
	warned bool // that was recorded
}

// due notes whether it is so at now, and reports once that it has lasted.
func (d *doubt) due(so bool, now time.Time) bool {
	before := d.warned
	d.warned = d.lasts(so, now)
	return d.warned && !before
}

// up is since when a running service without probes serves. A process may end at once, for example because another one
// has its port: proven reports that this one has not.
func up(m *Machine) (since time.Time, proven bool) {
	began := m.fold.StartedAt()
	if m.Address || began.Before(m.outage.since) {
		return m.now, true
	}
	//safeguard:started-is-served
	return began, m.now.Sub(began) >= cluster.SteadyAfter
}

// runsUnprobed reports whether a service without probes runs, or did until it was stopped. Nothing speaks against it.
func runsUnprobed(m *Machine) bool {
	return m.failure == "" && m.fold.HasNoWorkingProbe() && (m.status.Running || m.doing == ActStop)
}

// recordOpenOutage records once that an outage goes on. Otherwise the history would be silent until its end.
func (m *Machine) recordOpenOutage() {
	o := &m.outage
	if o.since.IsZero() || o.open || !m.leased || runsUnprobed(m) {
		return
	}
	// Between two checks that are far apart nothing shows that a failure goes on.
	if verdict, _ := m.fold.Status(m.now); verdict == health.Failing && !o.failed && !m.missed {
		return
	}
	//safeguard:outage-open
	if lasted := m.now.Sub(m.UnavailableSince()); lasted >= lasting {
		o.open = true
		why := o.why
		if began, again := restarted(m); again {
			why += fmt.Sprintf("; it was started again %s ago, and is not ready yet", timefmt.Duration(m.now.Sub(began)))
		}
		m.out.Steps = append(m.out.Steps, cluster.Step{Kind: cluster.StepDown, Why: why, For: lasted})
	}
}

// restarted is when a service that failed, or was stopped, was started again; false: it does not run, or goes on.
func restarted(m *Machine) (began time.Time, ok bool) {
	began = cmp.Or(m.begun, m.fold.StartedAt()) // the grace of the probes may begin later, when it has deployed
	return began, m.failure == "" && m.doing == "" && m.status.Running && began.After(m.outage.since)
}

// OutageForSuccessor is the open outage for the Machine with the next settings, which may end it. An outage that only the probes
// reported may have been none. Restarts says that the resource is stopped at now for the next settings.
func (m *Machine) OutageForSuccessor(now time.Time, restarts bool) Outage {
	o := m.outage
	if restarts {
		if runsUnprobed(m) && !o.open {
			o.end()
		}
		if o.since.IsZero() && m.status.Running && !m.Address {
			o.since, o.why = now, "it was started anew with other settings"
		}
		o.anew = true
		return o
	}
	if !o.failed {
		o.end()
	}
	o.doubt = doubt{}
	return o
}

// UnavailableSince is since when this node's clients have not been served, through all restarts; zero: they are.
func (m *Machine) UnavailableSince() time.Time {
	if o := m.outage; !o.since.IsZero() && o.since.Before(o.owned) {
		return o.owned
	}
	return m.outage.since
}

// retell has a trouble that goes on recorded once more: nobody was woken for it, or they were told of its end since.
func (o *Outage) retell() { o.open, o.doubt.warned = false, false }

// end forgets that it did not serve.
func (o *Outage) end() { o.since, o.failed, o.open, o.arrives = time.Time{}, false, false, false }

// ill notes a bad sign; first is an earlier one, or zero.
func (o *Outage) ill(now, first time.Time, why string) {
	if o.since.IsZero() {
		o.since = now
		if !first.IsZero() {
			o.since = first
		}
	}
	o.why = why
}

// serves ends an outage: the service has served since that instant.
func (m *Machine) serves(end time.Time) {
	o := &m.outage
	began, again := restarted(m)
	since, failed, why, open, arrived := o.since, o.failed, o.why, o.open, o.arrives
	o.end()
	o.well, m.Needed = m.now, m.Needed || m.leased && !m.Address
	if !since.IsZero() && since.Before(o.owned) {
		since, why = o.owned, "it had failed before this node had a lease for the group: "+why
	}
	if took := end.Sub(began); again && took >= MinRecordedOutage {
		why += fmt.Sprintf("; its last start took %s", timefmt.Duration(took))
	}
	lasted := end.Sub(since)
	switch {
	case since.IsZero(), !m.leased, o.dark, lasted < 0:
		return
	case failed, open, arrived && lasted >= lasting: // who was told of it is told of its end
	case lasted < MinRecordedOutage, arrived: // the event of the failover has told it
		return
	default:
		if !o.told.IsZero() && m.now.Sub(o.told) < quietFor && lasted < notable {
			o.more++
			return
		}
		if o.more > 0 {
			why += fmt.Sprintf("; %d more since the last one told", o.more)
		}
		o.told, o.more = m.now, 0
	}
	m.out.Steps = append(m.out.Steps, cluster.Step{Kind: cluster.StepRecovered, Why: why, For: lasted})
}
