// Package lease decides which node holds a lease. A node that owns a group sends heartbeats to the voters. A voter
// that answers promises to confirm no successor for a while. The leader may give a group to another node at any time;
// that node acts when a majority of the voters has applied the decision and its promises to earlier owners have
// expired.
//
// The package only computes with durations, and on instants of one machine's boot-time clock; instants of two machines
// are never compared. Package node sends and waits. DESIGN.md has the rules and the proof, test/model checks them.
package lease

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Profile is the setting from which every timer is derived.
type Profile string

const (
	Fast     Profile = "fast"     // dedicated hardware and network
	LAN      Profile = "lan"      // physical servers
	Standard Profile = "standard" // virtual machines; the default
)

// Profiles in the order they are documented.
var Profiles = []Profile{Fast, LAN, Standard}

// Layer is how the kernel enforces the end of a lease when the whole user space of a node is dead or frozen. The
// cluster uses one layer.
type Layer string

const (
	Address Layer = "address" // the address carries a lifetime; the kernel counts it in whole seconds
	Filter  Layer = "gate"    // nf_tables drops what is for or from the address once a timeout has passed; milliseconds
)

// Layers in the order they are documented.
var Layers = []Layer{Address, Filter}

// Timing is a profile with everything derived. Zero values never occur in a Timing made by Derive.
type Timing struct {
	Profile Profile `json:"profile"`
	Layer   Layer   `json:"kernel_lease"` // what enforces the end of a lease when nothing else does

	Heartbeat time.Duration `json:"heartbeat"` // between two heartbeats of a node to the voters
	Lease     time.Duration `json:"lease"`     // how long a lease holds after a heartbeat that a majority has answered
	// the same while this node runs an exclusive service, or no voter may fail
	Patient time.Duration `json:"patient_lease"`
	Longest time.Duration `json:"longest_lease"` // the same while an agent shuts down in order; no voter promises more
	Suspect time.Duration `json:"suspect"`       // a node silent for this is not chosen as a target

	RaftHeartbeat time.Duration `json:"raft_heartbeat"`    // a follower without contact for 1-2x this stands for election
	RaftElection  time.Duration `json:"raft_election"`     // a candidate without majority tries again after 1-2x this
	RaftLease     time.Duration `json:"raft_leader_lease"` // a leader without a quorum for this steps down

	RemovalDelay time.Duration `json:"-"` // of one node only: see Lifetimes
}

// Overrides replaces derived values; zero keeps the derived one.
type Overrides struct {
	Heartbeat, Lease, Patient, Longest, Suspect, RaftHeartbeat, RaftElection, RaftLease time.Duration
}

// LinuxRemovalDelay is how late Linux may remove an address: it rounds the end up to a whole second when that is at most a quarter
// of a second later (ADDRCONF_TIMER_FUZZ in include/net/addrconf.h).
const LinuxRemovalDelay = 250 * time.Millisecond

// LifetimeEndsWithLease reports whether the lifetime of an address expires before another node can take over. With the
// gate this is a second protection, which still works after `nft flush ruleset`. It needs a long lease: the kernel
// counts whole seconds, and the rounding must not shorten the tolerated pause.
func (t Timing) LifetimeEndsWithLease() bool {
	return t.Layer != Filter || t.Lease/5 >= time.Second+LifetimeMargin+LinuxRemovalDelay+t.Heartbeat
}

// LifetimeMargin is how long the lifetime of an address may outlast the usable part of a long lease behind the gate. If
// the address disappeared first, the services that depend on it would be stopped instead of frozen.
const LifetimeMargin = 250 * time.Millisecond

// slack is how late the kernel may end what it enforces. The gate is armed so that it never ends late.
func (t Timing) slack() time.Duration {
	if !t.LifetimeEndsWithLease() {
		return 0
	}
	if t.Layer == Filter {
		return LifetimeMargin + LinuxRemovalDelay
	}
	//safeguard:lateness-of-windows
	return max(LinuxRemovalDelay, t.RemovalDelay)
}

// AssumedRemovalDelay is how late a kernel may be that removes addresses at the end of their lifetime as documented, if nobody
// has measured it.
const AssumedRemovalDelay = time.Second

