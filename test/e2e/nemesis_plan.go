package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/cluster"
)

// Role identifies a node by its function at the start of a nemesis round.
type Role string

// RoleOwner and RoleStandby refer to the main group. RoleExclusiveOwner owns the group with the exclusive
// service, and can be either of the two.
const (
	RoleOwner          Role = "owner"
	RoleStandby        Role = "standby"
	RoleExclusiveOwner Role = "holder"
	RoleLeader         Role = "leader"
	RoleWitness        Role = "witness"
)

// FaultKind describes a kind of fault that the nemesis can draw.
type FaultKind struct {
	Name                     string
	Roles                    []Role        // Possible targets. Empty means all roles.
	MinDuration, MaxDuration time.Duration // If zero, the duration depends on the timing profile.
	Weight                   int           // Relative frequency. Zero means 1.
	// Exemption, if set, explains why an exclusive service may run twice during this fault (S2). No fault is
	// exempt from S1.
	Exemption string
}

// These are the documented limits of S2 (see docs/reference/limitations.md).
const (
	exemptionNoAgent = "the agent and its supervisor are both gone or stopped: no layer ends a service"
	exemptionFrozen  = "from the thaw until the supervisor's timer fires the service runs"
)

var (
	memberRoles = []Role{RoleOwner, RoleStandby, RoleExclusiveOwner}
	storeRoles  = []Role{RoleOwner, RoleStandby, RoleWitness}
	allRoles    = []Role{RoleOwner, RoleStandby, RoleExclusiveOwner, RoleLeader, RoleWitness}
)

// FaultKinds lists the faults from which the nemesis draws. Changing the list changes the plans of all seeds.
var FaultKinds = []FaultKind{
	{Name: "agent killed"},
	{Name: "agent frozen"},
	{Name: "parent killed", MinDuration: 50 * time.Millisecond, MaxDuration: 300 * time.Millisecond},
	{Name: "parent frozen"},
	{Name: "both killed", Exemption: exemptionNoAgent},
	{Name: "both frozen", Exemption: exemptionNoAgent},
	{Name: "all frozen", Exemption: exemptionFrozen},
	{Name: "machine paused", Weight: 2, Exemption: exemptionFrozen},
	{Name: "starved", Exemption: exemptionFrozen},
	{Name: "agent upgraded"},
	{Name: "agent stopped"},
	{Name: "power cut"},
	{Name: "disk full"},

	{Name: "service killed", Roles: memberRoles},
	{Name: "service frozen", Roles: memberRoles},
	{Name: "service hangs", Roles: memberRoles},
	{Name: "exclusive killed", Roles: []Role{RoleExclusiveOwner}},
	{Name: "exclusive frozen", Roles: []Role{RoleExclusiveOwner}},
	{Name: "refuses to stop", Roles: []Role{RoleExclusiveOwner}},

	{Name: "cable pulled"},
	{Name: "silenced"},
	{Name: "switch outage", Weight: 2},
	{Name: "cut from peers", Weight: 2},
	{Name: "cannot reach peers"},
	{Name: "cannot hear peers"},
	{Name: "cut from one peer"},
	{Name: "frames lost"},
	{Name: "frames delayed"},
	{Name: "frames doubled"},
	{Name: "frames reordered"},
	{Name: "frames spoiled"},
	{Name: "packet filter flushed"},
	{Name: "address removed", Roles: []Role{RoleOwner, RoleExclusiveOwner}},

	{Name: "leader moves", Roles: []Role{RoleLeader}},
	{Name: "group moved", Roles: []Role{RoleOwner, RoleExclusiveOwner}},
	{Name: "drained", Roles: memberRoles},
	{Name: "configuration applied", Roles: []Role{RoleOwner}},
}

// storeFaultKinds lists the faults of a witness store. They affect the requests of the target, or those of both members
// if the target is RoleWitness.
var storeFaultKinds = []FaultKind{
	{Name: "store slow", Roles: storeRoles},
	{Name: "store resets connections", Roles: storeRoles},
	{Name: "store unreachable", Roles: storeRoles},
	{Name: "store loses responses", Roles: storeRoles},
}

// FindFaultKind looks up a name in FaultKinds.
func FindFaultKind(name string) (FaultKind, bool) {
	i := slices.IndexFunc(FaultKinds, func(k FaultKind) bool { return k.Name == name })
	if i < 0 {
		return FaultKind{}, false
	}
	return FaultKinds[i], true
}

// Fault is one planned fault of a round. Node and Note are set when it is injected.
type Fault struct {
	Kind     string        `json:"fault"`
	Role     Role          `json:"role"`
	Delay    time.Duration `json:"after_ns"` // Measured from the start of the round.
	Duration time.Duration `json:"for_ns"`
	Variant  int           `json:"vary"` // From 0 to 999. The injector derives its parameters from it.

	Node string `json:"node,omitempty"` // The node that had the role.
	Note string `json:"note,omitempty"` // The parameters, or why the fault had no effect.
}

