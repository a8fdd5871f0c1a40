// Package lease implements the protocol that keeps two nodes from acting for the same group.
//
// Each node sends heartbeats to the voters. A voter that answers promises not to clear a successor for a
// while, and the answers of a majority form the node's lease. The leader may give a group to another node at
// any time. That node acts once a majority of the voters has applied the decision and their promises to the
// previous owner have expired.
//
// The package is pure, and never compares the clocks of two machines. Package heartbeat does the I/O.
// DESIGN.md has the rules and the proof, and test/model checks them.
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

// Profiles lists all profiles in the order of the documentation.
var Profiles = []Profile{Fast, LAN, Standard}

// Layer is how the kernel enforces the end of a lease when the whole user space of a node is dead or frozen. The
// cluster uses one layer.
type Layer string

const (
	Address Layer = "address" // The VIP has a lifetime, which the kernel counts in whole seconds.
	Filter  Layer = "gate"    // nftables drops the VIP's traffic after a timeout in milliseconds.
)

// Layers lists all layers in the order of the documentation.
var Layers = []Layer{Address, Filter}

// Timing holds all timers that are derived from a profile. Create it with Derive.
type Timing struct {
	Profile Profile `json:"profile"`
	Layer   Layer   `json:"lease_enforcement"`

	// Heartbeat is the interval between a node's heartbeats.
	Heartbeat time.Duration `json:"heartbeat"`
	// Lease is how long a lease lasts after a heartbeat that a majority has answered.
	Lease time.Duration `json:"lease"`
	// ExtendedLease replaces Lease while the node runs an exclusive service, or only a bare quorum answers.
	ExtendedLease time.Duration `json:"extended_lease"`
	// Longest replaces Lease while the agent exits gracefully. No voter promises more.
	Longest time.Duration `json:"max_lease"`
	// Suspect is how long a node may be unreachable before it is no longer chosen as a target.
	Suspect time.Duration `json:"suspect_after"`

	// A follower starts an election after one to two times RaftHeartbeat without contact.
	RaftHeartbeat time.Duration `json:"raft_heartbeat"`
	// A candidate that has not won tries again after one to two times RaftElection.
	RaftElection time.Duration `json:"raft_election"`
	// A leader steps down after RaftLease without quorum.
	RaftLease time.Duration `json:"raft_leader_lease"`

	// RemovalDelay is how late this node's kernel may remove an expired address. Only WithoutFilter sets it.
	RemovalDelay time.Duration `json:"-"`
}

// Overrides replaces derived values; zero keeps the derived one.
type Overrides struct {
	Heartbeat, Lease, ExtendedLease, Longest, Suspect, RaftHeartbeat, RaftElection, RaftLease time.Duration
}

// LinuxRemovalDelay is how late Linux may remove an address. The kernel rounds the expiry up to a whole
// second if that adds at most a quarter of a second (ADDRCONF_TIMER_FUZZ in include/net/addrconf.h).
const LinuxRemovalDelay = 250 * time.Millisecond

// LifetimeEndsWithLease reports whether the lifetime of a VIP expires before another node can take over. With
// the filter this is a second protection, which still works after `nft flush ruleset`. It needs a long lease:
// the kernel counts whole seconds, and the rounding must not shorten the tolerated pause.
func (t Timing) LifetimeEndsWithLease() bool {
	return t.Layer != Filter || t.Lease/5 >= time.Second+LifetimeMargin+LinuxRemovalDelay+t.Heartbeat
}

// LifetimeMargin is how long the lifetime of a VIP may outlast the usable part of a long lease when the
// filter is in use. If the VIP disappeared first, the services that depend on it would be stopped instead of
// frozen.
const LifetimeMargin = 250 * time.Millisecond

// slack returns how late the kernel may enforce an expiry. The filter itself is never late.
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

// AssumedRemovalDelay is the Timing.RemovalDelay for a kernel whose delay has not been measured.
const AssumedRemovalDelay = time.Second

