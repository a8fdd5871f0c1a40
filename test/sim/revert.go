package sim

import (
	"slices"
	"time"

	"hacluster/raft/votes"
)

// The simulator has a single committed history. It therefore covers a reverted member that reaches the other member
// before the boot guard gives up. The model (test/model/revert.go) also covers histories that diverge.

// diskSnapshot is a hypervisor's snapshot of the disk of a machine.
type diskSnapshot struct {
	machine      *machine
	disk         disk
	checkpoint   checkpoint
	savedTiming  int
	savedPromise time.Duration
}

// takeDiskSnapshot takes a snapshot of a random machine, whatever it is doing.
func (w *World) takeDiskSnapshot() {
	m := w.randomNode()
	w.log("%s: a snapshot of its disk is taken at entry %d", m.name, len(m.disk.log))
	w.diskSnapshot = &diskSnapshot{m, disk{term: m.disk.term, voted: m.disk.voted, log: slices.Clip(m.disk.log),
		snapshot: m.disk.snapshot}, m.checkpoint, m.savedTiming, m.savedPromise}
}

// revertMember reverts a member to its snapshot, and boots it with a network that comes up late. The cluster must
// recover by itself, and the groups of an only voter that was not reverted must not be interrupted.
func (w *World) revertMember() {
	s := w.diskSnapshot
	if s == nil || w.violation != nil {
		return
	}
	m, other := s.machine, w.nodes[1-s.machine.index]
	if len(other.disk.log) < len(m.disk.log) {
		return // The revert would destroy the only copy of an entry.
	}
	if other.isOnlyVoter() {
		w.watchOnlineResources()
		for i := range w.specs {
			delete(w.watched, placement{m, i})
		}
	}

	m.powerOff()
	w.log("%s is reverted from entry %d to entry %d", m.name, len(m.disk.log), len(s.disk.log))
	*m.disk, m.checkpoint, m.savedTiming, m.savedPromise = s.disk, s.checkpoint, s.savedTiming, s.savedPromise
	w.runUntil(w.now + w.upTo(2*w.longestLease()))

	w.net.cut[0][1], w.net.cut[1][0] = true, true
	m.powerOn()
	w.runUntil(w.now + w.upTo(votes.GuardWait/2))
	w.net.cut[0][1], w.net.cut[1][0] = false, false
	w.runUntil(w.now + time.Second)

	if impact := w.describeInterruption(); impact != "" {
		w.violate("L2: reverting the other member affected clients: %s", impact)
	}
	w.watched = nil
	w.awaitRecovery()
	w.awaitNormalVoters()
}

// isOnlyVoter reports whether a member of a pair is the only voter according to its own log.
func (m *machine) isOnlyVoter() bool {
	return m.world.pairing != "" && slices.Equal(m.voters(), []string{m.name})
}

// history returns the parts of the agent's history that matter if it has not diverged.
func (p *agentProcess) history() votes.History {
	h := votes.History{Node: p.machine.name}
	for i, e := range p.machine.disk.log {
		if h.OnlyVoter != "" || len(e.voters) == 1 {
			h.Unilateral = uint64(i + 1)
		}
		if len(e.voters) == 1 {
			h.OnlyVoter = e.voters[0]
		} else if e.voters != nil {
			h.OnlyVoter = ""
		}
	}
	h.Committed = max(h.Unilateral, p.raft.commit)
	return h
}

// guardBoot compares the histories of the members while this one knows no leader, and runs the timer of the boot guard.
func (p *agentProcess) guardBoot() {
	w, m := p.world, p.machine
	if m.witness || p.raft.leader != nil && !p.isGuarded {
		return
	}
	other := w.nodes[1-m.index]
	if !other.isAgentRunning() || w.isPartitioned(m, other) || w.isPartitioned(other, m) {
		if mayContinue := p.bootGuard.Observe(false, m.clock()); mayContinue {
			p.isGuarded = false
		}
		return
	}

	own, theirs := p.history(), other.agent.history()
	if !(votes.Comparison{Own: own, Other: theirs}).IsBehind() {
		p.isGuarded = false
		return
	}

	needsBackfill := votes.Comparison{Own: theirs, Other: own}.OtherNeedsBackfill()
	if needsBackfill && other.agent.raft.role != leading && w.opt.Weak != WeakNoBackfill {
		w.log("%s sends its entries up to %d to %s", other.name, theirs.Committed, m.name)
		p.handleAppend(nil, max(m.disk.term, other.disk.term), slices.Clip(other.disk.log[:theirs.Committed]), 0)
	}
}
