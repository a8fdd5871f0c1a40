package api

import (
	"time"

	"hacluster/internal/lease"
)

// TimingReport is the output of `hactl timing`: the values derived from the profile and their effect on clients.
type TimingReport struct {
	Timing         lease.Timing  `json:"timing"`
	TakeoverWait   time.Duration `json:"takeover_wait_ns"`   // for a group without exclusive resources
	PauseTolerance time.Duration `json:"pause_tolerance_ns"` // longest pause that causes no failover and no restart
	Assumes        string        `json:"assumes"`            // for which group the outages are, in words
	Outages        []Outage      `json:"outages"`
	Groups         []GroupTiming `json:"groups,omitempty"` // those of the configuration
	// by node: those that have no gate, and therefore longer leases than the others
	Slower map[string]time.Duration `json:"slower_ns,omitempty"`
}

// GroupTiming has the outages of groups with equal standbys and probes.
type GroupTiming struct {
	Groups  []string `json:"groups"`
	Assumes string   `json:"assumes"`
	Outages []Outage `json:"outages"`
}

// DefaultAssumptions describes the group of a Load that nothing is known about.
const DefaultAssumptions = "a hot standby, and a default HTTP probe: every 5s, 3 failures in a row, timeout 1s"

// Outage is the time without service for clients after one kind of fault.
type Outage struct {
	Fault   string        `json:"fault"` // stable word
	Best    time.Duration `json:"best_ns"`
	Typical time.Duration `json:"typical_ns"`
	Worst   time.Duration `json:"worst_ns"`
	How     string        `json:"how"` // the parts of the sum
}

// Values of Outage.Fault. Outages describes them.
const (
	FaultNodeLoss     = "node-loss"
	FaultSharedLoss   = "shared-loss" // see SharedLoss
	FaultAgentLoss    = "agent-loss"
	FaultProcessDeath = "process-death"
	FaultHang         = "hang"
	FaultPlannedMove  = "planned-move"
)

// Workload is the time that a group adds to the cluster's own times. All fields are optional.
type Workload struct {
	Cold         bool          // a service runs on the owner only
	StopBudget   time.Duration // longest kill of an exclusive resource
	Start        time.Duration // cold standby: from start to serving
	Stop         time.Duration // cold standby: orderly stop before a planned move
	Interval     time.Duration // of the probe that detects a hang; 0: 5s
	Timeout      time.Duration // of that probe; 0: 1s
	Fall         int           // of that probe; 0: 3
	FailureDelay time.Duration // of that probe: see health.Spec
	Hung         time.Duration // cold standby: hung_timeout; 0: 30s
}

// isHotStandby reports that only addresses are bound to the owner.
func (l Workload) isHotStandby() bool {
	return !l.Cold && l.StopBudget == 0 && l.Start == 0 && l.Stop == 0
}

// estimate is a best, typical and worst duration.
type estimate [3]time.Duration

func (a estimate) plus(b estimate) estimate { return estimate{a[0] + b[0], a[1] + b[1], a[2] + b[2]} }
func exactly(d time.Duration) estimate      { return estimate{d, d, d} }

func (a estimate) outage(fault, how string) Outage { return Outage{fault, a[0], a[1], a[2], how} }

// Durations of single steps on a quiet LAN with disks that sync in a few milliseconds. The worst one is that of a
// loaded machine and not a bound: only the lease arithmetic gives bounds.
var (
	// from an event of the operating system to the report at the leader
	stepEvent = estimate{3 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond}
	// one Raft entry on a majority of disks, applied at the owner
	stepCommit = estimate{5 * time.Millisecond, 12 * time.Millisecond, 40 * time.Millisecond}
	// address added, neighbours informed, first connection
	stepAnnounce = estimate{5 * time.Millisecond, 10 * time.Millisecond, 30 * time.Millisecond}
	// address removed and read back
	stepRelease = estimate{3 * time.Millisecond, 8 * time.Millisecond, 30 * time.Millisecond}
	// leader wakes and decides
	stepDecide = estimate{0, 5 * time.Millisecond, 20 * time.Millisecond}
	// an unowned group appears on its owner
	placeCost = stepDecide.plus(stepCommit).plus(stepAnnounce)
	// release, released, acquire
	moveCost = stepDecide.plus(stepCommit).plus(stepRelease).plus(stepCommit).plus(stepAnnounce)
)

