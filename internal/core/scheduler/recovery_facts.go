package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	// outageEndsAfter is how long a group must work before its next failure counts as a new outage. Otherwise a service
	// that works briefly after each start would never back off.
	outageEndsAfter = time.Minute
	// minDependencyRecheck is the first of the doubling intervals at which dependencies that accept connections are
	// checked again during an outage. Some members need a complete connection for that, of which MySQL tolerates only few.
	minDependencyRecheck = 30 * time.Second
)

// planner holds the input of the recovery rules for one group.
type planner struct {
	*decider
	group *cluster.GroupPolicy
	state cluster.GroupState
	// record is state.Recovery together with the latest observations.
	record cluster.Recovery

	owner        string
	report       cluster.GroupReport
	verification cluster.Verification
	health       cluster.Health // the worst of the required resources
	faults       []fault        // the most urgent first
	failedProbes []string       // of all faults

	others []Suitability // see standbys
}

// A fault is a required resource that is not healthy on a node.
type fault struct {
	resource cluster.ResourcePolicy
	report   cluster.ResourceReport
	health   cluster.Health
	probes   []string // the failed deciding probes, as RESOURCE/PROBE
	// isUnreachable means that the probes pass, but other nodes cannot use the group.
	isUnreachable bool
}

// newPlanner assesses a group on its owner.
func (d *decider) newPlanner(g *cluster.GroupPolicy, gs cluster.GroupState) *planner {
	p := &planner{decider: d, group: g, state: gs, record: gs.Recovery, owner: gs.Owner, health: cluster.HealthHealthy,
		report: d.snap.Report(gs.Owner, g.Name)}
	p.faults = findFaults(g, gs, p.report)

	if g.HasOutsideCheck {
		p.verification = d.snap.verify(g, cluster.Assess(*g, &d.snap.State, d.snap))
	}
	if res, _ := g.Resource(mainService(g)); p.verification.JustifiesMove() && res.RestartAction != cluster.RestartNone {
		p.faults = slices.Insert(p.faults, 0, fault{resource: res, health: cluster.HealthFailing, isUnreachable: true})
	}

	if f, found := p.findLoss(); found && len(p.faults) == 0 {
		p.faults = append(p.faults, f)
	}

	if len(p.faults) > 0 {
		p.health = p.faults[0].health
	}
	p.failedProbes = failedProbes(p.faults)
	return p
}

// findFaults returns the faults in a node's report, the most urgent first. A resource with restart_action "none" causes
// no step, so it is left out.
func findFaults(g *cluster.GroupPolicy, gs cluster.GroupState, report cluster.GroupReport) (faults []fault) {
	for _, res := range g.Resources {
		r := report.Resources[res.Name]
		health := r.OverallHealth()
		if health == cluster.HealthHealthy || res.RestartAction == cluster.RestartNone || !g.IsWantedOnline(gs, res.Name) {
			continue
		}
		// A service that a restarted agent has found running is starting only if its probes fail.
		if r.Health == cluster.HealthStarting && len(r.FailedProbes) > 0 {
			health, r.FailedProbes = cluster.HealthStarting, nil
		}
		faults = append(faults, fault{resource: res, report: r, health: health, probes: qualify(res.Name, r.FailedProbes)})
	}

	slices.SortStableFunc(faults, func(a, b fault) int {
		return cmp.Or(
			compareBool(b.health.IsWorseThan(a.health), a.health.IsWorseThan(b.health)),
			compareBool(a.report.Doubt != "", b.report.Doubt != ""),
			compareBool(a.report.Restart != cluster.RestartExhausted, b.report.Restart != cluster.RestartExhausted),
			compareBool(a.resource.RestartAction == cluster.RestartOnly, b.resource.RestartAction == cluster.RestartOnly),
			compareBool(a.report.State == cluster.StateOffline, b.report.State == cluster.StateOffline),
		)
	})
	return faults
}

