package reconcile

import (
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// MachineConfig holds the settings and the initial state of a Machine.
type MachineConfig struct {
	Policy      cluster.ResourcePolicy
	Probes      []health.Spec
	HungTimeout time.Duration

	// StartCommand is the operating system's command that starts the resource after a manual stop. It may be empty.
	StartCommand string
	// LogHint tells an administrator where the resource's log is. It may be empty.
	LogHint string

	// ReadyStart is the start time of the latest run that has passed its probes, or zero. That run gets no further grace
	// period when its probes change or the agent restarts.
	ReadyStart time.Time
	// Needed is what IsNeeded returned for the previous Machine, which may have belonged to the previous agent.
	Needed bool
}

// Machine tracks one resource on one node and chooses the next driver call. It is pure: time and results arrive
// through Step, which returns what the caller has to do. It is not safe for concurrent use.
type Machine struct {
	cfg MachineConfig
	// pendingTimeout is the configured value, which also limits the driver calls of a service that is only monitored.
	pendingTimeout time.Duration
	step           stepContext

	op                operation // the action in progress, if any
	observed          osStatus  // what the operating system last reported
	probes            probeState
	failure           failureState
	silence           silenceState
	starts            startTimer
	backends          BackendState
	hasNewApplication bool      // as in the latest ClusterView
	deployed          []string  // see resources.Status.Deployed; of the latest run
	readyStart        time.Time // see MachineConfig.ReadyStart
	unavailableProbes unavailableProbes

	checks RequestedChecks

	pendingCalls []uint64        // driver calls that have not returned, including those of interrupted actions
	lastCall     uint64          // number of the latest driver call
	killError    catalog.Message // why the latest kill could not be confirmed

	needed         bool   // see IsNeeded
	hasView        bool   // at least one ClusterView has arrived
	onlineRequests uint64 // as in the latest ClusterView
	restartOrder   uint64 // as in the latest ClusterView
	restartOrdered bool   // see Resource.RestartOrdered
	// manualStopOverridden is true if a manual stop no longer keeps the resource offline, for example because an
	// administrator has asked the cluster to start it since.
	manualStopOverridden bool

	reportedState cluster.ResourceState // the state in the latest snapshot
	reportedSince time.Time             // time of the first snapshot with that state
}

// stepContext holds the arguments and the result of the current call of Step.
type stepContext struct {
	now     time.Time
	leased  bool
	effects Effects
}

// NewMachine returns the Machine for a resource whose status is not known yet.
func NewMachine(cfg MachineConfig) *Machine {
	pendingTimeout := cfg.Policy.PendingTimeout
	if cfg.Policy.MonitorOnly {
		cfg.Policy.PendingTimeout = 0 // The cluster does not start the service, so its probes get no grace period.
	}
	return &Machine{
		cfg:               cfg,
		pendingTimeout:    pendingTimeout,
		probes:            newProbeState(cfg.Probes, cfg.Policy.PendingTimeout),
		readyStart:        cfg.ReadyStart,
		unavailableProbes: unavailableProbes{},
		needed:            cfg.Needed,
	}
}

// Step processes an event that happened at now. leased is whether the node holds a lease for the group at that moment.
func (m *Machine) Step(event Event, now time.Time, leased bool) Effects {
	m.step = stepContext{now: now, leased: leased}
	switch e := event.(type) {
	case ActionRequested:
		m.beginOperation(e.Action)
	case CallReturned:
		m.handleCallReturned(e)
	case StatusReceived:
		m.handleStatus(e)
	case StatusChanged:
		m.failure.noteSymptom(now)
	case ProbeCompleted:
		m.checks.add(e.Result)
		m.handleProbeResult(e.Result)
	case ClusterView:
		m.handleConfirmationRequest(e.Confirmation)
		m.handleView(e)
	case ThreadsInspected:
		m.handleInspection(e)
	case Tick:
		m.advanceOperation()
	}
	if !m.isMonitored() {
		clear(m.unavailableProbes) // No further result could clear these warnings.
	}
	return m.step.effects
}

// record adds an entry for the cluster's history to the effects of the current step.
func (m *Machine) record(step cluster.Step) {
	m.step.effects.Steps = append(m.step.effects.Steps, step)
}

// handleView applies what the replicated state says about the resource.
func (m *Machine) handleView(view ClusterView) {
	if view.Unwanted {
		m.needed = false
	}
	m.starts.lastGoodOfGroup = view.LastStart
	m.backends, m.hasNewApplication = view.Backends, view.HasNewApplication
	m.handleSilenceView(view)
	m.injectFailure(view.TestFailure)
	m.handleRestartOrder(view.RestartOrder)

	runsElsewhere := view.NotOwner && m.cfg.Policy.RunOn != cluster.RunOnEveryNode
	if runsElsewhere {
		m.manualStopOverridden = m.observed.status.ManualStop
		m.clearFailureIfStopped()
	}

	// The requests that the first view counts may be older than a manual stop, so they do not override it.
	if m.hasView && m.onlineRequests != view.OnlineRequests {
		m.manualStopOverridden = true
		m.failure.restarts = nil
		m.clearFailureIfStopped()
	}
	m.hasView = true
	m.onlineRequests = view.OnlineRequests
	m.probes.mergeProven(view.Proven)

	if view.CauseResolved && m.IsSettled() {
		m.failure.clearWithRestarts()
		m.observed.status.Failed = false
	}
	// A view arrives with every pass, so it also drives everything that depends on time alone.
	if !m.NextHealthChange().IsZero() {
		m.detectFailure()
	}
}

// handleRestartOrder accepts a new order of the leader. Such a restart is no failure, and does not count toward
// restart_threshold. The previous agent may already have carried out an order that is in the first view.
func (m *Machine) handleRestartOrder(order uint64) {
	if order == m.restartOrder {
		return
	}
	m.restartOrder = order
	m.restartOrdered = order != 0 && m.hasView
	if m.restartOrdered {
		m.manualStopOverridden = m.observed.status.ManualStop
		m.clearFailureIfStopped()
	}
}

// IsRunning reports whether the resource is known to be running and is not frozen. Only then is it probed.
func (m *Machine) IsRunning() bool {
	return m.observed.known && m.observed.status.Running && !m.isFrozen()
}

// IsSettled reports whether the status of the resource is known and no action is in progress.
func (m *Machine) IsSettled() bool { return m.observed.known && m.op.isIdle() }

// IsStopped reports whether nothing of the resource is known to run and no action is in progress.
func (m *Machine) IsStopped() bool { return m.op.isIdle() && !m.observed.mayBeRunning() }

// IsNeeded reports whether the service has handled this node's clients and has not been stopped or moved on purpose
// since.
func (m *Machine) IsNeeded() bool { return m.needed }

// IsLiveService reports whether the resource is a running service that has neither crashed nor survived an earlier
// kill, and whether it counts as failed nevertheless, for example because it hangs.
func (m *Machine) IsLiveService() (alive, failed bool) {
	running := m.observed.status.Running && !m.observed.status.Failed
	return running && !m.cfg.Policy.Address && m.killError.IsZero(), m.hasFailed()
}

// PID returns the ID of the main process, or 0 if none is known.
func (m *Machine) PID() int { return m.observed.status.PID }
