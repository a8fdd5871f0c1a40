package agent

import (
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

// Supervisor is the agent's connection to its supervisor process. When the deadline passes, the supervisor
// removes the VIPs and stops the exclusive resources, even if the agent is frozen or dead. All times are on
// the boot-time clock. The methods must not block.
type Supervisor interface {
	// SetDeadline replaces the deadline; zero means that nothing is held.
	SetDeadline(until time.Time)
	// SetBackupDeadline sets a deadline later than the lease, for use when the nftables filter enforces
	// the lease. slept is the total time in suspend when the lease was obtained.
	SetBackupDeadline(until, lease time.Time, slept time.Duration)
	// SetKillList sets the resources to stop at the deadline.
	SetKillList(specs []resources.Spec)
	// IsArmed reports whether the latest deadline and resources were delivered.
	IsArmed() bool
	// Alive signals that the reconcile loop is making progress.
	Alive()
	// TakeActions returns what the supervisor has done since the last call.
	TakeActions() []supervisor.Action
}

// noSupervisor is the Supervisor of an agent that runs without one.
type noSupervisor struct{}

func (noSupervisor) SetDeadline(time.Time)                             {}
func (noSupervisor) SetBackupDeadline(_, _ time.Time, _ time.Duration) {}
func (noSupervisor) SetKillList([]resources.Spec)                      {}
func (noSupervisor) IsArmed() bool                                     { return true }
func (noSupervisor) Alive()                                            {}
func (noSupervisor) TakeActions() []supervisor.Action                  { return nil }

// supervisorDeadline keeps the supervisor informed of the current deadline and of the resources to stop then.
type supervisorDeadline struct {
	suspend *clock.SuspendDetector // only the reconcile loop may consume its notifications

	supervisor Supervisor
	filter     *address.Filter
	exclusive  atomic.Pointer[[]resources.Spec] // from the current configuration
	agent      deadline.Reporter
}

// newSupervisorDeadline accepts a nil Supervisor for an agent that runs without one.
func newSupervisorDeadline(s Supervisor, g *address.Filter, suspend *clock.SuspendDetector) *supervisorDeadline {
	if s == nil {
		s = noSupervisor{}
	}
	return &supervisorDeadline{supervisor: s, filter: g, suspend: suspend}
}

// exclusiveResources returns the resources that must not outlive their lease. Any goroutine may call it.
func (d *supervisorDeadline) exclusiveResources() []resources.Spec {
	if p := d.exclusive.Load(); p != nil {
		return *p
	}
	return nil
}

// setExclusiveResources replaces the resources that the supervisor stops at the deadline.
func (d *supervisorDeadline) setExclusiveResources(specs []resources.Spec) {
	d.exclusive.Store(&specs)
	d.supervisor.SetKillList(specs)
}

// holding summarizes the groups that this node holds. leased maps each group to the expiry of its lease.
func (d *supervisorDeadline) holding(groups map[string]bool, leased map[string]time.Time) (h deadline.Holding) {
	h.Lease, h.Held = heldUntil(groups, leased)
	h.Exclusive = slices.ContainsFunc(d.exclusiveResources(), func(s resources.Spec) bool { return groups[s.Group] })
	return h
}

// send sends the supervisor the deadline if it has changed.
func (d *supervisorDeadline) send(h deadline.Holding, now time.Time) {
	if !h.Lease.IsZero() && d.filter.EnforcesLease(true) {
		// The filter enforces the lease, so the supervisor is only a backup and may act later.
		h.BackupDelay = address.BackupLifetime
	}
	until, changed := d.agent.Step(h, now)
	if !changed {
		return
	}
	if until.After(h.Lease) {
		// The suspend time is that at the start of this pass. The lease was read later, so the supervisor
		// notices any suspend since then.
		d.supervisor.SetBackupDeadline(until, h.Lease, d.suspend.Total())
	} else {
		d.supervisor.SetDeadline(until)
	}
}

// heldUntil returns the earliest lease expiry among the held groups, and whether any group is held. The time
// is zero if none of them has a lease.
func heldUntil(holding map[string]bool, leased map[string]time.Time) (until time.Time, held bool) {
	for group, here := range holding {
		if !here {
			continue
		}
		held = true
		if end, ok := leased[group]; ok {
			until = clock.Earliest(until, end)
		}
	}
	return until, held
}
