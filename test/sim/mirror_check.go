package sim

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// mirrorWorld is what the checks and the faults know about the mirrored directory. No agent has that knowledge.
type mirrorWorld struct {
	maxAge        time.Duration
	firstCopyTime time.Duration

	// live is the content that users have had last, on the machine liveOn and under the declaration liveDeclaration.
	live            *version
	liveOn          *machine
	liveDeclaration uint64
	isTampered      bool // a directory was reverted or recreated, so an administrator may be needed

	// Faults of the copying.
	isStalled, isBusy, failsFinalPass, losesConfirmations bool
	backlog                                               time.Duration
	foreignWriter                                         string
}

// writeRepeatedly lets users write wherever they reach the service, and notes which machines have a fault.
func (w *World) writeRepeatedly() {
	service, address := w.resourceIndex(mirroredGroup, "service"), w.resourceIndex(mirroredGroup, "address")
	for _, m := range w.nodes {
		dir := &m.directory
		isConnected := !slices.ContainsFunc(w.nodes, func(other *machine) bool { return other != m && !w.hasLink(m, other) })
		isSlow := w.net.loss > 0 || w.net.maxDelay > 0 || slices.Max(w.net.lag) > 0
		if !m.isHealthy() || !m.agent.lease.Until().After(m.clock()) || !dir.unmountedAt.IsZero() || !isConnected || isSlow {
			dir.troubledAt = w.now
		}
		if !m.isActive(service) || !m.isActive(address) || !dir.unmountedAt.IsZero() {
			continue
		}
		next := &version{previous: dir.content, number: 1, at: w.now}
		if dir.content != nil {
			next.number += dir.content.number
		}
		dir.content = next
		if m == w.mirror.liveOn {
			w.mirror.live = next
		}
	}
	w.after(w.between(50*time.Millisecond, 500*time.Millisecond), nil, w.writeRepeatedly)
}

// checkLiveContent checks M1 when a machine starts the service or sends its directory: no stale copy goes live unasked.
func (w *World) checkLiveContent(m *machine) {
	was, dir := w.mirror, &m.directory
	revertedTo := dir.revertedTo
	w.mirror.live, w.mirror.liveOn, w.mirror.liveDeclaration, dir.revertedTo = dir.content, m, dir.record.Declaration, nil
	if dir.content == was.live || dir.record.Declaration != was.liveDeclaration {
		return
	}

	// The cluster cannot see a revert unless the other member is there, and is ahead.
	if revertedTo != nil {
		other := &w.nodes[1-m.index].directory
		if other.record.IsAheadOf(*revertedTo) && other.troubledAt < w.now-time.Minute {
			w.violate("M1: %s continues with a snapshot although the other member has newer files", m.name)
		}
		return
	}

	var lag time.Duration
	for missing := was.live; !dir.content.contains(missing); missing = missing.previous {
		lag = was.live.at - missing.at
	}
	w.log("%s continues with a copy that lacks the last %s", m.name, lag)
	w.Stats.RecentStarts++

	// The leader takes the arrival of a heartbeat for the time at which it was sent.
	heartbeatDelay := 3 * w.longestLease()
	if w.faultsOff {
		heartbeatDelay = 0
	}
	switch {
	case lag > was.maxAge+heartbeatDelay:
		w.violate("M1: %s continues with a copy that lacks the last %s, and the limit is %s", m.name, lag, was.maxAge)
	case was.live != nil && was.liveOn.directory.troubledAt < was.live.at-heartbeatDelay:
		w.violate("M1: %s continues with an inexact copy although %s had no fault", m.name, was.liveOn.name)
	}
}

// checkPublish checks M2 before the directory of a machine gets new content: no only copy is destroyed.
func (w *World) checkPublish(m *machine, next *version) {
	dir := &m.directory
	if !next.contains(dir.content) && !slices.Contains(dir.setAside, dir.content) {
		w.violate("M2: %s loses files that the sender lacks", m.name)
	}
	if service := w.resourceIndex(mirroredGroup, "service"); m.resources[service].present {
		w.violate("M2: the directory on %s is replaced while the service has a process there", m.name)
	}
}

// runMirrorEpilogue checks M3 after the faults: a good copy is not refused.
func (w *World) runMirrorEpilogue() {
	// Only a revert or a recreated directory may need an administrator.
	const rebootWait = 6 * time.Minute
	if isUp := w.awaitMirror(rebootWait, w.isMirrorUp); !isUp && w.mirror.isTampered {
		w.awaitMirror(time.Minute, func() bool { return w.allowDataLoss(w.nodes[w.opt.Seed%2]) })
	}
	w.requireMirror("the group does not recover", w.isMirrorUp)
	w.awaitNormalVoters()
	w.requireMirror("the standby does not catch up", w.isStandbyCurrent)
	if w.violation != nil {
		return
	}

	// A failback may follow either move, so only the first arrival counts.
	target := w.nodes[1-w.ownerOf(0).index]
	recentStarts := w.Stats.RecentStarts
	w.requireMirror("a switchover is refused", func() bool {
		if w.ownerOf(0) == target {
			return true
		}
		refusal := w.switchOver()
		if refusal != nil && refusal.NeedsRepair { // A start has failed there, which has nothing to do with the copy.
			w.log("the failure is cleared: %s", refusal.Why)
			w.leader().agent.appendCommand(&cluster.Proposal{Command: cluster.ClearFailure{Group: mirroredGroup}})
		}
		return refusal == nil
	})
	w.requireMirror("a switchover does not arrive", func() bool { return w.mirror.liveOn == target })
	if w.Stats.RecentStarts > recentStarts {
		w.violate("M1: a switchover has lost files")
	}

	w.runUntil(w.now + 2*w.longestLease())
	w.requireMirror("the previous owner does not catch up", w.isStandbyCurrent)
	if owner := w.ownerOf(0); w.pairing != WithoutWitness && w.violation == nil {
		owner.powerOff()
		w.requireMirror("a current copy does not take over", func() bool { return w.isGroupAvailable(0) })
	}
}

func (w *World) isMirrorUp() bool {
	return w.describeOffline() == "" && w.ownerOf(0).directory.record.Kind != ""
}

// isStandbyCurrent reports whether the group works, and the leader calls its standby ready.
func (w *World) isStandbyCurrent() bool {
	leader := w.leader()
	if leader == nil || !w.isMirrorUp() {
		return false
	}
	st := *leader.agent.state
	standby := scheduler.Standbys(st.Policy, st, leader.view(), leader.agent.machine.clock())[mirroredGroup][0]
	return standby.Level >= scheduler.Doubtful && len(standby.Obstacles.Preventing(scheduler.ForcedMove)) == 0 &&
		!standby.Obstacles.Has(scheduler.LaggingCopy) && w.byName[standby.Node].directory.record.Kind == cluster.CopyComplete
}

// awaitMirror runs until a condition holds, and reports whether it did in time.
func (w *World) awaitMirror(limit time.Duration, condition func() bool) bool {
	for end := w.now + limit; w.now < end && w.violation == nil; w.runUntil(w.now + 100*time.Millisecond) {
		if condition() {
			return true
		}
	}
	return false
}

func (w *World) requireMirror(problem string, condition func() bool) {
	if isMet := w.awaitMirror(recoveryLeases*w.longestLease()+2*time.Minute, condition); !isMet {
		w.violate("M3: %s: %s", problem, w.describeOffline())
	}
}
