package scheduler

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A Reporter returns the proposals that bring the incidents and the event log up to date, and the wall-clock time at
// which to call it again even if nothing changes, or zero.
type Reporter func(*Situation) (proposals []cluster.Proposal, wake time.Time)

// A Situation is what a Reporter learns about a decision. Its methods give the answers on which the decision was based,
// so that a report cannot contradict the decision.
type Situation struct {
	*Snapshot
	Groups  []cluster.GroupPolicy // in the order in which they were decided
	Omitted []Omission
	Notes   []Note
	Blocked []BlockedMove

	placer          *placer
	keepTimer       func(Timer) time.Time
	patchWaitReason func(node string) catalog.Message
}

// An Omission is an action that the leader could not take for a group.
type Omission struct {
	Group       string
	Why         catalog.Message
	Evidence    []catalog.Message
	Maintenance *cluster.Maintenance // what suppressed the action; nil if no node can take the group
}

// unconfiguredSuspectAfter is how long the report of a node counts as current while there is no timing profile.
const unconfiguredSuspectAfter = 5 * time.Second

// withDefaultTiming returns a snapshot in which nodes count as reachable even before the first configuration. At that
// time they can already have problems, or hold the witness vote.
func (s *Snapshot) withDefaultTiming() *Snapshot {
	if s.Policy.SuspectAfter != 0 {
		return s
	}
	policy := s.Policy
	policy.SuspectAfter = unconfiguredSuspectAfter
	return newSnapshot(policy, s.State, s.View, s.Now)
}

// DecideAndReport is like Decide, and adds the proposals of a Reporter. They come last, so that they delay no takeover.
func DecideAndReport(p cluster.Policy, s cluster.State, v View, now time.Time, report Reporter) Decision {
	d, groups := runDecider(p, s, v, now)
	situation := &Situation{Snapshot: d.snap.withDefaultTiming(), Groups: groups, Omitted: d.omitted, Notes: d.decision.Notes,
		placer: d.placer, Blocked: d.blocked, keepTimer: d.keepTimer, patchWaitReason: d.patchWaitReason}

	proposals, wake := report(situation)
	d.decision.Commands = append(d.decision.Commands, proposals...)
	if !wake.IsZero() {
		d.wakeAtWallTime(wake)
	}
	return d.decision
}

// ObservedSince returns the wall-clock time since which the Reporter has passed the same key, which must be comparable, in
// every decision of this leader.
func (s *Situation) ObservedSince(key any) time.Time {
	return s.View.Wall.Add(s.keepTimer(Timer{finding: key}).Sub(s.Now))
}

// Suitability rates a node as the next owner of a group.
func (s *Situation) Suitability(g *cluster.GroupPolicy, node string) Suitability {
	return s.placer.suitability(g, node)
}

// HotServicesWork reports whether the services that run on every node work on this one, also for other nodes. It is true
// if the group has no such service.
func (s Suitability) HotServicesWork() bool { return s.hot.works && !s.isUnreachable }

// FailedCheck returns the resource that makes a standby Doubtful although its own probes pass, and the reason.
func (s *Situation) FailedCheck(g *cluster.GroupPolicy, node string) (resource string, why catalog.Message) {
	if resource, why := s.failedCheck(g, node); !why.IsZero() {
		return resource, why
	}
	if why := s.unreachableStandbyReason(g, node); !why.IsZero() {
		return mainService(g), why
	}
	return "", catalog.Message{}
}

// DescribeDependencies names the external dependencies of a group that its owner cannot reach, if there are any.
func (s *Situation) DescribeDependencies(g *cluster.GroupPolicy) catalog.Message {
	return s.describeDependencies(g, s.State.Groups[g.Name].Recovery)
}

// Verify combines the checks that other nodes have made of a group. a is the group's assessment.
func (s *Situation) Verify(g *cluster.GroupPolicy, a cluster.Assessment) cluster.Verification {
	return s.verify(g, a)
}

// IsFenced reports whether a fence device has proven that a node has stopped.
func (s *Situation) IsFenced(node string) bool { return s.isFenced(node) }

// HasAnnouncedShutdown reports whether the latest heartbeat of a node said that its agent is stopping.
func (s *Situation) HasAnnouncedShutdown(node string) bool { return s.hasAnnouncedShutdown(node) }

// MaintenanceNode returns the node whose maintenance mode applies to a group with the given owner, or "".
func (s *Situation) MaintenanceNode(owner string) string { return s.maintenanceNode(owner) }

// IsWaitPending reports whether a wait of at most maxWait that ends at a wall-clock time is still in progress.
func (s *Situation) IsWaitPending(until time.Time, maxWait time.Duration) bool {
	return s.isWaitPending(until, maxWait)
}

// WouldPatchWait reports whether a node would have to wait for its patch turn, whichever files the members have.
func (s *Situation) WouldPatchWait(node string) bool { return !s.patchWaitReason(node).IsZero() }
