package reconcile

import (
	"slices"
	"time"

	"hacluster/health"
)

// probing holds the results of the probes.
type probing struct {
	fold   health.Tracker
	marks  map[string]string // of the probes, by name
	proven []string          // those that have passed since they were configured; sorted, never changed in place
	trusts bool              // trust was called
	ready  bool              // by the newest verdict that said anything
}

// heard notes a result.
func (m *Machine) heard(r health.Result) {
	m.fold = m.fold.Add(r)
	switch {
	case r.Outcome.Passed():
		m.prove(m.marks[r.Probe])
	case r.Outcome.Failed():
		m.suspect(r.At.Add(-r.Latency))
	}
}

// A service that keeps its probes waiting and answers other requests may wait for a database, which a restart does not
// repair, not even that of a standby. So it is left alone for ten times hung_timeout, and for 5 minutes at least.
const (
	blockedAtLeast = 5 * time.Minute
	blockedFactor  = 10
)

func patience(hung time.Duration) time.Duration { return max(blockedFactor*hung, blockedAtLeast) }

// stuck reports whether a service is to be started again because it does not answer. hung is for how long one may
// be silent.
func (p *probing) stuck(now time.Time, hung time.Duration) bool {
	verdict, _ := p.fold.Status(now)
	blocked := p.fold.BlockedDeadline(patience(hung))
	return verdict == health.Hung && !now.Before(p.fold.HangDeadline(hung)) ||
		//safeguard:blocked-for-ever
		(verdict == health.Hung || verdict == health.Unhealthy) && !blocked.IsZero() && !now.Before(blocked)
}

// trust sets which probes have passed on some node since they were configured. The others may be wrong themselves.
func (p *probing) trust(marks []string) {
	if p.trusts && len(p.proven) == len(p.marks) {
		return
	}
	p.trusts = true
	// order-free: prove sorts
	for _, m := range p.marks {
		if slices.Contains(marks, m) {
			p.prove(m)
		}
	}
	p.fold = p.fold.WithUnproven(func(probe string) bool { return !slices.Contains(p.proven, p.marks[probe]) })
}

// prove notes that the probe with this mark has passed.
func (p *probing) prove(mark string) {
	if i, known := slices.BinarySearch(p.proven, mark); !known {
		p.proven = slices.Insert(slices.Clone(p.proven), i, mark)
	}
}