func failedProbes(faults []fault) (probes []string) {
	for _, f := range faults {
		probes = append(probes, f.probes...)
	}
	slices.Sort(probes)
	return probes
}

// qualify returns the names of a resource's probes as RESOURCE/PROBE.
func qualify(resource string, probes []string) (names []string) {
	for _, probe := range probes {
		names = append(names, resource+"/"+probe)
	}
	return names
}

func containsAll(set, elements []string) bool {
	return !slices.ContainsFunc(elements, func(e string) bool { return !slices.Contains(set, e) })
}

// intersect returns the elements of a that are also in b, or nil.
func intersect(a, b []string) (both []string) {
	for _, e := range a {
		if slices.Contains(b, e) {
			both = append(both, e)
		}
	}
	return both
}

// standbys returns the suitability of the other nodes, the best first. It is computed once, and not for a healthy group.
func (p *planner) standbys() []Suitability {
	if p.others == nil {
		p.others = p.placer.rankNodes(p.group, p.owner)
	}
	return p.others
}

// findNewProbeFailure returns a fault with a probe that passed before the planned move that is on trial.
func (p *planner) findNewProbeFailure() (fault, bool) {
	for _, f := range p.faults {
		if !containsAll(p.record.Trial.FailedProbes, f.probes) {
			return f, true
		}
	}
	return fault{}, false
}

// findLoss returns a fault for what users had before the planned move on trial, and lack now although the probes may pass: an
// application that Tomcat has failed to deploy, or a valid certificate. The service writes its log and chooses its certificate,
// so this evidence is enough only to undo that move.
func (p *planner) findLoss() (fault, bool) {
	if p.record.Trial.From == "" {
		return fault{}, false
	}
	before := p.snap.Report(p.record.Trial.From, p.group.Name)
	for _, res := range p.group.Resources {
		r := p.report.Resources[res.Name]
		lost := intersect(r.LostApplications, before.Resources[res.Name].DeployedApplications)

		// One of several versions may have failed on the previous owner too.
		lost = slices.DeleteFunc(lost, func(app string) bool { return slices.Contains(before.Resources[res.Name].LostApplications, app) })
		if len(lost) > 0 && res.RestartAction != cluster.RestartNone {
			r.Detail = FirstMessage(catalog.Quote(r.FailedParts[lost[0]]), r.Detail)
			return fault{resource: res, report: r, health: cluster.HealthImpaired}, true
		}

		hasExpired := r.State == cluster.StateOnline && !r.CertificateExpiry.IsZero() && r.CertificateExpiry.Before(p.snap.View.Wall)
		wasValid := before.Resources[res.Name].CertificateExpiry.After(p.snap.View.Wall)
		if hasExpired && wasValid && res.RestartAction != cluster.RestartNone {
			r.Health = cluster.HealthImpaired
			r.Detail = catalog.New(catalog.CheckCertificateExpired, "expiry", r.CertificateExpiry, "from", p.record.Trial.From)
			return fault{resource: res, report: r, health: cluster.HealthImpaired}, true
		}
	}
	return fault{}, false
}

