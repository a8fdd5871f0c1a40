package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// This file decides when a node connects to the external dependencies of its groups. See cluster.DependencyReport.
// The owner also checks them routinely, because many applications pass their probes without their database. The file
// server of a shared directory is instead checked while a probe fails on this node.

const (
	// DependencyTimeout is how long the caller waits for a dependency to accept a connection.
	DependencyTimeout = 3 * time.Second
	// dependencyRetryInterval is the time from the start of a failed attempt to the start of the next one.
	dependencyRetryInterval = 5 * time.Second
	// routineCheckInterval is the time between the checks of a dependency that accepts connections.
	routineCheckInterval = 15 * time.Second
	// maxDependencyWait limits how long a restart waits for the leader's request and its result.
	maxDependencyWait = DependencyTimeout + 2*time.Second
)

// ExternalDependency identifies one dependency of one group.
type ExternalDependency struct {
	Group    string
	Endpoint string // HOST:PORT, or the path of a shared directory
}

// A DependencyAttempt is one TCP connect, or one request to a file server. A plan lists it once, and the caller must
// deliver a result for it.
type DependencyAttempt struct {
	ExternalDependency
	ID          uint64 // increases within one Reconciler, and is never 0
	IsDirectory bool
	// IsRoutine means that no decision waits for the result. The caller skips an attempt that the server would count
	// as a failed login.
	IsRoutine bool
	// HasLoggedIn means that the service has started successfully on this node since the previous attempt.
	HasLoggedIn bool
}

// DependencyResult is the outcome of the DependencyAttempt with the same ID.
type DependencyResult struct {
	ID        uint64
	Connected bool
	Skipped   bool // the attempt was not made
}

// dependencySchedule times the attempts for one dependency. At most one is in progress.
type dependencySchedule struct {
	running   uint64 // the ID of the attempt in progress, or 0
	startedAt time.Time
	// requested and answered are the values of Recovery.DependencyCheck for the latest attempt that has started, and for
	// the latest one that has finished.
	requested, answered time.Time
	unreachable         bool
	// An unreachable address expires at expiresAt, which is expiresAtWall on the wall clock.
	expiresAt, expiresAtWall time.Time
	hasExpired               bool // see cluster.DependencyReport.Expired
	isRoutine                bool // see DependencyAttempt.IsRoutine; of the latest attempt
	awaitsLogin              bool // the service has begun a start, whose success no attempt has mentioned yet
}

// dependencyPlan is the part of a pass that concerns external dependencies.
type dependencyPlan struct {
	reports  map[string]cluster.DependencyReport // by group
	attempts []DependencyAttempt
	retries  []time.Time
}