// WithoutFilter returns the timing for a node that lacks the filter, and whose kernel removes an expired
// address up to removalDelay late. Only that node uses the longer leases. It returns an error if they would
// exceed Longest.
func (t Timing) WithoutFilter(removalDelay time.Duration) (Timing, error) {
	t.Layer, t.RemovalDelay = Address, removalDelay
	t.Lease = max(t.Lease, minAddressLease+t.slack())
	t.ExtendedLease = max(t.ExtendedLease, t.Lease)
	if t.ExtendedLease > t.Longest {
		return t, fmt.Errorf("the node needs a lease of %v, but max_lease is %v", t.Lease, t.Longest)
	}
	return t, nil
}

// earlyMargin returns how long before its expiry a lease becomes unusable, because the filter may close early
// or cannot be renewed (vip/DESIGN.md, "tickets").
func (l Layer) earlyMargin() time.Duration {
	if l == Filter {
		return 45 * time.Millisecond
	}
	return 0
}

// Derive returns the timing of a profile on a layer, with the overrides applied. The defaults are Standard and Address.
// It returns an error if the profile or the layer is unknown, or the result fails Validate.
func Derive(p Profile, l Layer, o Overrides) (Timing, error) {
	p, l = cmp.Or(p, Standard), cmp.Or(l, Address)
	if !slices.Contains(Layers, l) {
		return Timing{}, fmt.Errorf("lease_enforcement %q is unknown: use address or gate", l)
	}
	const (
		ms               = time.Millisecond
		minExtendedLease = 1000 * ms
		minLongest       = 2500 * ms
		minSuspect       = 300 * ms
	)
	var base Timing
	switch {
	case p == Standard:
		base = Timing{Heartbeat: 500 * ms, Lease: 12_500 * ms, ExtendedLease: minExtendedLease, RaftHeartbeat: 500 * ms}
	case p == LAN:
		base = Timing{Heartbeat: 100 * ms, Lease: 2500 * ms, ExtendedLease: minExtendedLease, RaftHeartbeat: 150 * ms}
	case p == Fast && l == Address:
		base = Timing{Heartbeat: 100 * ms, Lease: 1600 * ms, ExtendedLease: 1600 * ms, RaftHeartbeat: 150 * ms}
	case p == Fast:
		base = Timing{Heartbeat: 20 * ms, Lease: 125 * ms, ExtendedLease: minExtendedLease, RaftHeartbeat: 150 * ms}
	default:
		return Timing{}, fmt.Errorf("timing profile %q is unknown: use fast, lan or standard", p)
	}
	t := Timing{Profile: p, Layer: l}
	t.Heartbeat = cmp.Or(o.Heartbeat, base.Heartbeat)
	t.Lease = cmp.Or(o.Lease, base.Lease)
	t.ExtendedLease = cmp.Or(o.ExtendedLease, max(base.ExtendedLease, t.Lease))
	t.Longest = cmp.Or(o.Longest, max(minLongest, t.ExtendedLease))
	t.Suspect = cmp.Or(o.Suspect, max(minSuspect, 3*t.Heartbeat))
	t.RaftHeartbeat = cmp.Or(o.RaftHeartbeat, base.RaftHeartbeat)
	t.RaftElection = cmp.Or(o.RaftElection, t.RaftHeartbeat)
	t.RaftLease = cmp.Or(o.RaftLease, t.RaftHeartbeat)
	return t, t.Validate()
}

// minAddressLease is the shortest lease, without slack, that an address lifetime can enforce. It is one
// second plus the time until the next heartbeat is answered.
const minAddressLease = 1350 * time.Millisecond

// minHeartbeat is the shortest allowed heartbeat interval.
const minHeartbeat = 5 * time.Millisecond

// A Violation is a constraint that the values of a Timing do not satisfy.
type Violation struct {
	Keys []string // the settings involved, starting with the one that Text is about
	Text string
}

// Validate checks that the values are consistent. The error joins all violations.
func (t Timing) Validate() error {
	var errs []error
	for _, v := range t.Violations() {
		errs = append(errs, errors.New(v.Text))
	}
	return errors.Join(errs...)
}