// observe brings the record up to date.
func (p *planner) observe() {
	record := &p.record

	// If the clock has been set back, the delays start again.
	for _, at := range []*time.Time{&record.Since, &record.StepAt, &record.SharedUntil, &record.ReturnedAt} {
		if at.After(p.snap.View.Wall) {
			*at = p.snap.View.Wall
		}
	}

	switch {
	case p.health.IsDown() && p.faults[0].report.Symptom != cluster.SymptomInjected:
		record.Since = cmp.Or(record.Since, p.snap.View.Wall)
	case record.InOutage() && p.health.Works() && p.verification.State != cluster.Unreachable:
		if p.waitFor(timerWorking, p.owner, outageEndsAfter) == 0 {
			record.Since, record.ReturnedAt, record.Guesses = time.Time{}, time.Time{}, 0
		}
	}
	if p.report.Steady && p.health != cluster.HealthDead {
		record.Retries = 0
	}
	if !p.snap.isRecent(record.StepAt, 2*moveBackoff.Max) {
		record.Moves = 0
	}

	// An exhausted pool lets a check pass now and then, which is no recovery.
	passesOccasionally := len(p.faults) > 0 && p.faults[0].report.Symptom == cluster.SymptomRecovering

	// When waiting requests have taken the last thread, the service counts as hung until its node has a thread dump.
	mayBeWaiting := slices.ContainsFunc(p.faults, func(f fault) bool {
		return f.report.State == cluster.StateOnline && f.report.Symptom == cluster.SymptomHung
	})
	if p.health == cluster.HealthFailing || passesOccasionally || mayBeWaiting {
		p.continueTimer(timerFailing, p.owner)
	}

	p.observeStart()
	p.observeChanges()
	p.observeSharedProbes()
	p.observeDependencies()
}

// observeStart records whether the group has come up on its owner.
func (p *planner) observeStart() {
	record := &p.record
	own, hasFailed := record.Failures[p.owner]

	// A hot standby shows its condition by itself, but a cold one needs the record, also if an administrator moves the
	// group.
	if p.health.IsDown() {
		f, counts := p.newFailure(p.faults[0])
		isRecorded := own.Kind == f.Kind && record.WasTried(p.owner)
		if counts && !p.group.OnlyAddressesMove() && !isRecorded {
			*record = record.WithFailure(p.owner, f)
		}
	}

	// A service without a passing probe may be about to exit, so it must first run for cluster.SteadyAfter.
	lacksPassingProbe := slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool {
		return p.group.IsColdService(res) && p.report.Resources[res.Name].Health != cluster.HealthHealthy
	})
	isSteady := p.report.Steady && p.health != cluster.HealthDead
	passesProbes := p.health.Works() && !lacksPassingProbe
	isUp := isSteady || passesProbes
	if !isUp {
		return
	}
	if record.Trial.From != "" {
		_, isWorse := p.findNewProbeFailure()
		_, hasLoss := p.findLoss()
		isUndecided := isWorse || hasLoss || p.hasLostAccess() || p.awaitsAccessCheck()
		isUndecided = isUndecided && p.waitSince(p.state.Since, trialTimeout) > 0
		if !isUndecided && !cluster.AssessNode(*p.group, p.state, p.owner, p.report).AwaitsAnnounce {
			record.Trial = cluster.Trial{}
		}
	}
	if !p.health.Works() {
		return
	}
	record.HasRun = p.group.NeedsColdStart()
	if !hasFailed {
		return
	}

	// If the group now works on a node on which it has just failed, the cause was outside the nodes, such as a database.
	// The other failures of this outage then say nothing about their nodes. Perhaps the restart has helped instead, which
	// is more likely if the dependencies are known.
	mayBeUnnamed := own.Kind == cluster.FailedProbes && len(p.group.ExternalDependencies()) == 0
	suggestsSharedCause := own.Kind == cluster.FailedToStart || mayBeUnnamed
	if record.WasTried(p.owner) && suggestsSharedCause {
		for _, node := range slices.Sorted(maps.Keys(record.Failures)) {
			if record.WasTried(node) {
				*record = record.WithoutFailure(node)
			}
		}
	}
	*record = record.WithoutFailure(p.owner)
}