func (fault Fault) String() string {
	t := fmt.Sprintf("%s (%s", fault.Kind, fault.Role)
	if fault.Node != "" {
		t += " " + fault.Node
	}
	if fault.Delay > 0 {
		t += ", after " + formatMillis(fault.Delay)
	}
	return t + ", for " + formatMillis(fault.Duration) + ")"
}

// Plan describes one round. It depends only on the seed and the round number, so it is the same on every
// machine.
type Plan struct {
	Seed   uint64  `json:"seed"`
	Round  int     `json:"round"`
	Timing string  `json:"timing"`
	Layer  string  `json:"lease_enforcement"`
	Faults []Fault `json:"faults"`

	WitnessStore bool `json:"witness_store,omitempty"` // The cluster has two members and a witness store.
}

// roundsPerConfig is the number of consecutive rounds that use the same timing profile and kernel lease.
const roundsPerConfig = 8

// drawPlan returns the plan of a round. If only is not empty, it draws only the faults with those names.
func drawPlan(seed uint64, round int, only []string) Plan {
	r := rand.New(rand.NewPCG(seed, uint64(round)))
	// Consecutive rounds share their configuration, because applying a new one takes time.
	configRand := rand.New(rand.NewPCG(^seed, uint64(round/roundsPerConfig)))
	p := Plan{Seed: seed, Round: round, Timing: []string{"standard", "lan", "fast"}[configRand.IntN(3)],
		Layer: []string{"gate", "gate", "address"}[configRand.IntN(3)]}
	hasSecondFault := r.IntN(3) == 0
	p.Faults = append(p.Faults, drawFault(r, FaultKinds, only, maxFaultDuration[p.Timing]))
	if hasSecondFault {
		fault := drawFault(r, FaultKinds, only, maxFaultDuration[p.Timing])
		fault.Delay = randomDuration(r, 0, p.Faults[0].Duration)
		p.Faults = append(p.Faults, fault)
	}
	return p
}

// drawStorePlan is like drawPlan for a cluster with a witness store. Three of four rounds also have a fault of the
// store. It begins either together with the first fault, when a member acquires the witness vote, or at any time until
// that member has released the vote.
func drawStorePlan(seed uint64, round int, only []string) Plan {
	p := drawPlan(seed, round, only)
	p.WitnessStore = true
	for i := range p.Faults {
		if p.Faults[i].Role == RoleWitness { // That machine runs no agent.
			p.Faults[i].Role = RoleStandby
		}
	}
	r := rand.New(rand.NewPCG(seed, ^uint64(round)))
	if r.IntN(4) == 0 {
		return p
	}
	longest := maxFaultDuration[p.Timing]
	fault := drawFault(r, storeFaultKinds, nil, longest)
	if r.IntN(2) == 0 {
		fault.Delay = randomDuration(r, 0, p.Faults[0].Duration+longest/2)
	}
	p.Faults = append(p.Faults, fault)
	return p
}

// maxFaultDuration is the longest duration of a fault in each timing profile. It is well above the profile's
// lease, so that many faults last beyond a takeover.
var maxFaultDuration = map[string]time.Duration{"fast": 4 * time.Second, "lan": 7 * time.Second, "standard": 24 * time.Second}

// drawFault draws a kind by its weight, then a target and a duration. Long durations are the most likely.
func drawFault(r *rand.Rand, kinds []FaultKind, only []string, longest time.Duration) Fault {
	var candidates []FaultKind
	for _, k := range kinds {
		if len(only) == 0 || slices.Contains(only, k.Name) {
			for range max(k.Weight, 1) {
				candidates = append(candidates, k)
			}
		}
	}
	k := candidates[r.IntN(len(candidates))]
	roles := k.Roles
	if len(roles) == 0 {
		roles = allRoles
	}
	fault := Fault{Kind: k.Name, Role: roles[r.IntN(len(roles))], Variant: r.IntN(1000)}
	preferOwner := r.IntN(2) == 0
	if preferOwner && slices.Contains(roles, RoleOwner) { // Faults on the owner are the most interesting.
		fault.Role = RoleOwner
	}
	short := [2]time.Duration{50 * time.Millisecond, longest / 10}
	middle := [2]time.Duration{longest / 10, longest * 3 / 8}
	long := [2]time.Duration{longest * 3 / 8, longest}
	span := [][2]time.Duration{short, middle, middle, long, long, long}[r.IntN(6)]
	if k.MaxDuration > 0 {
		span = [2]time.Duration{k.MinDuration, k.MaxDuration}
	}
	fault.Duration = randomDuration(r, span[0], span[1])
	return fault
}

// randomDuration returns a duration from low to high inclusive, in steps of one millisecond.
func randomDuration(r *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(r.Int64N(int64((high-low)/time.Millisecond)+1))*time.Millisecond
}

