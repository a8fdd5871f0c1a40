package reconcile

import (
	"time"

	"hacluster/internal/cluster"
	"hacluster/resources"
)

// Local is what a node knows about itself now. Instants are its own boot-time clock.
type Local struct {
	Node    string
	Leaving bool // the agent stops and hands its groups over
	// group -> until when this node holds a lease for the epoch in State; absent: it holds none
	Leased map[string]time.Time
	// group -> since when it is known that former owners hold no lease; absent: not known yet, or no takeover
	Cleared   map[string]time.Time
	Resources map[string]map[string]Resource // group -> resource
	Released  map[string]uint64              // group -> newest epoch that this process has released
	// a gate of the kernel shuts the addresses of this node when its lease ends; after that end, this was just checked
	FilterEnforced bool
	Tenures        map[string]Tenure // group -> since when this process holds a lease for it
	// end of the previous process's lease, while this one has none: what runs stays, nothing starts
	InheritedLease time.Time
	// State is older than this process: only the end of a lease counts, nothing else is started or stopped
	Stale bool
}

// Tenure is since when a process holds a lease for an epoch of a group, by its node's clock.
type Tenure struct {
	Epoch uint64
	Since time.Time
	// OnNode is since when the node has held this epoch. It is earlier than Since if a previous process held it too.
	OnNode time.Time
}

// UpdateTenures records the epochs for which a process holds a lease now, and returns the groups whose epoch is new to it.
func UpdateTenures(tenures map[string]Tenure, s cluster.State, leased map[string]time.Time,
	now time.Time) (news map[string]bool) {
	// order-free: fills maps
	for group := range leased {
		if epoch := s.Groups[group].Epoch; tenures[group].Epoch != epoch {
			tenures[group] = Tenure{Epoch: epoch, Since: now, OnNode: now}
			if news == nil {
				news = map[string]bool{}
			}
			news[group] = true
		}
	}
	return news
}

// Resource is what the operating system and the probes report of a resource, and what the executor is doing.
type Resource struct {
	State cluster.ResourceState // from the OS and the executor, never from memory alone

	Healthy       bool // probes and OS events agree that it serves
	Ready         bool // healthy, or no probe reports otherwise
	Health        string
	Proven        []string // marks of its probes that have passed since they were configured, here or elsewhere; sorted
	Unhealthy     string   // it runs, but its probes fail: why; empty: they do not
	WrongResponse bool     // as placement.ResourceReport

	Failure  string        // why State is failed
	Cause    cluster.Cause // of the failure
	Restarts []time.Time   // newest last
	FailedAt time.Time     // when it failed last
	Down     bool          // as placement.ResourceReport

	Detail          string
	Since           time.Time // since when State is what it is
	Blocked         string    // its stop or kill cannot be proven
	Ineligible      string    // why it could not run here now, by the system or the network; empty as soon as it could
	AddressConflict bool      // Unfit says that another machine answers for the address
	LastHeld        time.Time // an address: when it last served here; zero: never by this process
	StoppedManually bool      // an administrator stopped it in order, or restarts it
	Restarting      bool      // with StoppedManually: it is about to run again
	// it runs with the settings of a former configuration, until the group has left (State.Defers)
	Outdated  bool
	Running   bool       // the OS reports that something of it runs, or cannot exclude it
	Action    ActionKind // action the executor is running, empty: none
	SinceWall time.Time  // wall clock of the last change of State

	Freeze   resources.FreezeState // also active, but not confirmed, during a freeze or a thaw
	Changing bool                  // the OS reports that it is starting or stopping

	// Unmanaged describes an instance of an exclusive service that runs although the resource is stopped.
	Unmanaged string
}

// ActionKind is what the executor can do to a resource.
type ActionKind string

const (
	ActStart ActionKind = "start"
	ActStop  ActionKind = "stop" // orderly, bounded by pending_timeout, then kill
	ActKill  ActionKind = "kill" // at once, bounded by the stop budget

	ActFreeze ActionKind = "freeze" // becomes a kill unless the kernel confirms it in time
	ActThaw   ActionKind = "thaw"   // only after the supervisor was armed with Action.LeaseEnd
)

// Action is one thing to do now. Its goal is a state that can be read from the OS, so it can be checked whether it is
// done.
type Action struct {
	Kind     ActionKind
	Group    string
	Resource string
	Epoch    uint64
	Restart  bool             // counts as a restart
	Step     cluster.StepKind // the action is this step of the escalation; empty: of none
	Reason   string
	LeaseEnd time.Time // ActFreeze: of the lease that has expired; ActThaw: of the lease that allows it

	retiring *Instance // the target if it is a retiring instance; see Reconciler.Target
}

// Plan is what a node should do and report now.
type Plan struct {
	Actions         []Action
	Report          cluster.Report
	Released        map[string]uint64 // releases: group -> epoch; the caller must keep them in Local.Released from now on
	Wake            time.Time         // reconcile again no later than this; zero: only on events
	OwnsUnavailable bool              // this node owns a group that it does not serve
}
