package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// The nemesis draws faults from a seed and puts real clusters through them. What it draws is in this file: values
// only, the same on every machine. What it does is in the files for Linux.

// Role names a node by what it is at the begin of a round.
type Role string

// The roles. Holder owns the group with the exclusive service; it may be the owner or the standby of the group that
// clients ask.
const (
	RoleOwner          Role = "owner"
	RoleStandby        Role = "standby"
	RoleExclusiveOwner Role = "holder"
	RoleLeader         Role = "leader"
	RoleWitness        Role = "witness"
)

// FaultKind is one sort of fault that the nemesis knows.
type FaultKind struct {
	Name                     string
	Roles                    []Role        // it may hit; all without any
	MinDuration, MaxDuration time.Duration // how long it lasts; drawn from short, middle and long without
	Weight                   int           // how often it is drawn, 1 without
	// Exemption says why an exclusive service may run twice under it, "" when it must not. Nothing excuses two answers.
	Exemption string
}

const (
	exemptionNoAgent = "the agent and its supervisor are both gone or stopped: no layer ends a service"
	exemptionFrozen  = "from the thaw until the supervisor's timer fires the service runs"
)

var (
	memberRoles = []Role{RoleOwner, RoleStandby, RoleExclusiveOwner}
	allRoles    = []Role{RoleOwner, RoleStandby, RoleExclusiveOwner, RoleLeader, RoleWitness}
)

// FaultKinds are the faults the nemesis draws from.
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

// FindFaultKind returns the fault of that name.
func FindFaultKind(name string) (FaultKind, bool) {
	i := slices.IndexFunc(FaultKinds, func(k FaultKind) bool { return k.Name == name })
	if i < 0 {
		return FaultKind{}, false
	}
	return FaultKinds[i], true
}

// Fault is one fault of a round.
type Fault struct {
	Kind     string        `json:"fault"`
	Role     Role          `json:"role"`
	Delay    time.Duration `json:"after_ns"` // the begin of the round
	Duration time.Duration `json:"for_ns"`
	Variant  int           `json:"vary"` // 0 to 999: the fault makes of it what it likes

	Node string `json:"node,omitempty"` // who had the role
	Note string `json:"note,omitempty"` // what it did, or why it had no effect
}

func (s Fault) String() string {
	t := fmt.Sprintf("%s (%s", s.Kind, s.Role)
	if s.Node != "" {
		t += " " + s.Node
	}
	if s.Delay > 0 {
		t += ", after " + formatMillis(s.Delay)
	}
	return t + ", for " + formatMillis(s.Duration) + ")"
}

// Plan is what a round does, drawn from its seed and number alone.
type Plan struct {
	Seed   uint64  `json:"seed"`
	Round  int     `json:"round"`
	Timing string  `json:"timing"`
	Layer  string  `json:"kernel_lease"`
	Faults []Fault `json:"strikes"`
}

// roundsPerConfig is how many rounds one after the other share profile and kernel lease.
const roundsPerConfig = 8

// drawPlan makes the plan of a round. Only restricts the faults to those names, which changes what is drawn.
func drawPlan(seed uint64, round int, only []string) Plan {
	r := rand.New(rand.NewPCG(seed, uint64(round)))
	// Neighbours share them: agents are started again one after the other when they change, which takes some seconds.
	configRand := rand.New(rand.NewPCG(^seed, uint64(round/roundsPerConfig)))
	p := Plan{Seed: seed, Round: round, Timing: []string{"standard", "lan", "fast"}[configRand.IntN(3)],
		Layer: []string{"gate", "gate", "address"}[configRand.IntN(3)]}
	hasSecondFault := r.IntN(3) == 0
	p.Faults = append(p.Faults, drawFault(r, only, maxFaultDuration[p.Timing]))
	if hasSecondFault {
		s := drawFault(r, only, maxFaultDuration[p.Timing])
		s.Delay = randomDuration(r, 0, p.Faults[0].Duration)
		p.Faults = append(p.Faults, s)
	}
	return p
}

// maxFaultDuration is the longest duration of a fault in each timing profile. It is well above the profile's lease, so that
// many faults last beyond a takeover.
var maxFaultDuration = map[string]time.Duration{"fast": 4 * time.Second, "lan": 7 * time.Second, "standard": 24 * time.Second}

