package api

import (
	"time"

	"hacluster/health"
	"hacluster/internal/lease"
)

// TimingReport is the output of `hactl timing`: the values derived from the profile and their effect on clients.
type TimingReport struct {
	Timing         lease.Timing  `json:"timing"`
	TakeoverWait   time.Duration `json:"takeover_wait_ns"`   // For a group without exclusive resources.
	PauseTolerance time.Duration `json:"pause_tolerance_ns"` // The longest pause without a failover or restart.
	Assumptions    string        `json:"assumptions"`        // Describes the group that Outages applies to.
	Outages        []Outage      `json:"outages"`
	Groups         []GroupTiming `json:"groups,omitempty"` // Estimates for the configured groups.
	// Slower holds the takeover wait of each node that has a longer lease because it lacks the nftables
	// filter.
	Slower map[string]time.Duration `json:"node_takeover_wait_ns,omitempty"`
}

// GroupTiming holds the downtime estimates for groups with the same standby mode and probe settings.
type GroupTiming struct {
	Groups      []string `json:"groups"`
	Assumptions string   `json:"assumptions"`
	Outages     []Outage `json:"outages"`
}

// DefaultAssumptions describes the zero Workload.
const DefaultAssumptions = "a hot standby and a default HTTP probe (interval 5s, failure threshold 3, timeout 1s)"

// Outage is the estimated downtime after one kind of failure.
type Outage struct {
	Scenario    string        `json:"scenario"` // One of the Fault constants.
	Best        time.Duration `json:"best_ns"`
	Typical     time.Duration `json:"typical_ns"`
	Worst       time.Duration `json:"worst_ns"`
	Explanation string        `json:"explanation"` // Describes the scenario and its worst case.
}

// Values of Outage.Scenario. Outages describes them.
const (
	FaultNodeLoss     = "node-loss"
	FaultSharedLoss   = "shared-loss" // See SharedLoss.
	FaultAgentLoss    = "agent-loss"
	FaultProcessDeath = "process-death"
	FaultHang         = "hang"
	FaultSwitchover   = "switchover"
)

// Workload holds the properties of a group that affect its downtime. All fields are optional.
type Workload struct {
	Cold         bool          // A service runs only on the owner.
	KillTimeout  time.Duration // The longest time that killing an exclusive resource may take.
	Start        time.Duration // The start time of the service on a cold standby.
	Stop         time.Duration // The graceful stop before a switchover to a cold standby.
	Interval     time.Duration // The interval of the probe that detects a hang. The default is 5s.
	Timeout      time.Duration // The timeout of that probe. The default is 10s.
	Fall         int           // The failure threshold of that probe. The default is 3.
	FailureDelay time.Duration // The failure delay of that probe.
	Hung         time.Duration // hung_timeout, which applies with a cold standby. The default is 30s.
}

// isHotStandby reports whether a failover has to move only virtual IPs.
func (w Workload) isHotStandby() bool {
	return !w.Cold && w.KillTimeout == 0 && w.Start == 0 && w.Stop == 0
}

// estimate is a duration in the best, the typical and the worst case.
type estimate struct{ best, typical, worst time.Duration }

func (e estimate) plus(b estimate) estimate {
	return estimate{e.best + b.best, e.typical + b.typical, e.worst + b.worst}
}

func exactly(d time.Duration) estimate { return estimate{d, d, d} }

func (e estimate) outage(fault, how string) Outage {
	return Outage{Scenario: fault, Best: e.best, Typical: e.typical, Worst: e.worst, Explanation: how}
}

// These are the durations of single steps on a quiet LAN with disks that sync in a few milliseconds. The
// worst case is that of a loaded machine. It is not a guarantee: only the lease arithmetic gives bounds.
var (
	// stepEvent lasts from an operating system event until the leader has the report.
	stepEvent = estimate{3 * time.Millisecond, 10 * time.Millisecond, 20 * time.Millisecond}
	// stepCommit lasts until a quorum has stored a Raft entry and the owner has applied it.
	stepCommit = estimate{5 * time.Millisecond, 12 * time.Millisecond, 40 * time.Millisecond}
	// stepAnnounce covers adding and announcing a VIP, up to the first connection.
	stepAnnounce = estimate{5 * time.Millisecond, 10 * time.Millisecond, 30 * time.Millisecond}
	// stepRelease covers removing a VIP and verifying that it is gone.
	stepRelease = estimate{3 * time.Millisecond, 8 * time.Millisecond, 30 * time.Millisecond}
	// stepDecide covers waking the leader and running the scheduler.
	stepDecide = estimate{0, 5 * time.Millisecond, 20 * time.Millisecond}
	// placeCost is the time to assign a group that has no owner.
	placeCost = stepDecide.plus(stepCommit).plus(stepAnnounce)
	// moveCost is the time to release a group on one node and acquire it on another.
	moveCost = stepDecide.plus(stepCommit).plus(stepRelease).plus(stepCommit).plus(stepAnnounce)
)

