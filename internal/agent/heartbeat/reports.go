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

// Reported is the newest report of a node.
type Reported struct {
	Heartbeat
	At    time.Time // of the heartbeat
	Since time.Time // since when heartbeats arrive without a gap
	stuck time.Time // as leader.Received.Stuck
	index uint64    // of this node's own state at that time
	knew  uint64    // newest Raft index that any process of the node had applied
	id    string    // of the node, as it has said last
}

// Reports holds the reports of all nodes. Every voter receives them, so a new leader knows them at once.
type Reports struct {
	self  string // this node
	clock clock.Clock

	mu     sync.Mutex
	of     map[string]Reported
	former map[string][]string // node -> its previous processes, the newest last
	last   time.Time           // when the newest heartbeat of any other node arrived
	clear  time.Time           // since when these arrive without a gap
}

// maxFormer bounds how many processes of a node are remembered. No heartbeat is so late that this many processes have
// ended since.
const maxFormer = 16

// take keeps a heartbeat unless a newer one has arrived. known is the version of the report that this node has now.
func (r *Reports) take(node string, b Heartbeat, index uint64, gap time.Duration) (old, now Reported, known uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.of == nil {
		r.of, r.former = map[string]Reported{}, map[string][]string{}
	}
	old = r.of[node]
	same := old.Process == b.Process
	//safeguard:older-report-believed
	//safeguard:replaced-report-believed
	if same && b.Number <= old.Number || slices.Contains(r.former[node], b.Process) {
		return old, old, old.Version
	}
	now = Reported{Heartbeat: b, At: r.clock(), Since: old.Since, index: index, knew: max(old.knew, b.Applied), id: old.id}
	if b.Report != nil && b.Report.ID != old.id { // another machine has that name now
		now.knew, now.id = b.Applied, b.Report.ID
	}
	if !same || now.At.Sub(old.At) > gap {
		now.Since = now.At
	} else if b.Applied < index && b.Applied == old.Applied {
		now.stuck = cmp.Or(old.stuck, now.At)
	}
	if !same {
		all := append(r.former[node], old.Process)
		r.former[node] = all[max(0, len(all)-maxFormer):]
	}
	if node != r.self {
		if now.At.Sub(r.last) > gap {
			r.clear = now.At
		}
		r.last = now.At
	}
	if b.Report == nil {
		now.Report = &cluster.Report{}
		if same {
			now.Report, now.Version = old.Report, old.Version
		} else {
			now.Version = 0
		}
	}
	r.of[node] = now
	return old, now, now.Version
}

// Listening is since when this node receives heartbeats of others without a gap. A node that was paused cannot tell
// whether another one was silent.
func (r *Reports) Listening(gap time.Duration) time.Time {
	now := r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.last) > gap {
		return now
	}
	return r.clear
}

// Get is the newest report of a node; the zero value: there is none.
func (r *Reports) Get(node string) Reported {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.of[node]
}

// Knew is the newest Raft index that a node has applied in any of its processes, as far as this node has heard.
func (r *Reports) Knew(node string) uint64 { return r.Get(node).knew }

// All are the newest reports, by node.
func (r *Reports) All() map[string]Reported {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.of)
}

// Content is the report.
func (r Reported) Content() cluster.Report {
	if r.Report == nil {
		return cluster.Report{}
	}
	return *r.Report
}

// Received is the input of the leader.
func (r Reported) Received() scheduler.Received {
	return scheduler.Received{At: r.At, Process: r.Process, Report: r.Content(), Expired: r.Expired, Ending: r.Ending,
		Stuck: r.stuck}
}