func drawFault(r *rand.Rand, only []string, longest time.Duration) Fault {
	var candidates []FaultKind
	for _, k := range FaultKinds {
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
	s := Fault{Kind: k.Name, Role: roles[r.IntN(len(roles))], Variant: r.IntN(1000)}
	if r.IntN(2) == 0 && slices.Contains(roles, RoleOwner) { // where it hurts
		s.Role = RoleOwner
	}
	short := [2]time.Duration{50 * time.Millisecond, longest / 10}
	middle := [2]time.Duration{longest / 10, longest * 3 / 8}
	long := [2]time.Duration{longest * 3 / 8, longest}
	span := [][2]time.Duration{short, middle, middle, long, long, long}[r.IntN(6)]
	if k.MaxDuration > 0 {
		span = [2]time.Duration{k.MinDuration, k.MaxDuration}
	}
	s.Duration = randomDuration(r, span[0], span[1])
	return s
}

// randomDuration draws whole milliseconds from low to high.
func randomDuration(r *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(r.Int64N(int64((high-low)/time.Millisecond)+1))*time.Millisecond
}

// findExemption says why an exclusive service may run twice in this round, "" when it must not. A kind that is excused counts
// for the whole round, whichever node it hits. Two faults that end or stop the supervisor and the agent of one node
// count like "both killed".
func findExemption(strikes []Fault) string {
	parent, agent := map[string]bool{}, map[string]bool{}
	for _, s := range strikes {
		if k, _ := FindFaultKind(s.Kind); k.Exemption != "" {
			return k.Exemption
		}
		switch s.Kind {
		case "parent killed", "parent frozen":
			parent[s.Node] = true
		case "agent killed", "agent frozen", "disk full", "agent stopped", "agent upgraded":
			agent[s.Node] = true
		}
	}
	for node := range parent {
		if agent[node] {
			return exemptionNoAgent
		}
	}
	return ""
}

// Round is what came of a plan.
type Round struct {
	Plan
	Outage       time.Duration `json:"outage_ns"`  // longest time without an answer
	Failed       int           `json:"failed"`     // requests
	SplitBrain   time.Duration `json:"double_ns"`  // two nodes answered for one address: guarantee S1
	DuplicateVIP time.Duration `json:"present_ns"` // two nodes that clients hear had one address, answering or not
	// the lifetime of the address was the kernel lease all the time: then Present is a breach too
	AddressLayerOnly bool          `json:"by_address"`
	ServiceOverlap   time.Duration `json:"twice_ns"`       // the exclusive service ran on two nodes: guarantee S2
	Exemption        string        `json:"excuse"`         // why S2 may be broken in this round, "" when it must not
	ConvergeTime     time.Duration `json:"converged_ns"`   // after everything was healed
	Duration         time.Duration `json:"took_ns"`        // the round in all
	From             string        `json:"from"`           // owner before
	To               string        `json:"to"`             // and after
	ObserverGap      time.Duration `json:"blind_ns"`       // longest time in which the observer did not look
	Stuck            string        `json:"stuck"`          // why it did not converge, "" when it did
	DiagnosticsDir   string        `json:"logs,omitempty"` // folder with everything, when something was wrong

	layers []string // kernel leases in force at its begin and its end
}

// HasFailed says that the round broke a guarantee or did not converge.
func (r Round) HasFailed() bool {
	return r.Stuck != "" || r.s1Violation() > 0 || r.ServiceOverlap > 0 && r.Exemption == ""
}

// s1Violation is the time in which S1 was broken. Behind a gate that is shut, having an address is nothing.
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
	if r.ServiceOverlap > 0 && r.Exemption != "" {
		line += "; twice is excused: " + r.Exemption
	}
	if r.ObserverGap > maxObserverGap {
		line += fmt.Sprintf("; the machine was paused: the instruments did not look for %s", formatMillis(r.ObserverGap))
	}
	if r.Stuck != "" {
		line += "\n     STUCK: " + r.Stuck
	}
	if r.DiagnosticsDir != "" {
		line += "\n     kept in " + r.DiagnosticsDir
	}
	return line
}

// maxObserverGap is a pause of the instruments, which run at a higher priority than all else, that says that the machine has
// no time for anybody: what clusters do meanwhile says little.
const maxObserverGap = 100 * time.Millisecond

// convergeTimeout is how long a cluster may take to converge after everything is healed.
const convergeTimeout = 30 * time.Second

func formatMillis(d time.Duration) string {
	if d > 0 && d < time.Millisecond {
		return d.String()
	}
	return fmt.Sprintf("%dms", d.Milliseconds())
}