// newFailure describes a fault of the owner for the record. counts is false for a test, and for an obstacle whose end
// the node reports by itself.
func (p *planner) newFailure(f fault) (failure cluster.Failure, counts bool) {
	failure = cluster.Failure{Kind: cluster.FailedProbes, Resource: f.resource.Name, At: p.snap.View.Wall, Why: f.report.Detail,
		BootID: p.snap.View.Nodes[p.owner].Report.BootID}
	isCold := p.group.IsColdService(f.resource)

	// A start without the database says nothing about the node, which reports by itself when it can connect again.
	lacksDependency := len(p.report.Dependencies.Unreachable) > 0
	neverWorkedByItself := !f.report.HasWorked && !lacksDependency
	blamesStart := neverWorkedByItself || p.record.Trial.From != ""
	switch {
	case isCold && f.isUnreachable && !p.verification.WrongResponse:
		failure.Kind, failure.Why = cluster.FailedUnreachable, p.verification.Summary(p.group.Name)
	case isCold && !f.isUnreachable && blamesStart:
		failure.Kind = cluster.FailedToStart
	case f.health == cluster.HealthDead:
		failure.Kind = cluster.FailedStopped
	}
	return failure, f.report.Symptom != cluster.SymptomInjected && f.report.Ineligible == "" && f.health != cluster.HealthStarting
}

// observeChanges looks for new files and reboots on the nodes on which the group has failed.
func (p *planner) observeChanges() {
	for _, node := range slices.Sorted(maps.Keys(p.record.Failures)) {
		f := p.record.Failures[node]
		report, reachable := p.snap.CurrentReport(node, p.group.Name)
		hasGivenUp := node == p.owner && p.health == cluster.HealthDead && p.hasOwnerGivenUp(p.faults[0])
		isBeingTried := node == p.owner && !hasGivenUp
		if !reachable || isBeingTried {
			continue
		}

		// New files do not open a firewall.
		f.Fingerprint = cmp.Or(f.Fingerprint, report.Fingerprint)
		hasNewFiles := report.Fingerprint != "" && report.Fingerprint != f.Fingerprint && f.Kind != cluster.FailedUnreachable
		res, exists := p.group.Resource(f.Resource)
		isNoLongerCold := f.Persists() && !p.group.IsColdService(res)
		isUpdatedStandby := hasNewFiles && node != p.owner
		if !exists || isNoLongerCold || isUpdatedStandby {
			p.record = p.record.WithoutFailure(node)
			continue
		}

		hasRebooted := node != p.owner && p.snap.View.Nodes[node].Report.BootID != f.BootID
		mayBeRepaired := hasNewFiles || hasRebooted
		f.Changed = p.record.WasTried(node) && mayBeRepaired
		p.record = p.record.WithFailure(node, f)
	}
}

// observeSharedProbes compares the owner's failed probes with those of the hot standbys. While no standby responds, the
// last comparison stands.
func (p *planner) observeSharedProbes() {
	if len(p.failedProbes) == 0 {
		if p.health.Works() {
			p.record.SharedProbes = nil
		}
		return
	}

	// A standby that has recovered and fails a single check now and then must not keep renewing recovery_wait.
	hasRecovered := p.snap.isRecent(p.record.SharedUntil, maxRetryRound)
	shared, isCompared := p.failedProbes, false
	for _, s := range p.standbys() {
		if p.group.HasHotStandby() && s.hot.responds && s.hot.health != cluster.HealthUnknown {
			shared, isCompared = intersect(shared, s.hot.doubtedProbes), true
			if hasRecovered {
				shared = intersect(shared, s.hot.failedProbes)
			}
		}

		// A standby that lacks a dependency which the owner reaches fails for a reason of its own.
		lacked := p.snap.Report(s.Node, p.group.Name).Dependencies.Unreachable
		if p.snap.IsReachable(s.Node) && !containsAll(p.report.Dependencies.Unreachable, lacked) {
			shared, isCompared = nil, true
		}
	}
	if !isCompared {
		return
	}
	if !containsAll(shared, intersect(p.record.SharedProbes, p.failedProbes)) {
		p.record.SharedUntil = p.snap.View.Wall
	}
	p.record.SharedProbes = shared
}