// Outages estimates the downtime for each kind of failure:
//
//   - node-loss: the voters wait until their promises to the owner have expired: the whole lease, or up to one
//     heartbeat less. At worst the owner was the leader: then a leader is elected first, which takes up to three
//     heartbeat timeouts of Raft and one election.
//   - agent-loss: an agent that is started again before its lease has expired adopts what runs, without downtime. At
//     worst it never returns: the address is served until the kernel ends it, and the rest is as for node-loss.
//   - process-death: an event of the operating system, then a move. At worst the event was lost and the next report,
//     one heartbeat later, reveals the exit.
//   - hang: `fall` probes in a row must fail, the last one by its timeout, then a move. Without a standby that is
//     ready, the service is left alone until it has been silent for hung_timeout.
//   - switchover: the old owner releases, reads back, and the new one acquires; no time is waited.
//
// A cold standby adds the start of the service to each, and its graceful stop to a switchover.
func Outages(t lease.Timing, l Workload) []Outage {
	wait := t.TakeoverWait(l.KillTimeout)
	start := exactly(l.Start)
	lost := estimate{wait - t.Heartbeat, wait - t.Heartbeat/2, wait + t.Election()}.plus(placeCost).plus(start)
	agent := estimate{0, 0, lost.worst - t.MinHoldTime()}
	died := stepEvent.plus(estimate{0, 0, t.Heartbeat}).plus(moveCost).plus(start)
	hung := l.hangDetection().plus(moveCost).plus(start)
	moved := moveCost.plus(start).plus(exactly(l.Stop))
	return []Outage{
		lost.outage(FaultNodeLoss,
			"The owner fails. The cluster waits for its lease to expire (plus kill_timeout for an exclusive service), "+
				"then moves the group. In the worst case, the owner was also the leader."),
		agent.outage(FaultAgentLoss, "The owner's agent crashes. There is no downtime if it restarts before its lease "+
			"expires. In the worst case, it never restarts and was also the leader."),
		died.outage(FaultProcessDeath, "The service exits, and the group fails over immediately. In the worst case, "+
			"the exit is only reported with the next heartbeat."),
		hung.outage(FaultHang,
			"The service stops responding. The group fails over when the probe reaches its failure threshold. Without "+
				"a hot standby, the service is restarted after hung_timeout."),
		moved.outage(FaultSwitchover, "An administrator moves the group. The owner releases it, and the standby takes "+
			"it over and announces the virtual IP."),
	}
}

// SharedLoss is the node-loss of a group without exclusive resources whose owner also runs one of another group: the
// lease of such a node is longer, so that a pause does not kill the exclusive service.
func SharedLoss(t lease.Timing, l Workload) Outage {
	t.Lease = t.ExtendedLease
	o := Outages(t, l)[0]
	o.Scenario = FaultSharedLoss
	o.Explanation = "Like node-loss, but the owner also runs an exclusive service of another group, so extended_lease applies " +
		"to the whole node."
	return o
}

// hangDetection estimates the time from the start of a hang until the cluster acts on it.
func (w Workload) hangDetection() estimate {
	period := positiveOr(w.Interval, 5*time.Second)
	shortest := positiveOr(w.Hung, 30*time.Second)
	if w.isHotStandby() {
		probe := health.Spec{Interval: period, Timeout: positiveOr(w.Timeout, 10*time.Second), Fall: positiveOr(w.Fall, 3),
			FailureDelay: w.FailureDelay}
		shortest = probe.HangDetectionTime()
	}
	// The hang can begin at any point between two checks.
	return estimate{best: shortest, typical: shortest + period/2, worst: shortest + period}
}

func positiveOr[T int | time.Duration](value, fallback T) T {
	if value <= 0 {
		return fallback
	}
	return value
}

// StepDurations holds the durations of the steps of a failover.
type StepDurations struct{ Event, Decide, Commit, Release, Announce time.Duration }

// TypicalSteps returns the durations on a quiet LAN, on which Outage.Typical is based.
func TypicalSteps() StepDurations {
	return StepDurations{
		Event:    stepEvent.typical,
		Decide:   stepDecide.typical,
		Commit:   stepCommit.typical,
		Release:  stepRelease.typical,
		Announce: stepAnnounce.typical,
	}
}
