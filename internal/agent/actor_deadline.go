package agent

import (
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/clock"
	"hacluster/internal/supervisor"
	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

// Supervisor receives the deadline of what this node holds. At the deadline it removes everything, whatever the agent
// does. Its methods must not block.
type Supervisor interface {
	Deadline(until time.Time) // boot-time clock; replaces the former deadline; zero: nothing is held
	// The same where the kernel's gate enforces the lease; slept: in suspend since boot, when the lease was won.
	Backup(until, lease time.Time, slept time.Duration)
	Exclusive(specs []resources.Spec) // what to kill at the deadline, besides removing the addresses
	Armed() bool                      // the latest deadline and list were delivered
	Alive()                           // the act loop makes progress
	Actions() []supervisor.Action     // since the last call
}

type noSupervisor struct{}

func (noSupervisor) Deadline(time.Time)                     {}
func (noSupervisor) Backup(_, _ time.Time, _ time.Duration) {}
func (noSupervisor) Exclusive([]resources.Spec)             {}
func (noSupervisor) Armed() bool                            { return true }
func (noSupervisor) Alive()                                 {}
func (noSupervisor) Actions() []supervisor.Action           { return nil }

// supervisorDeadline keeps the supervisor's input: the deadline of what is held here, and what to kill then.
type supervisorDeadline struct {
	suspend *clock.SuspendDetector // only the act loop may ask it for news

	supervisor Supervisor
	filter     *address.KeeperOfGate
	exclusive  atomic.Pointer[[]resources.Spec] // of the configuration in force
	agent      deadline.Agent
}

// newSupervisorDeadline accepts nil for no supervisor.
func newSupervisorDeadline(s Supervisor, g *address.KeeperOfGate, suspend *clock.SuspendDetector) *supervisorDeadline {
	if s == nil {
		s = noSupervisor{}
	}
	return &supervisorDeadline{supervisor: s, filter: g, suspend: suspend}
}

// exclusiveResources are the resources that must not outlive their lease.
func (d *supervisorDeadline) exclusiveResources() []resources.Spec {
	if p := d.exclusive.Load(); p != nil {
		return *p
	}
	return nil
}

// setExclusiveResources replaces the resources that are killed at the deadline.
func (d *supervisorDeadline) setExclusiveResources(specs []resources.Spec) {
	d.exclusive.Store(&specs)
	d.supervisor.Exclusive(specs)
}

// holding describes the groups that are held here, by the ends of their leases.
func (d *supervisorDeadline) holding(groups map[string]bool, leased map[string]time.Time) (h deadline.Holding) {
	h.Lease, h.Held = heldUntil(groups, leased)
	h.Exclusive = slices.ContainsFunc(d.exclusiveResources(), func(s resources.Spec) bool { return groups[s.Group] })
	return h
}

// send sends the supervisor the deadline if it has changed.
func (d *supervisorDeadline) send(h deadline.Holding, now time.Time) {
	if !h.Lease.IsZero() && d.filter.Ends(true) {
		h.Backup = address.Backup
	}
	switch until, send := d.agent.Step(h, now); {
	case !send:
	case until.After(h.Lease):
		// at the start of this round: the lease was read later, and a suspend since then must count
		d.supervisor.Backup(until, h.Lease, d.suspend.Total())
	default:
		d.supervisor.Deadline(until)
	}
}

// enforcementWarning is why the end of this node's lease may not end its exclusive resources; empty: it does.
func (d *supervisorDeadline) enforcementWarning() string {
	if _, none := d.supervisor.(noSupervisor); none && len(d.exclusiveResources()) > 0 {
		return "no supervisor stands behind its agent (had run --alone)"
	}
	return ""
}