// observeDependencies asks the members to check the external dependencies, and records the owner's result.
func (p *planner) observeDependencies() {
	record, now := &p.record, p.snap.View.Wall
	isNeeded := record.InOutage() || len(p.failedProbes) > 0 || len(p.report.Dependencies.Unreachable) > 0
	if !isNeeded || len(p.group.ExternalDependencies()) == 0 {
		record.DependencyCheck, record.Unreachable = time.Time{}, nil
		return
	}

	// Results from before an outage are no evidence for its steps.
	if record.DependencyCheck.IsZero() || record.DependencyCheck.Before(record.Since) {
		record.DependencyCheck = now
	}
	checked := p.report.Dependencies
	if !checked.Check.Equal(record.DependencyCheck) {
		return
	}
	if !containsAll(checked.Unreachable, record.Unreachable) && record.InOutage() {
		record.ReturnedAt, record.Guesses, record.Retries = now, 0, 0
	}

	// The result of a standby is evidence only if it is newer than the owner's failure to connect. A database that is
	// shutting down may fail its queries before it closes its port.
	isNewlyLost := !containsAll(record.Unreachable, checked.Unreachable)
	record.Unreachable = checked.Unreachable
	interval := max(minDependencyRecheck, record.DependencyCheck.Sub(record.Since))
	isRecheckDue := !isNewlyLost && p.health.IsDown() && record.InOutage() && p.waitSince(record.DependencyCheck, interval) == 0
	if isNewlyLost || isRecheckDue {
		record.DependencyCheck = now
	}
}

// describeDependencies states which members cannot reach the first dependency that the owner lacks, preferring one that has
// not expired. It returns the zero Message if the owner lacks none.
func (s *Snapshot) describeDependencies(g *cluster.GroupPolicy, record cluster.Recovery) catalog.Message {
	if len(record.Unreachable) == 0 {
		return catalog.Message{}
	}
	expired := s.Report(s.State.Groups[g.Name].Owner, g.Name).Dependencies.Expired
	current := slices.IndexFunc(record.Unreachable, func(e string) bool { return !slices.Contains(expired, e) })
	endpoint := record.Unreachable[max(current, 0)]
	members := s.State.PossibleOwners(*g)
	cutOff := slices.DeleteFunc(slices.Clone(members), func(node string) bool {
		report, _ := s.CurrentReport(node, g.Name)
		return node != s.State.Groups[g.Name].Owner && !slices.Contains(report.Dependencies.Unreachable, endpoint)
	})
	if len(cutOff) == len(members) && current < 0 {
		return catalog.New(catalog.DependencyDown, "longer_than", cluster.SharedCauseWait).With(catalog.NameDependency(endpoint))
	}
	if len(cutOff) == len(members) {
		return catalog.New(catalog.DependencyDown).With(catalog.NameDependency(endpoint))
	}
	return catalog.New(catalog.DependencyCutOff, "nodes", cutOff).With(catalog.NameDependency(endpoint))
}

// silentDirectory returns a shared directory whose file server does not respond to a node, or "".
func (s *Snapshot) silentDirectory(g *cluster.GroupPolicy, node string) string {
	for _, dependency := range s.Report(node, g.Name).Dependencies.Unreachable {
		if g.IsSharedDirectory(dependency) {
			return dependency
		}
	}
	return ""
}

// DescribeBlockingFileServer names the silent file server of a node on which a resource cannot be stopped. It returns the
// zero Message if there is none.
func (s *Snapshot) DescribeBlockingFileServer(g *cluster.GroupPolicy, node string) catalog.Message {
	blocked, dir := s.Report(node, g.Name).Blocked, s.silentDirectory(g, node)
	if blocked.IsZero() || dir == "" {
		return catalog.Message{}
	}
	return catalog.New(catalog.StopAwaitsFileServer, "resource", blocked.Resource, "node", node, "directory", dir)
}

// A Timer identifies a condition whose uninterrupted duration the leader measures. Only its memory holds the start, so
// time without quorum does not count, and a step of the wall clock has no effect.
type Timer struct {
	condition   timerCondition
	group, node string
	epoch       uint64
	finding     any // see Situation.ObservedSince
}

type timerCondition int

