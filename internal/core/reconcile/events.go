package reconcile

import (
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

// Event is an input of Machine.Step. It is one of the types in this file.
type Event interface{ event() }

// ActionRequested starts an action. It is ignored while the same action or one that takes precedence is in progress.
type ActionRequested struct{ Action Action }

// CallReturned is the result of a driver call. The caller must send it for every call, even for a canceled one.
type CallReturned struct {
	Call uint64 // Call.Number
	Err  error  // nil if the operating system has confirmed the goal of the call
}

// StatusReceived is the result of a status query.
type StatusReceived struct {
	Query  uint64 // from Machine.NextQuery or Effects.Query
	Status resources.Status
	Err    error
}

// StatusChanged is a notification from the operating system that the status may have changed.
type StatusChanged struct{}

// ProbeCompleted is the result of one check by a probe.
type ProbeCompleted struct{ Result health.Result }

// ClusterView is what the replicated state says about the resource. The caller sends it in every pass.
type ClusterView struct {
	NotOwner       bool     // the group is on another node or on none
	Unwanted       bool     // an up-to-date state has the group elsewhere or the resource offline
	OnlineRequests uint64   // how often administrators have requested to bring the resource online
	Proven         []string // fingerprints of the probes that have passed on some node
	TestFailure    cluster.InjectedFailure
	RestartOrder   uint64 // see cluster.GroupState.RestartOrderFor
	Confirmation   uint64 // the number of the latest cluster.ConfirmationRequest

	// AwaitsDependency means that this node has evidence that the service, if it hangs, waits for an external dependency.
	// It is set only while that dependency is unreachable, or while a backend is failing or may be migrating.
	AwaitsDependency bool
	// LacksDependency means that one of the service's listed addresses is unreachable from this node, and has not expired.
	LacksDependency bool
	// FailingTimeout is the group's failing_timeout, where 0 means "never". It is set only while a probe fails or is suspect.
	FailingTimeout time.Duration
	// InOutage means that this node owns the group, and that the leader has recorded an outage.
	InOutage bool

	// Backends describes the services behind a proxy on this node.
	Backends BackendState
	// HasNewApplication means that this node has a file of the service's applications with which the group has not yet worked
	// on any member. It comes from the comparison of the files.
	HasNewApplication bool

	// LastStart is how long a cold service took to start after the group's latest move, or 0. It is set only during a start.
	LastStart time.Duration

	// CauseResolved comes from the driver: the external cause of the failure, such as a lost carrier, is gone.
	CauseResolved bool
}

// BackendState summarizes the backends of a proxy. It is empty for another service, and if nothing below applies.
type BackendState string

const (
	BackendsHealthy BackendState = "healthy" // All of them pass their probes.
	BackendIsBusy   BackendState = "busy"    // One of them works through a queue of requests.
)

// ThreadsInspected is the result of Effects.InspectThreads. What the caller cannot find out keeps its zero value.
type ThreadsInspected struct {
	Inspection uint64

	// GarbageCollection is how long the JVM has been paused, mainly for that, since its start. It is valid with HasGarbageCollection.
	GarbageCollection    time.Duration
	HasGarbageCollection bool

	Threads     ThreadActivity
	HasDeadlock bool
	// HasLeakedPool means that all busy request threads wait in a connection pool, that no thread opens a connection, and
	// that the process is connected to some server.
	HasLeakedPool bool
	// AwaitedDependency is the server that holds up most busy request threads.
	AwaitedDependency string
	// BytesWritten is the sum of the positions in the files that a JVM has open for writing. It is set only if there is no dump.
	BytesWritten int64

	// IsUnread has an entry for each connection of a client, also for one that the service has recently closed. The value is
	// true while a request waits in the socket, because no thread has taken it yet.
	IsUnread map[string]bool
}

// ThreadActivity is what a request for a thread dump has shown. It is empty for a service that is not a JVM, and on Windows.
type ThreadActivity string

const (
	ThreadsBusy   ThreadActivity = "busy"   // Some request thread is handling a request.
	ThreadsIdle   ThreadActivity = "idle"   // All request threads wait for a request.
	ThreadsHidden ThreadActivity = "hidden" // Dumps are turned off, or the dump does not show the request threads.
	ThreadsHalted ThreadActivity = "halted" // The process is stopped, or has missed its dump although nothing turns dumps off.
)

// Tick means that the time in Effects.Wake has come.
type Tick struct{}

func (ActionRequested) event()  {}
func (CallReturned) event()     {}
func (StatusReceived) event()   {}
func (StatusChanged) event()    {}
func (ProbeCompleted) event()   {}
func (ClusterView) event()      {}
func (ThreadsInspected) event() {}
func (Tick) event()             {}

// Effects is the result of Machine.Step. A field with its zero value requires nothing.
type Effects struct {
	// The caller must carry out these effects, in this order.
	Cancel    bool      // cancel all driver calls in progress
	Call      Call      // make this driver call
	Query     uint64    // query the status now, even if another query is in progress
	Wake      time.Time // send a Tick at this time
	Reconcile bool      // run a pass of the reconcile loop, because an action has finished or is blocked
	// CheckProbes means that every probe must begin a check now, or after the check that is in progress.
	CheckProbes bool
	// InspectThreads is the number of a request to find out what a silent service is doing. The caller answers with
	// ThreadsInspected.
	InspectThreads uint64

	// These fields describe what has happened.
	Accepted   bool            // the requested action has begun
	Finished   ActionKind      // the action that has finished
	Err        error           // the error of that action
	Failure    catalog.Message // why the resource has just failed
	ReadyStart time.Time       // the new value of MachineConfig.ReadyStart, to be saved for the next agent
	Steps      []cluster.Step  // entries for the cluster's history; the caller adds names and time
}

// Call describes a driver call.
type Call struct {
	Number uint64 // starts at 1
	Kind   ActionKind
	Epoch  uint64
	// AfterFailedStop marks a kill that follows a failed stop. A script then gets only the kill timeout.
	AfterFailedStop bool
	// LeaseEnd is copied from the Action.
	LeaseEnd time.Time
}