// planDependencyChecks takes in the results of earlier attempts, and starts the attempts that are due.
func (r *Reconciler) planDependencyChecks(in *Input, now time.Time) (plan dependencyPlan) {
	previous := r.dependencies
	r.dependencies = nil
	for _, g := range in.State.Policy.Groups {
		gs, endpoints := in.State.Groups[g.Name], g.ExternalDependencies()
		mayOwn := gs.Owner == r.node || in.State.Nodes[r.node].Role == cluster.RoleMember && g.IsPossibleOwner(r.node)
		if len(endpoints) == 0 || !mayOwn {
			continue
		}
		if r.dependencies == nil {
			r.dependencies = map[ExternalDependency]dependencySchedule{}
			plan.reports = map[string]cluster.DependencyReport{}
		}

		var report cluster.DependencyReport
		for i, endpoint := range endpoints {
			dependency := ExternalDependency{Group: g.Name, Endpoint: endpoint}
			s := previous[dependency]
			isOwner, ownerLacksIt := gs.Owner == r.node, slices.Contains(gs.Recovery.Unreachable, endpoint)
			if result := in.DependencyResults[dependency]; s.running != 0 && result.ID == s.running {
				s.running, s.answered, s.unreachable = 0, s.requested, !result.Connected

				// Without a result, the owner has no excuse, and a standby is neither better nor worse than the owner.
				// A routine attempt follows a success, which remains the latest result.
				if result.Skipped {
					s.unreachable = !isOwner && ownerLacksIt && !s.isRoutine
				}
			}

			isDirectory := g.IsSharedDirectory(endpoint)
			if !s.unreachable || isDirectory {
				s.expiresAt, s.expiresAtWall = time.Time{}, time.Time{}
			} else if s.expiresAt.IsZero() {
				s.expiresAt, s.expiresAtWall = now.Add(cluster.SharedCauseWait), in.Wall.Add(cluster.SharedCauseWait)
			}
			s.hasExpired = !s.expiresAt.IsZero() && !now.Before(s.expiresAt)

			// An attempt that began before a request does not answer that request.
			request := gs.Recovery.DependencyCheck
			if request.IsZero() || in.Stale {
				request = s.requested
			}
			isSuspected := isDirectory && r.hasTroubledResource(g.Name)
			isPolled := s.unreachable || isSuspected
			isRetryDue := isPolled && now.Sub(s.startedAt) >= dependencyRetryInterval
			isNeeded := isRetryDue || !request.Equal(s.requested)

			// The alert advises a move to a standby that reaches what the owner lacks, so that result must stay current.
			isRelevant := isOwner || ownerLacksIt
			isWatched := isRelevant && !isDirectory
			isRoutineDue := isWatched && now.Sub(s.startedAt) >= routineCheckInterval
			isDue := isNeeded || isRoutineDue

			isStarting, works := r.assessClients(dependency)
			s.awaitsLogin = s.awaitsLogin || isStarting
			if s.running == 0 && isDue {
				r.dependencyAttempts++
				s.running, s.startedAt, s.requested, s.isRoutine = r.dependencyAttempts, now, request, !isNeeded
				plan.attempts = append(plan.attempts, DependencyAttempt{ExternalDependency: dependency, ID: s.running,
					IsDirectory: isDirectory, IsRoutine: s.isRoutine, HasLoggedIn: s.awaitsLogin && works})
				s.awaitsLogin = s.awaitsLogin && !works
			}
			r.dependencies[dependency] = s

			// A dependency that has not answered the current request holds back the report's Check.
			if i == 0 || !s.answered.Equal(request) {
				report.Check = s.answered
			}
			if s.unreachable {
				report.Unreachable = append(report.Unreachable, endpoint)
				report.ExpiresAt = latestOf(report.ExpiresAt, s.expiresAtWall)
			}
			if s.hasExpired {
				report.Expired = append(report.Expired, endpoint)
			}
			if isPolled {
				plan.retries = append(plan.retries, s.startedAt.Add(dependencyRetryInterval))
			} else if isWatched {
				plan.retries = append(plan.retries, s.startedAt.Add(routineCheckInterval))
			}
		}
		plan.reports[g.Name] = report
	}
	return plan
}

// assessClients reports whether one of this node's services that list a dependency is starting, and whether all work.
func (r *Reconciler) assessClients(d ExternalDependency) (isStarting, allWork bool) {
	allWork = true
	for _, inst := range r.active {
		if inst.Key.Group == d.Group && slices.Contains(inst.Policy.ExternalDependencies, d.Endpoint) {
			snap := &inst.Observed.Resource
			isStarting = isStarting || snap.State == cluster.StateOnlinePending
			allWork = allWork && snap.State == cluster.StateOnline && snap.Health.Works()
		}
	}
	return isStarting, allWork
}

// hasTroubledResource reports whether a resource of a group fails a probe on this node, or has survived a kill.
func (r *Reconciler) hasTroubledResource(group string) bool {
	return slices.ContainsFunc(r.active, func(inst *Instance) bool {
		snap := &inst.Observed.Resource
		isTroubled := snap.Health.IsDown() || len(snap.FailedProbes)+len(snap.SuspectProbes) > 0 || !snap.Blocked.IsZero()
		return inst.Key.Group == group && isTroubled
	})
}

// awaitsDependency returns ClusterView.AwaitsDependency. A silent file server is evidence enough, because the kernel
// blocks every thread that uses it, without a timeout. For any other dependency, the threads must be seen to wait for it.
func (r *Reconciler) awaitsDependency(inst *Instance, st *cluster.State) bool {
	if len(r.dependencies) == 0 {
		return false
	}
	g, _ := st.Policy.Group(inst.Key.Group)
	isUnreachable := func(endpoint string) bool {
		return r.dependencies[ExternalDependency{Group: g.Name, Endpoint: endpoint}].unreachable
	}
	return slices.ContainsFunc(g.SharedData, isUnreachable) || isUnreachable(inst.Observed.Resource.AwaitedDependency)
}