// Outages estimates what clients see, for:
//
//   - node-loss: the voters wait until their promises to the owner have expired: the whole lease, or up to one
//     heartbeat less. At worst the owner also led: then a leader is elected first, which takes up to three heartbeat
//     timeouts of Raft and one election.
//   - agent-loss: an agent that is started again before its lease has expired adopts what runs, and nobody notices. At
//     worst it never returns: the address is served until the kernel ends it, and the rest is as for node-loss.
//   - process-death: an event of the operating system, then a move. At worst the event was lost and the next report,
//     one heartbeat later, tells.
//   - hang: `fall` probes in a row must fail, the last one by its timeout, then a move. Without a standby that is
//     ready, the service is left alone until it has been silent for hung_timeout.
//   - planned-move: the old owner releases, reads back, and the new one acquires; no time is waited.
//
// A cold standby adds the start of the service to each, and its orderly stop to a planned move.
func Outages(t lease.Timing, l Workload) []Outage {
	orDefault(&l.Interval, 5*time.Second)
	orDefault(&l.Timeout, time.Second)
	if l.Fall <= 0 {
		l.Fall = 3
	}
	wait, start := t.TakeoverWait(l.StopBudget), exactly(l.Start)
	lost := estimate{wait - t.Heartbeat, wait - t.Heartbeat/2, wait + t.Election()}.plus(placeCost).plus(start)
	agent := estimate{0, 0, lost[2] - t.Served()}
	died := stepEvent.plus(estimate{0, 0, t.Heartbeat}).plus(moveCost).plus(start)

	every := max(l.Interval, l.Timeout)
	n := time.Duration(l.Fall)
	for (n-1)*every+l.Timeout < l.FailureDelay {
		n++
	}
	seen := estimate{(n-1)*every + l.Timeout, (n-1)*every + every/2 + l.Timeout, n*every + l.Timeout}
	if !l.isHotStandby() {
		orDefault(&l.Hung, 30*time.Second)
		seen = estimate{l.Hung, l.Hung + every/2, l.Hung + every}
	}
	hung := seen.plus(moveCost).plus(start)

	moved := moveCost.plus(start).plus(exactly(l.Stop))
	return []Outage{
		lost.outage(FaultNodeLoss,
			"the lease less the age of the last heartbeat, the stop budget, commit and announce; worst: the owner also led"),
		agent.outage(FaultAgentLoss, "none if the agent is back within its lease; worst: it never returns and it also led"),
		died.outage(FaultProcessDeath, "event, release, two commits, announce; worst: reported by the next heartbeat"),
		hung.outage(FaultHang,
			"probes that must fail in a row, then a move; without a hot standby: hung_timeout, then a restart"),
		moved.outage(FaultPlannedMove, "release and read back, two commits, announce"),
	}
}

// SharedLoss is the node-loss of a group without exclusive resources whose owner also runs one of another group: the
// lease of such a node is longer, so that a pause does not kill the exclusive service.
func SharedLoss(t lease.Timing, l Workload) Outage {
	t.Lease = t.Patient
	o := Outages(t, l)[0]
	o.Fault = FaultSharedLoss
	o.How = "node-loss where the owner also runs an exclusive service of another group, for which " +
		"patient_lease applies to the whole node"
	return o
}

func orDefault(d *time.Duration, v time.Duration) {
	if *d <= 0 {
		*d = v
	}
}

// StepDurations are durations of single steps on a quiet LAN.
type StepDurations struct{ Event, Decide, Commit, Release, Announce time.Duration }

// TypicalSteps are those from which Outages adds up what is typical.
func TypicalSteps() StepDurations {
	return StepDurations{stepEvent[1], stepDecide[1], stepCommit[1], stepRelease[1], stepAnnounce[1]}
}