// findExemption returns why an exclusive service may run twice during these faults, or "" if it must not. An
// exempt fault applies to the whole round, whichever node it targets. Two faults that disable the supervisor
// and the agent of the same node are equivalent to "both killed".
func findExemption(faults []Fault) string {
	supervisorDown, agentDown := map[string]bool{}, map[string]bool{}
	for _, fault := range faults {
		if k, _ := FindFaultKind(fault.Kind); k.Exemption != "" {
			return k.Exemption
		}
		switch fault.Kind {
		case "parent killed", "parent frozen":
			supervisorDown[fault.Node] = true
		case "agent killed", "agent frozen", "disk full", "agent stopped", "agent upgraded":
			agentDown[fault.Node] = true
		}
	}
	for node := range supervisorDown {
		if agentDown[node] {
			return exemptionNoAgent
		}
	}
	return ""
}

// Round is a plan together with its results.
type Round struct {
	Plan
	Outage       time.Duration `json:"outage_ns"`  // Longest gap between two responses.
	Failed       int           `json:"failed"`     // Number of failed requests.
	SplitBrain   time.Duration `json:"double_ns"`  // Time during which two nodes answered for a VIP (S1).
	DuplicateVIP time.Duration `json:"present_ns"` // Time during which two reachable nodes had a VIP assigned.
	// AddressLayerOnly is set if the address lifetime enforced the lease throughout. DuplicateVIP then
	// violates S1.
	AddressLayerOnly bool          `json:"by_address"`
	ServiceOverlap   time.Duration `json:"twice_ns"`       // Time during which the exclusive service ran twice (S2).
	Exemption        string        `json:"excuse"`         // Why S2 does not apply to this round, or "".
	Files            FileReport    `json:"files"`          // What became of the files in the mirrored directory (M1, M2).
	Held             int           `json:"held"`           // Connections that have waited for a start of the exclusive group.
	ConvergeTime     time.Duration `json:"converged_ns"`   // Time from the end of all faults to a healthy cluster.
	Duration         time.Duration `json:"took_ns"`        // Length of the whole round.
	From             string        `json:"from"`           // Owner before the round.
	To               string        `json:"to"`             // Owner after the round.
	ObserverGap      time.Duration `json:"blind_ns"`       // Longest pause of the instruments.
	Stuck            string        `json:"stuck"`          // Why the cluster did not converge, or "".
	DiagnosticsDir   string        `json:"logs,omitempty"` // Set if the round has failed.

	layers     []string                           // The lease_enforcement values at the start and at the end.
	heldBefore map[string]cluster.HeldConnections // By member, at the start.
}

// HasFailed reports whether the cluster violated a guarantee or did not converge.
func (r Round) HasFailed() bool {
	return r.Stuck != "" || r.s1Violation() > 0 || r.violatesS2() || r.Files.Violation != ""
}

func (r Round) violatesS2() bool { return r.ServiceOverlap > 0 && r.Exemption == "" }

// s1Violation returns how long S1 was violated. Behind a closed nftables filter, an assigned VIP is harmless.
func (r Round) s1Violation() time.Duration {
	if r.AddressLayerOnly {
		return max(r.SplitBrain, r.DuplicateVIP)
	}
	return r.SplitBrain
}

func (r Round) String() string {
	var faults []string
	for _, fault := range r.Faults {
		line := fault.String()
		if fault.Note != "" {
			line += " [" + fault.Note + "]"
		}
		faults = append(faults, line)
	}
	line := fmt.Sprintf("%4d %-8s %-7s outage %5s, %3d failed, double %s, twice %s, converged %5s, took %5s, %s -> %s: %s",
		r.Round, r.Timing, r.Layer, formatMillis(r.Outage),
		r.Failed, formatMillis(r.s1Violation()), formatMillis(r.ServiceOverlap), formatMillis(r.ConvergeTime), formatMillis(r.Duration), r.From, r.To, strings.Join(faults, " + "))
	if r.Held > 0 {
		line += fmt.Sprintf("; %d connections held", r.Held)
	}
	if r.Files.Acknowledged > 0 {
		line += "; " + r.Files.String()
	}
	if r.ServiceOverlap > 0 && r.Exemption != "" {
		line += "; twice is excused: " + r.Exemption
	}
	if r.ObserverGap > maxObserverGap {
		line += fmt.Sprintf("; the machine was paused: the instruments did not look for %s", formatMillis(r.ObserverGap))
	}
	if r.Stuck != "" {
		line += "\n     STUCK: " + r.Stuck
	}
	if r.Files.Violation != "" {
		line += "\n     FILES: " + r.Files.Violation
	}
	if r.DiagnosticsDir != "" {
		line += "\n     kept in " + r.DiagnosticsDir
	}
	return line
}

// maxObserverGap is the longest normal pause of the instruments. They run at the highest priority, so a
// longer pause means that the whole machine stalled and the measurements are unreliable.
const maxObserverGap = 100 * time.Millisecond

// convergeTimeout is how long a cluster may take to become healthy after all faults have ended.
const convergeTimeout = 30 * time.Second

func formatMillis(d time.Duration) string {
	if d > 0 && d < time.Millisecond {
		return d.String()
	}
	return fmt.Sprintf("%dms", d.Milliseconds())
}
