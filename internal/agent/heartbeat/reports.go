package heartbeat

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// Record is the newest report of a node.
type Record struct {
	Heartbeat
	At         time.Time // of the heartbeat
	Since      time.Time // since when heartbeats arrive without a gap
	stuckSince time.Time // as leader.Received.Stuck
	localIndex uint64    // of this node's own state at that time
	maxApplied uint64    // newest Raft index that any process of the node had applied
	nodeID     string    // of the node, as it has said last
}

// Reports holds the reports of all nodes. Every voter receives them, so a new leader knows them at once.
type Reports struct {
	self  string // this node
	clock clock.Clock

	mu             sync.Mutex
	byNode         map[string]Record
	replaced       map[string][]string // node -> its previous processes, the newest last
	lastReceived   time.Time           // when the newest heartbeat of any other node arrived
	receivingSince time.Time           // since when these arrive without a gap
}

// maxReplacedProcesses bounds how many processes of a node are remembered. No heartbeat is so late that this many processes have
// ended since.
const maxReplacedProcesses = 16

// store keeps a heartbeat unless a newer one has arrived. known is the version of the report that this node has now.
func (r *Reports) store(node string, hb Heartbeat, localIndex uint64, gap time.Duration) (old, latest Record, known uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode, r.replaced = map[string]Record{}, map[string][]string{}
	}
	old = r.byNode[node]
	sameProcess := old.Process == hb.Process
	//safeguard:older-report-believed
	//safeguard:replaced-report-believed
	if sameProcess && hb.Number <= old.Number || slices.Contains(r.replaced[node], hb.Process) {
		return old, old, old.Version
	}
	latest = Record{Heartbeat: hb, At: r.clock(), Since: old.Since, localIndex: localIndex, maxApplied: max(old.maxApplied, hb.Applied), nodeID: old.nodeID}
	if hb.Report != nil && hb.Report.ID != old.nodeID { // another machine has that name now
		latest.maxApplied, latest.nodeID = hb.Applied, hb.Report.ID
	}
	if !sameProcess || latest.At.Sub(old.At) > gap {
		latest.Since = latest.At
	} else if hb.Applied < localIndex && hb.Applied == old.Applied {
		latest.stuckSince = cmp.Or(old.stuckSince, latest.At)
	}
	if !sameProcess {
		all := append(r.replaced[node], old.Process)
		r.replaced[node] = all[max(0, len(all)-maxReplacedProcesses):]
	}
	if node != r.self {
		if latest.At.Sub(r.lastReceived) > gap {
			r.receivingSince = latest.At
		}
		r.lastReceived = latest.At
	}
	if hb.Report == nil {
		latest.Report = &cluster.Report{}
		if sameProcess {
			latest.Report, latest.Version = old.Report, old.Version
		} else {
			latest.Version = 0
		}
	}
	r.byNode[node] = latest
	return old, latest, latest.Version
}

// ReceivingSince is since when this node receives heartbeats of others without a gap. A node that was paused cannot tell
// whether another one was silent.
func (r *Reports) ReceivingSince(gap time.Duration) time.Time {
	now := r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.lastReceived) > gap {
		return now
	}
	return r.receivingSince
}

// Get is the newest report of a node; the zero value: there is none.
func (r *Reports) Get(node string) Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[node]
}

// MaxApplied is the newest Raft index that a node has applied in any of its processes, as far as this node has heard.
func (r *Reports) MaxApplied(node string) uint64 { return r.Get(node).maxApplied }

// All are the newest reports, by node.
func (r *Reports) All() map[string]Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.byNode)
}

// Content is the report.
func (r Record) Content() cluster.Report {
	if r.Report == nil {
		return cluster.Report{}
	}
	return *r.Report
}

// Received is the input of the leader.
func (r Record) Received() scheduler.Received {
	return scheduler.Received{At: r.At, Process: r.Process, Report: r.Content(), Expired: r.Expired, Ending: r.Ending,
		Stuck: r.stuckSince}
}