// Violations returns the constraints that the values do not satisfy.
func (t Timing) Violations() (violations []Violation) {
	require := func(ok bool, keys []string, format string, args ...any) {
		if !ok {
			violations = append(violations, Violation{Keys: keys, Text: fmt.Sprintf(format, args...)})
		}
	}
	for _, v := range []struct {
		name string
		d    time.Duration
	}{{"heartbeat", t.Heartbeat}, {"lease", t.Lease}, {"extended_lease", t.ExtendedLease},
		{"max_lease", t.Longest}, {"suspect_after", t.Suspect},
		{"raft_heartbeat", t.RaftHeartbeat}, {"raft_election", t.RaftElection}, {"raft_leader_lease", t.RaftLease}} {
		require(v.d > 0, []string{v.name}, "%s is %v, but must be greater than 0", v.name, v.d)
	}
	require(slices.Contains(Layers, t.Layer), []string{"lease_enforcement"},
		"lease_enforcement %q is unknown: use address or gate", t.Layer)
	require(t.Heartbeat >= minHeartbeat, []string{"heartbeat"},
		"heartbeat is %v, but must be at least %v", t.Heartbeat, minHeartbeat)
	unusable := t.Layer.earlyMargin() + t.slack()
	require(t.Heartbeat*3 <= t.Lease-unusable, []string{"heartbeat", "lease"},
		"heartbeat is %v, but must be at most a third of the usable lease (%v minus a margin of %v), "+
			"so that the lease survives two lost heartbeats", t.Heartbeat, t.Lease, unusable)
	require(t.Layer == Filter || t.Lease-unusable > time.Second, []string{"lease"},
		"lease is %v, but must be longer than 1.25s, because the kernel counts address lifetimes in whole seconds", t.Lease)
	require(t.Lease <= t.ExtendedLease, []string{"lease", "extended_lease"},
		"lease is %v, but must not exceed extended_lease (%v)", t.Lease, t.ExtendedLease)
	require(t.ExtendedLease <= t.Longest, []string{"extended_lease", "max_lease"},
		"extended_lease is %v, but must not exceed max_lease (%v)", t.ExtendedLease, t.Longest)
	require(t.Suspect >= 2*t.Heartbeat, []string{"suspect_after", "heartbeat"},
		"suspect_after is %v, but must be at least twice heartbeat (%v), "+
			"so that one lost heartbeat does not make a node unreachable",
		t.Suspect, t.Heartbeat)
	require(t.RaftLease <= t.RaftHeartbeat, []string{"raft_leader_lease", "raft_heartbeat"},
		"raft_leader_lease is %v, but must not exceed raft_heartbeat (%v), "+
			"or two leaders could act at the same time",
		t.RaftLease, t.RaftHeartbeat)
	return violations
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
	return t.ExtendedLease
}

// Election returns the longest time to detect the loss of the leader and hold one round of votes. Detection
// takes up to three times RaftHeartbeat, because hashicorp/raft does not restart a follower's timer on each
// contact, but checks the age of the last contact when the timer fires.
func (t Timing) Election() time.Duration { return 3*t.RaftHeartbeat + t.RaftElection }

// TakeoverWait is how long after the last heartbeat of an owner another node acts for its groups, excluding the
// takeover work itself. killTimeout is the longest kill of an exclusive resource of the group, zero when it has none.
func (t Timing) TakeoverWait(killTimeout time.Duration) time.Duration {
	bound := t.Lease
	if killTimeout > 0 {
		bound = t.ExtendedLease
	}
	return bound + drift(bound) + killTimeout
}

// MinHoldTime returns the minimum time for which the kernel keeps a VIP reachable after the owner's last
// heartbeat.
func (t Timing) MinHoldTime() time.Duration {
	if !t.LifetimeEndsWithLease() {
		return t.Lease - t.Layer.earlyMargin() - t.Heartbeat
	}
	return (t.Lease - t.slack() - 1).Truncate(time.Second)
}

// Usable returns the part of a lease of length bound that a node may use, given that the kernel may enforce
// the expiry late.
func (t Timing) Usable(bound time.Duration) time.Duration { return bound - t.slack() }

// KernelLifetime returns the lifetime for a VIP that the kernel must remove by until, rounded down to whole
// seconds. Zero means that too little time remains, and the VIP must not be added or renewed.
func KernelLifetime(now, until time.Time) time.Duration {
	left := until.Sub(now)
	if left < time.Second {
		return 0
	}
	//safeguard:lifetime-rounded-up
	return left.Truncate(time.Second)
}
