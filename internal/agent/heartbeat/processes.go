package heartbeat

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// maxProcesses limits how many processes of a node are remembered. No heartbeat is delayed for this many restarts.
const maxProcesses = 17

// duplicateHoldTime is how long a node counts as duplicated after the latest proof that two of its processes run.
const duplicateHoldTime = 5 * time.Second

// processHistory decides which agent process represents a node, and detects two processes that run at the same time.
// DESIGN.md describes the protocol.
type processHistory struct {
	seen    []string // process IDs in the order of their first heartbeat
	current string
	// challenges holds, for each replaced process, the value that it must echo to prove that it is still running.
	challenges map[string]uint64
	// reinstated means that the current process had been replaced, and has proven that it is still running.
	reinstated  bool
	duplicateAt time.Time // when two processes were last proven to run at the same time
	// currentMachine is the Heartbeat.Machine of a reinstated process, and otherMachine is that of its duplicate.
	currentMachine, otherMachine string
}

// observe processes a heartbeat and reports whether its sender is the current process afterwards. currentIsSilent
// means that the current process has sent no recent heartbeat.
func (h *processHistory) observe(hb Heartbeat, now time.Time, currentIsSilent bool) bool {
	if len(h.seen) > 0 && hb.Process == h.current {
		return true
	}
	position := slices.Index(h.seen, hb.Process)
	if position < 0 {
		h.add(hb.Process)
		return true
	}
	if hb.Echo != h.challenges[hb.Process] {
		return false
	}
	if h.reinstated {
		h.duplicateAt, h.otherMachine = now, hb.Machine
	}
	// The original machine is usually running before its clone is, so the older process is preferred.
	if currentIsSilent || position < slices.Index(h.seen, h.current) {
		h.makeCurrent(hb.Process)
		h.reinstated = true
		h.currentMachine, h.otherMachine = hb.Machine, h.currentMachine
		return true
	}
	h.challenges[hb.Process] = newChallenge() // Each proof counts once.
	return false
}

// add makes a process that has not been seen before the current one.
func (h *processHistory) add(process string) {
	h.makeCurrent(process)
	h.reinstated = false
	h.seen = append(h.seen, process)
	if len(h.seen) > maxProcesses {
		delete(h.challenges, h.seen[0])
		h.seen = slices.Delete(h.seen, 0, 1)
	}
}

func (h *processHistory) makeCurrent(process string) {
	if len(h.seen) == 0 {
		h.challenges = map[string]uint64{}
	} else {
		h.challenges[h.current] = newChallenge()
	}
	delete(h.challenges, process)
	h.current = process
}

// newChallenge returns a random value other than zero. It need not be secret, because only the node itself can send
// its heartbeats.
func newChallenge() uint64 { return rand.Uint64() | 1 }

func (h *processHistory) isDuplicated(now time.Time) bool {
	return h != nil && !h.duplicateAt.IsZero() && now.Sub(h.duplicateAt) < duplicateHoldTime
}

// challenge returns the value of Answer.Challenge for a process of a node. It is zero for the current process.
func (r *Reports) challenge(node, process string) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.processes[node]; h != nil {
		return h.challenges[process]
	}
	return 0
}

// IsDuplicated reports whether two agents with the identity of a node are sending heartbeats.
func (r *Reports) IsDuplicated(node string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.processes[node].isDuplicated(r.clock())
}

// Conditions lists the nodes for which IsDuplicated is true. Every voter reports them, because a clone of the leader
// sends no heartbeats to the leader.
func (r *Reports) Conditions() (out []incident.Condition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(r.processes)) {
		h := r.processes[node]
		if !h.isDuplicated(r.clock()) {
			continue
		}
		var machines string
		if h.currentMachine != "" && h.otherMachine != "" {
			machines = min(h.currentMachine, h.otherMachine) + " and " + max(h.currentMachine, h.otherMachine)
		}
		out = append(out, incident.New(catalog.DuplicateNode, incident.Subject{Node: node}, "machines", machines))
	}
	return out
}