// lacksDependency returns ClusterView.LacksDependency.
func (r *Reconciler) lacksDependency(inst *Instance) bool {
	return slices.ContainsFunc(inst.Policy.ExternalDependencies, func(endpoint string) bool {
		s := r.dependencies[ExternalDependency{Group: inst.Key.Group, Endpoint: endpoint}]
		return s.unreachable && !s.hasExpired
	})
}

// mayAwaitBackend reports whether a service may be a proxy whose workers all wait for a backend that is failing or may be
// migrating a database. Repeated kills of the proxy would move the group, and so stop that backend. The recovery of the backend
// limits the wait, so a backend that may be serving users does not count. Without depends_on, a service that has external
// dependencies counts as the backend of one that has none.
func (r *Reconciler) mayAwaitBackend(inst *Instance) bool {
	if !inst.Observed.Resource.Health.IsDown() {
		return false
	}
	return slices.ContainsFunc(r.active, func(backend *Instance) bool {
		isRequired := backend.Key.Group == inst.Key.Group && backend.Policy.RestartAction != cluster.RestartNone
		hasOnlyDependencies := len(inst.Policy.ExternalDependencies) == 0 && len(backend.Policy.ExternalDependencies) > 0
		isBackend := slices.Contains(inst.Backends, backend.Key.Resource) || hasOnlyDependencies
		snap := &backend.Observed.Resource
		return isRequired && isBackend && (snap.Health == cluster.HealthFailing && snap.Doubt == "" || snap.HasNewApplication)
	})
}

// assessBackends returns ClusterView.Backends.
func (r *Reconciler) assessBackends(proxy *Instance) BackendState {
	healthy := 0
	for _, name := range proxy.Backends {
		backend := r.findActive(Key{proxy.Key.Group, name})
		if backend == nil {
			continue
		}
		snap := &backend.Observed.Resource
		if snap.IsBusy {
			return BackendIsBusy
		}
		passes := snap.Health == cluster.HealthHealthy || snap.Symptom == cluster.SymptomSlow
		if passes && snap.State == cluster.StateOnline && len(snap.FailedProbes)+len(snap.LostApplications) == 0 {
			healthy++
		}
	}
	if healthy > 0 && healthy == len(proxy.Backends) {
		return BackendsHealthy
	}
	return ""
}

// failingTimeout returns ClusterView.FailingTimeout.
func failingTimeout(inst *Instance, st *cluster.State) time.Duration {
	if snap := &inst.Observed.Resource; !snap.Health.IsDown() && len(snap.FailedProbes)+len(snap.SuspectProbes) == 0 {
		return 0 // Nothing waits, so nothing has to be limited. This saves the search in most passes.
	}
	g, _ := st.Policy.Group(inst.Key.Group)
	return g.FailingTimeout
}

func (d dependencyPlan) addTo(plan *Plan, now time.Time) {
	plan.DependencyAttempts = d.attempts
	for _, at := range d.retries {
		plan.wakeAt(at, now)
	}
}

// dependencyHold returns the status of a cold service that failed to deploy and is not restarted because of its external
// dependencies. It returns "" in all other cases.
func (p *groupPlanner) dependencyHold(res cluster.ResourcePolicy, snap Resource) cluster.RestartStatus {
	if len(res.ExternalDependencies) == 0 || snap.Symptom != cluster.SymptomNotDeployed || !p.group.IsColdService(res) {
		return ""
	}
	checked := p.local.Dependencies[p.group.Name]

	// The failure makes the leader request a check, whose result may take longer than restart_delay.
	request := p.state.Recovery.DependencyCheck
	isAnswered := !request.IsZero() && checked.Check.Equal(request)
	if limit := snap.FailedAt.Add(maxDependencyWait); !isAnswered && limit.After(p.now) {
		p.wakeAt(limit)
		return cluster.RestartPending
	}

	// Another start would fail in the same way. Only the leader knows whether another node reaches the dependency.
	isUnreachable := func(endpoint string) bool { return slices.Contains(checked.Unreachable, endpoint) }
	if slices.ContainsFunc(res.ExternalDependencies, isUnreachable) {
		return cluster.RestartExhausted
	}
	return ""
}