// WithoutFilter returns the timing of a node that has no gate, and whose kernel removes an address at most late after the
// end of its lifetime. Its leases are longer than those of the others, which stay as they are. The error says that the
// voters would not promise so much.
func (t Timing) WithoutFilter(removalDelay time.Duration) (Timing, error) {
	t.Layer, t.RemovalDelay = Address, removalDelay
	t.Lease = max(t.Lease, minAddressLease+t.slack())
	t.Patient = max(t.Patient, t.Lease)
	if t.Patient > t.Longest {
		return t, fmt.Errorf("its leases need %v, and longest_lease is %v", t.Lease, t.Longest)
	}
	return t, nil
}

// earlyMargin is how long before its end a lease becomes useless: the gate may close, or cannot be renewed
// (vip/DESIGN.md, "tickets").
func (l Layer) earlyMargin() time.Duration {
	if l == Filter {
		return 45 * time.Millisecond
	}
	return 0
}

// Derive returns the timing of a profile, on the cluster's layer, with the overrides applied; the error
// joins every relation that does not hold. An empty profile is Standard, an empty layer Address.
func Derive(p Profile, l Layer, o Overrides) (Timing, error) {
	p, l = cmp.Or(p, Standard), cmp.Or(l, Address)
	if !slices.Contains(Layers, l) {
		return Timing{}, fmt.Errorf("kernel lease %q is unknown: use address or gate", l)
	}
	// patient and longest are minimums: both grow with the lease.
	ms := func(heartbeat, lease, patient, longest, raft time.Duration) Timing {
		return Timing{Heartbeat: heartbeat * time.Millisecond, Lease: lease * time.Millisecond,
			Patient: patient * time.Millisecond, Longest: longest * time.Millisecond, RaftHeartbeat: raft * time.Millisecond}
	}
	var t Timing
	switch {
	case p == Standard:
		t = ms(500, 12_500, 1000, 2500, 500)
	case p == LAN:
		t = ms(100, 2500, 1000, 2500, 150)
	case p != Fast:
		return Timing{}, fmt.Errorf("timing profile %q is unknown: use fast, lan or standard", p)
	case l == Address:
		t = ms(100, 1600, 1600, 2500, 150)
	default:
		t = ms(20, 125, 1000, 2500, 150)
	}
	t.Profile, t.Layer = p, l
	set := func(dst *time.Duration, override, derived time.Duration) { *dst = cmp.Or(override, derived) }
	set(&t.Heartbeat, o.Heartbeat, t.Heartbeat)
	set(&t.Lease, o.Lease, t.Lease)
	set(&t.Patient, o.Patient, max(t.Patient, t.Lease))
	set(&t.Longest, o.Longest, max(t.Longest, t.Patient))
	set(&t.Suspect, o.Suspect, max(3*t.Heartbeat, 300*time.Millisecond))
	set(&t.RaftHeartbeat, o.RaftHeartbeat, t.RaftHeartbeat)
	set(&t.RaftElection, o.RaftElection, t.RaftHeartbeat)
	set(&t.RaftLease, o.RaftLease, t.RaftHeartbeat)
	return t, t.Validate()
}

// minAddressLease is the shortest lease for an address with a lifetime, without the slack: a whole second, and the time until
// the next heartbeat is answered.
const minAddressLease = 1350 * time.Millisecond

// minHeartbeat is the least time between two heartbeats.
const minHeartbeat = 5 * time.Millisecond