const (
	timerWorking      timerCondition = iota // the group works on the node
	timerStarting                           // the node is starting a service that is ready elsewhere
	timerFailing                            // a service fails its probes on the node
	timerWorse                              // the node fails a probe that passed before a planned move
	timerArrived                            // the group works on the node after a planned move, and other nodes can check it
	timerCutOff                             // the node reaches a dependency that the owner lacks
	timerNeeded                             // the node is a stopped standby of a group that serves nobody
	timerDeployed                           // the node fails a check with the files of a deployment
	timerRestarting                         // an administrator restarts a hot service on the owner
	timerRestarted                          // that service has started, but the group is not healthy yet
	timerRedeploying                        // the node has a fault while it redeploys an application or starts a new one
	timerDown                               // the group is unavailable
	timerReturned                           // the node may have missed sessions, and could be restarted
	timerStartedAgain                       // the node has started its service in time to get the group back
	timerBooted                             // the node has booted, and the other member has not reported on its mirrored directories
	timerMadeExact                          // a release says that the node is exact, but its own report does not
)

// continueTimer keeps a timer running for one more decision, and returns when it was started.
func (p *planner) continueTimer(condition timerCondition, node string) time.Time {
	timer := Timer{condition: condition, group: p.group.Name, node: node, epoch: p.state.Epoch}

	// The delay for a failing service starts again when maintenance mode ends.
	if condition == timerFailing && node == p.owner && p.maintenanceOfFaults() != nil {
		return p.snap.Now
	}
	return p.keepTimer(timer)
}

// resetTimer undoes continueTimer.
func (p *planner) resetTimer(condition timerCondition, node string) {
	delete(p.decision.Timers, Timer{condition: condition, group: p.group.Name, node: node, epoch: p.state.Epoch})
}

// keepTimer passes a timer on to the next decision, and returns when it was started.
func (d *decider) keepTimer(timer Timer) time.Time {
	if d.decision.Timers == nil {
		d.decision.Timers = map[Timer]time.Time{}
	}
	d.decision.Timers[timer] = cmp.Or(d.snap.View.Timers[timer], d.snap.Now)
	return d.decision.Timers[timer]
}

// maintenanceOfFaults returns the maintenance mode that covers one of the owner's faults, or nil. The other faults may
// be its consequences, as when Apache fails because Tomcat is being worked on.
func (p *planner) maintenanceOfFaults() *cluster.Maintenance {
	for _, f := range p.faults {
		if m := p.snap.State.Maintenance.Covering(p.group.Name, f.resource.Name, p.snap.maintenanceNode(p.owner)); m != nil {
			return m
		}
	}
	return nil
}

func (p *planner) isInMaintenance(resource, node string) bool {
	return p.snap.State.Maintenance.Covering(p.group.Name, resource, node) != nil
}

// waitFor returns how much longer a condition that holds now must last to reach a duration, and requests a decision for
// that time.
func (p *planner) waitFor(condition timerCondition, node string, duration time.Duration) time.Duration {
	due := p.continueTimer(condition, node).Add(duration)
	if !due.After(p.snap.Now) {
		return 0
	}
	p.wakeAt(due)
	return due.Sub(p.snap.Now)
}

// waitSince is like waitFor for a delay that began at a time in the record.
func (p *planner) waitSince(wall time.Time, delay time.Duration) time.Duration {
	const clockDifference = 5 * time.Second // The time may come from the previous leader.
	due := wall.Add(delay)
	if !p.snap.isWaitPending(due, delay+clockDifference) {
		return 0
	}
	p.wakeAtWallTime(due)
	return due.Sub(p.snap.View.Wall)
}

// waitWhileFailing is waitFor for a failing owner. The time starts again when a dependency returns.
func (p *planner) waitWhileFailing(duration time.Duration) time.Duration {
	return max(p.waitFor(timerFailing, p.owner, duration), p.waitSince(p.record.ReturnedAt, duration))
}
