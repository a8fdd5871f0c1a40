package heartbeat

import (
	"cmp"
	"maps"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// A Record is the latest heartbeat of a node, completed with its latest report and with facts about its
// arrival.
type Record struct {
	Heartbeat
	At         time.Time // when the heartbeat arrived
	Since      time.Time // since when the node's heartbeats have arrived without a gap
	stuckSince time.Time // since when the node has lagged without applying an entry; zero if it does not
	localIndex uint64    // Raft index of the receiver's state when the heartbeat arrived
	maxApplied uint64    // highest Raft index that any process of the node has applied
	nodeID     string    // ID in the node's latest report

	witnessVoteSince time.Time // see scheduler.Heartbeat
}

// Reports holds the latest Record of each node. Every voter receives all reports, so a new leader has them
// immediately. It is safe for concurrent use.
type Reports struct {
	clock clock.Clock

	mu        sync.Mutex
	byNode    map[string]Record
	processes map[string]*processHistory // by node
}

// store records a heartbeat, unless it is older than the stored one or comes from a process that has been
// replaced. A silence longer than gap counts as an interruption. It returns the node's record before and
// after the call, and the version of the report that is now stored.
func (r *Reports) store(node string, hb Heartbeat, localIndex uint64, gap time.Duration) (old,
	latest Record, known uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode, r.processes = map[string]Record{}, map[string]*processHistory{}
	}
	if r.processes[node] == nil {
		r.processes[node] = &processHistory{}
	}
	now := r.clock()
	old = r.byNode[node]
	reordered := old.Process == hb.Process && hb.Number <= old.Number
	isCurrent := r.processes[node].observe(hb, now, now.Sub(old.At) > gap)
	fromReplacedProcess := !isCurrent
	//safeguard:older-report-believed
	//safeguard:replaced-report-believed
	if reordered || fromReplacedProcess {
		return old, old, old.Version
	}
	if hb.Report != nil && hb.Report.Node != node { // The name in the sender's certificate counts.
		renamed := *hb.Report
		renamed.Node = node
		hb.Report = &renamed
	}
	latest = old.next(hb, now, localIndex, gap)
	r.byNode[node] = latest
	return old, latest, latest.Version
}

// next returns the record that follows r when hb arrives at now. A heartbeat without a report keeps the previous
// report of the same process.
func (r Record) next(hb Heartbeat, now time.Time, localIndex uint64, gap time.Duration) Record {
	sameProcess := r.Process == hb.Process
	latest := Record{
		Heartbeat:  hb,
		At:         now,
		Since:      r.Since,
		localIndex: localIndex,
		maxApplied: max(r.maxApplied, hb.Applied),
		nodeID:     r.nodeID,
	}
	// Another machine has taken over the name. The first heartbeats of a process can carry an empty report.
	if hb.Report != nil && hb.Report.ID != "" && hb.Report.ID != r.nodeID {
		latest.maxApplied, latest.nodeID = hb.Applied, hb.Report.ID
	}
	if !sameProcess || latest.At.Sub(r.At) > gap {
		latest.Since = latest.At
	} else if hb.Applied < localIndex && hb.Applied == r.Applied {
		latest.stuckSince = cmp.Or(r.stuckSince, latest.At)
	}
	if hb.Report == nil {
		latest.Report = &cluster.Report{}
		if sameProcess {
			latest.Report, latest.Version = r.Report, r.Version
		} else {
			latest.Version = 0
		}
	}
	if latest.Report.Witness.InUse {
		latest.witnessVoteSince = cmp.Or(r.witnessVoteSince, now)
		if !sameProcess {
			latest.witnessVoteSince = now
		}
	}
	return latest
}

// Get returns the latest record of a node, or the zero Record if there is none.
func (r *Reports) Get(node string) Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[node]
}

// MaxApplied returns the highest Raft index that any process of a node has reported as applied.
func (r *Reports) MaxApplied(node string) uint64 { return r.Get(node).maxApplied }

// All returns a copy of the latest records, by node name.
func (r *Reports) All() map[string]Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.byNode)
}

// Content returns the node's report, or the zero Report if none has arrived.
func (r Record) Content() cluster.Report {
	if r.Report == nil {
		return cluster.Report{}
	}
	return *r.Report
}

// Received converts the record to the input of the scheduler.
func (r Record) Received() scheduler.Heartbeat {
	return scheduler.Heartbeat{
		At:           r.At,
		Process:      r.Process,
		Report:       r.Content(),
		Expired:      r.Expired,
		ShuttingDown: r.ShuttingDown,
		StalledSince: r.stuckSince,

		SentAt:           r.SentAt,
		PromiseEnds:      r.PromiseEnds,
		WitnessVoteSince: r.witnessVoteSince,
	}
}