// Validate reports every relation between the values that does not hold.
func (t Timing) Validate() error {
	var errs []error
	require := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	for _, v := range []struct {
		name string
		d    time.Duration
	}{{"heartbeat", t.Heartbeat}, {"lease", t.Lease}, {"patient_lease", t.Patient},
		{"longest_lease", t.Longest}, {"suspect", t.Suspect},
		{"raft_heartbeat", t.RaftHeartbeat}, {"raft_election", t.RaftElection}, {"raft_leader_lease", t.RaftLease}} {
		require(v.d > 0, "%s is %v: it must be positive", v.name, v.d)
	}
	require(slices.Contains(Layers, t.Layer), "kernel_lease %q is unknown: use address or gate", t.Layer)
	require(t.Heartbeat >= minHeartbeat, "heartbeat %v is below %v", t.Heartbeat, minHeartbeat)
	unusable := t.Layer.earlyMargin() + t.slack()
	require(t.Heartbeat*3 <= t.Lease-unusable,
		"heartbeat %v x 3 exceeds lease %v less %v: two lost heartbeats would end the lease", t.Heartbeat, t.Lease, unusable)
	require(t.Layer == Filter || t.Lease-unusable > time.Second,
		"lease %v must exceed 1.25s: the kernel counts address lifetimes in whole seconds", t.Lease)
	require(t.Lease <= t.Patient, "lease %v exceeds patient_lease %v", t.Lease, t.Patient)
	require(t.Patient <= t.Longest, "patient_lease %v exceeds longest_lease %v", t.Patient, t.Longest)
	require(t.Suspect >= 2*t.Heartbeat, "suspect %v is below 2 x heartbeat %v: one lost heartbeat would disqualify a node",
		t.Suspect, t.Heartbeat)
	require(t.RaftLease <= t.RaftHeartbeat, "raft_leader_lease %v exceeds raft_heartbeat %v: two leaders could overlap",
		t.RaftLease, t.RaftHeartbeat)
	return errors.Join(errs...)
}

// PauseTolerance is the longest pause of machines, the network or a service that must cause no failover and no restart
// (guarantee L4): 10 s with Standard and 2 s with LAN. The last fifth of the lease covers the heartbeat interval and the
// time to reconnect. Fast promises no tolerance.
func (t Timing) PauseTolerance() time.Duration {
	if t.Profile == Fast {
		return 0
	}
	return t.Lease * 4 / 5
}

// FailureDelay is how long a symptom that a pause can cause, such as a probe timeout, must last before
// it counts as a failure. It is slightly longer than PauseTolerance.
func (t Timing) FailureDelay() time.Duration { return t.PauseTolerance() * 21 / 20 }

// CarrierDelay is how long an address stays online after its interface has lost the carrier. If the node is cut off, its
// lease expires first, so an exclusive service that depends on the address is frozen instead of stopped.
func (t Timing) CarrierDelay() time.Duration {
	if t.PauseTolerance() == 0 {
		return 0
	}
	return t.Patient
}

// HasSameRaftTimers reports whether another timing has the same timers for Raft.
func (t Timing) HasSameRaftTimers(o Timing) bool {
	return t.RaftHeartbeat == o.RaftHeartbeat && t.RaftElection == o.RaftElection && t.RaftLease == o.RaftLease
}

// Election is how long a cluster may be without a leader after the loss of one, at most: detection and one round of
// votes. hashicorp/raft does not restart a follower's timer (1-2x heartbeat) at each contact, but checks at its end
// how old the last one is, so detection takes up to 3x heartbeat.
func (t Timing) Election() time.Duration { return 3*t.RaftHeartbeat + t.RaftElection }

// TakeoverWait is how long after the last heartbeat of an owner another node acts for its groups, excluding the
// takeover work itself. stopBudget is the longest kill of an exclusive resource of the group, zero when it has none.
func (t Timing) TakeoverWait(stopBudget time.Duration) time.Duration {
	bound := t.Lease
	if stopBudget > 0 {
		bound = t.Patient
	}
	return bound + drift(bound) + stopBudget
}

// MinHoldTime is the least time for which an address is served after the last heartbeat of its owner, if nothing removes
// it sooner: the kernel's newest deadline.
func (t Timing) MinHoldTime() time.Duration {
	if !t.LifetimeEndsWithLease() {
		return t.Lease - t.Layer.earlyMargin() - t.Heartbeat
	}
	return (t.Lease - t.slack() - 1).Truncate(time.Second)
}

// Usable is the part of a lease of that length that a node may use: the layer that enforces its end may be late.
func (t Timing) Usable(bound time.Duration) time.Duration { return bound - t.slack() }

// KernelLifetime is the lifetime, in whole seconds, of an address that the kernel must remove before until, the end
// of the lease: the remaining time rounded down. Zero: too little is left, do not arm.
func KernelLifetime(now, until time.Time) time.Duration {
	left := until.Sub(now)
	if left < time.Second {
		return 0
	}
	//safeguard:lifetime-rounded-up
	return left.Truncate(time.Second)
}
