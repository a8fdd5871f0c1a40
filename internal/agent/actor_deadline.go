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

// Deadline keeps the supervisor's input: the deadline of what is held here, and what to kill then.
type Deadline struct {
	Suspend *clock.SuspendDetector // only the act loop may ask it for news

	supervisor Supervisor
	gate       *address.KeeperOfGate
	exclusive  atomic.Pointer[[]resources.Spec] // of the configuration in force
	agent      deadline.Agent
}

// NewDeadline accepts nil for no supervisor.
func NewDeadline(s Supervisor, g *address.KeeperOfGate, asleep *clock.SuspendDetector) *Deadline {
	if s == nil {
		s = noSupervisor{}
	}
	return &Deadline{supervisor: s, gate: g, Suspend: asleep}
}

// Exclusive are the resources that must not outlive their lease.
func (d *Deadline) Exclusive() []resources.Spec {
	if p := d.exclusive.Load(); p != nil {
		return *p
	}
	return nil
}

// cover replaces the resources that are killed at the deadline.
func (d *Deadline) cover(specs []resources.Spec) {
	d.exclusive.Store(&specs)
	d.supervisor.Exclusive(specs)
}

// holding describes the groups that are held here, by the ends of their leases.
func (d *Deadline) holding(groups map[string]bool, leased map[string]time.Time) (h deadline.Holding) {
	h.Lease, h.Held = heldUntil(groups, leased)
	h.Exclusive = slices.ContainsFunc(d.Exclusive(), func(s resources.Spec) bool { return groups[s.Group] })
	return h
}

// send sends the supervisor the deadline if it has changed.
func (d *Deadline) send(h deadline.Holding, now time.Time) {
	if !h.Lease.IsZero() && d.gate.Ends(true) {
		h.Backup = address.Backup
	}
	switch until, send := d.agent.Step(h, now); {
	case !send:
	case until.After(h.Lease):
		// at the start of this round: the lease was read later, and a suspend since then must count
		d.supervisor.Backup(until, h.Lease, d.Suspend.Total())
	default:
		d.supervisor.Deadline(until)
	}
}

// unsure is why the end of this node's lease may not end its exclusive resources; empty: it does.
func (d *Deadline) unsure() string {
	if _, none := d.supervisor.(noSupervisor); none && len(d.Exclusive()) > 0 {
		return "no supervisor stands behind its agent (had run --alone)"
	}
	return ""
}
