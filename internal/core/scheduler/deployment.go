package scheduler

import (
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A deployment is a rolling run whose steps the leader takes alone. It differs from other runs in what it waits for. It
// stops no agent, so it needs no spare vote. It also proceeds while the group is down, because it may be the repair.

const (
	// deploymentDrainTimeout is how long open connections may continue on the previous owner of a hot group.
	deploymentDrainTimeout = 30 * time.Second
	// minDeploymentDoubt is how long a node with new files may fail a check before the deployment has failed.
	minDeploymentDoubt = 45 * time.Second
)

// PlanDeployment returns the proposal that starts a deployment, or the reason why it cannot start now. The standbys come
// first, so that the group moves only once. The skipped members have the files already.
func PlanDeployment(s cluster.State, v View, now time.Time, d cluster.Deployment, skipped ...string) (cluster.Proposal, catalog.Message) {
	snap := newSnapshot(s.Policy, s, v, now)
	g, _ := s.Policy.Group(d.Group)
	gs := s.Groups[d.Group]
	members := s.PossibleOwners(g)
	if why := snap.deploymentRefusal(g, d.Resource, members); !why.IsZero() {
		return cluster.Proposal{}, why
	}

	members = slices.DeleteFunc(members, func(node string) bool { return slices.Contains(skipped, node) })
	slices.SortStableFunc(members, func(a, b string) int { return compareBool(a == gs.Owner, b == gs.Owner) })
	run := cluster.RollingRun{Deployment: &d, DrainTimeout: deploymentDrainTimeout, StartedBy: d.By}
	for _, node := range members {
		run.Turns = append(run.Turns, cluster.RollingTurn{Node: node})
	}

	// What does not work now is not held against the new files.
	report := snap.Report(gs.Owner, g.Name)
	deployed := report.Resources[d.Resource]
	d.WasOffline, d.WasStopped = gs.Offline, deployed.State != cluster.StateOnline
	d.FailedProbes = append(failedProbes(findFaults(&g, gs, report)), qualify(d.Resource, deployed.UnconfirmedProbes)...)
	d.FailedParts = slices.Sorted(maps.Keys(deployed.FailedParts))

	// Viewers can read events, and could guess the password in a small file from its checksum.
	files, code := d.FileNames(), catalog.DeployStarted
	for i, f := range d.Files {
		if strings.HasSuffix(f.Name, ".war") {
			files[i] += " (SHA-256 " + f.SHA256 + ")"
		}
	}
	if d.Reverts {
		code = catalog.DeployRevertStarted
	}
	event := catalog.New(code, "files", files, "resource", d.Resource, "nodes", members)
	return cluster.Proposal{Command: cluster.StartRollingRun{Run: &run}, Reason: cluster.Reason{Rule: cluster.RuleRolling, Message: event}},
		catalog.Message{}
}

// deploymentRefusal returns why a deployment must not start, or the zero Message.
func (s *Snapshot) deploymentRefusal(g cluster.GroupPolicy, resource string, members []string) catalog.Message {
	switch _, exists := g.Resource(resource); {
	case !exists:
		return catalog.New(catalog.NoSuchResource, "group", g.Name, "resource", resource)
	case s.State.Rolling.PatchedNode() != "":
		return catalog.New(catalog.DeployDuringPatch, "node", s.State.Rolling.PatchedNode())
	case s.State.RunningDeployment() != nil:
		return catalog.New(catalog.DeployInProgress)
	case s.State.Rolling != nil:
		return catalog.New(catalog.RollingRunExists)
	}

	for _, node := range members {
		var code catalog.Code
		switch {
		case !s.IsReachable(node):
			code = catalog.DeployNodeUnreachable
		case s.State.Nodes[node].Admin != cluster.AdminUp:
			code = catalog.DeployNodeSuspended
		case s.State.Maintenance.Overlapping(g.Name, node) != nil:
			code = catalog.DeployInMaintenance
		case s.State.Groups[g.Name].IsResourceOffline(resource, node):
			code = catalog.DeployResourceOffline
		default:
			continue
		}
		return catalog.New(code, "node", node, "resource", resource)
	}
	return catalog.Message{}
}

// deployer decides the next step of the running deployment.
type deployer struct {
	*planner
	run        *cluster.RollingRun
	deployment *cluster.Deployment
	turn       cluster.RollingTurn
}

// A verdict says whether the files on a node work. The zero value means that they do.
type verdict struct {
	why       catalog.Message
	hasFailed bool // Otherwise the result is still open.
}

// advanceDeployment proposes the next step of the running deployment or its failure, or notes what it waits for.
func (d *decider) advanceDeployment() {
	run := d.snap.State.Rolling
	g, _ := d.snap.Policy.Group(run.Deployment.Group)
	dp := deployer{planner: d.newPlanner(&g, d.snap.State.Groups[g.Name]), run: run, deployment: run.Deployment, turn: *run.Current()}

	// A move that was just proposed changes the answers, and may itself be the rollback.
	if slices.ContainsFunc(d.decision.Commands, func(c cluster.Proposal) bool { return c.Group() == g.Name && c.Node() != "" }) {
		return
	}

	var result verdict
	if _, isMember := d.snap.State.Nodes[dp.turn.Node]; isMember {
		result = dp.checkStep()
	}
	switch {
	case result.hasFailed && dp.deployment.Failure.IsZero():
		dp.proposeWithEvent(cluster.FailDeployment{Number: dp.deployment.Number, Cause: result.why},
			catalog.New(catalog.DeployHasFailed, "task", dp.deployment.Task(), "number", dp.deployment.Number).With(result.why))
	case !result.why.IsZero():
		d.decision.Notes = append(d.decision.Notes, Note{RollingNode: dp.turn.Node, Message: result.why})
	default:
		dp.turn.Step = dp.turn.NextDeploymentStep()
		dp.proposeWithEvent(cluster.AdvanceRollingRun{Turn: dp.turn, KeepsGuesses: dp.keepsGuesses()}, dp.describeStep())
	}
}

// keepsGuesses reports whether a failing service keeps its backoff when a node resumes. New files get their attempt from
// the deployment itself, and are no reason for further restarts.
func (dp deployer) keepsGuesses() bool {
	return dp.turn.Step == cluster.RollingResuming && dp.record.Guesses > 0
}

func (dp deployer) proposeWithEvent(c cluster.Command, event catalog.Message) {
	dp.propose(cluster.Proposal{Command: c, Reason: cluster.Reason{Rule: cluster.RuleRolling, Message: event}})
}

func (dp deployer) describeStep() catalog.Message {
	code := catalog.DeployNodeDone
	switch step := dp.turn.Step; {
	case step == cluster.RollingDraining:
		code = catalog.DeployDraining
	case step == cluster.RollingInstalling && dp.deployment.Reverts != dp.deployment.IsRollingBack():
		code = catalog.DeployRestoring
	case step == cluster.RollingInstalling:
		code = catalog.DeployInstalling
	case step == cluster.RollingResuming:
		code = catalog.DeployResuming
	}
	return catalog.New(code, "task", dp.deployment.Task(), "number", dp.deployment.Number, "node", dp.turn.Node)
}

// checkStep returns the zero verdict if the current step is complete.
func (dp deployer) checkStep() verdict {
	if dp.state.Offline && !dp.deployment.WasOffline && dp.deployment.Failure.IsZero() { // Nothing can be checked any more.
		return verdict{why: catalog.New(catalog.OfflineRequested, "group", dp.group.Name), hasFailed: true}
	}

	node := dp.turn.Node
	if dp.hasReceiverTakenOver() {
		return verdict{why: catalog.New(catalog.SyncReceiverTookOver, "node", node, "group", dp.group.Name), hasFailed: true}
	}

	switch dp.turn.Step {
	case cluster.RollingInstalling:
		return dp.checkInstallation()
	case cluster.RollingResuming:
		result := dp.checkFiles(node)
		if result.hasFailed && !dp.deployment.Failure.IsZero() {
			return verdict{} // There are no other files left to try.
		}
		if result.why.IsZero() && dp.deployment.IsRollingBack() && dp.isOwnerStarting() {
			result.why = catalog.New(catalog.WaitResourceStarting, "owner", dp.owner, "resource", dp.deployment.StoppedResources())
		}
		return result
	}

	// A file has changed since the deployment began. Waiting would block the repair, which is also a deployment.
	if refusal := dp.findBlockingLosses(dp.group.Name, node, cluster.TriggerDrain).RefuseLosses(dp.group.Name); refusal != nil {
		return verdict{why: refusal.Why, hasFailed: true}
	}

	// This node may have the last working version, so the nodes before it must show that the new one works.
	for _, earlier := range dp.run.Turns {
		_, isMember := dp.snap.State.Nodes[earlier.Node]
		if !isMember || earlier.Step != cluster.RollingDone || !dp.deployment.Failure.IsZero() {
			continue
		}
		// Without an owner, this node is needed as soon as possible.
		result := dp.checkFiles(earlier.Node)
		mustWait := !result.why.IsZero() && !dp.isStranded()
		//safeguard:deploy-unverified
		if result.hasFailed || mustWait {
			return result
		}
	}
	return verdict{why: dp.stopWaitReason()}
}

func (dp deployer) isOwnerStarting() bool {
	return dp.snap.IsReachable(dp.owner) && !dp.state.Offline && dp.health == cluster.HealthStarting && dp.report.StoppedManually == ""
}

// stopWaitReason returns why the current node cannot be drained or stopped yet, or the zero Message.
func (dp deployer) stopWaitReason() catalog.Message {
	node := dp.turn.Node
	switch {
	case !dp.snap.IsReachable(node):
		return catalog.New(catalog.NodeIsUnreachable, "node", node)
	case dp.state.Offline, dp.isStranded():
		return catalog.Message{}
	}

	isDraining, isOwner := dp.turn.Step == cluster.RollingDraining, node == dp.owner
	why := dp.stillNeededReason(plannedStop{node: node, group: dp.group.Name, drainsFirst: !isDraining || isOwner})
	if !why.IsZero() || !isOwner {
		return why
	}

	// The owner hands the group over, unless there is nothing left to lose.
	target, rejected := dp.placer.pickOwner(*dp.group, Doubtful, node, catalog.New(catalog.NodeIsOwner, "node", node))
	hasTarget := target.Level >= NoWorse
	switch {
	case hasTarget && isDraining:
		return FirstMessage(dp.snap.recentRefusal(dp.group.Name, target.Node).Why, catalog.New(catalog.DeployAwaitsMove, "group", dp.group.Name))
	case hasTarget, dp.mayInstallOnOwner():
		return catalog.Message{}
	}
	return catalog.New(catalog.CauseNoReadyStandby).With(FirstMessage(target.Why, noOtherNode(rejected)))
}

// mayInstallOnOwner reports whether the service may stop on its owner although no standby is ready. A failing service may
// still have sessions, so it waits for a standby that is at least reachable and in service.
func (dp deployer) mayInstallOnOwner() bool {
	members := dp.snap.State.PossibleOwners(*dp.group)
	isAlone := !slices.ContainsFunc(members, func(node string) bool {
		return node != dp.owner && dp.snap.IsReachable(node) && dp.snap.State.Nodes[node].Admin == cluster.AdminUp
	})
	keepsFailing := dp.health == cluster.HealthStarting && dp.record.InOutage()
	failsAlone := isAlone && dp.health == cluster.HealthFailing

	// A move would cost a cold group the same start, so a rejected version does not wait for a standby.
	runsRejectedVersion := dp.deployment.IsRollingBack() && dp.health == cluster.HealthFailing && dp.group.NeedsColdStart()
	return len(members) == 1 || runsRejectedVersion || dp.health == cluster.HealthDead || keepsFailing || failsAlone
}

// checkInstallation returns the node's result for its InstallOrder. The node keeps trying after an error.
func (dp deployer) checkInstallation() verdict {
	node := dp.turn.Node
	result := dp.snap.View.Nodes[node].Report.Install
	switch {
	case !dp.snap.IsReachable(node):
		return verdict{why: catalog.New(catalog.NodeIsUnreachable, "node", node)}
	case result.Number == dp.turn.Order && result.Error == "":
		return verdict{}
	case result.Number == dp.turn.Order:
		return verdict{why: catalog.New(catalog.DeployCannotInstall, "node", node, "error", result.Error), hasFailed: !dp.deployment.NoRollback}
	}
	for _, resource := range dp.deployment.StoppedResources() {
		if dp.snap.Report(node, dp.group.Name).Resources[resource].State == cluster.StateOfflinePending {
			return verdict{why: catalog.New(catalog.DeployAwaitsStop, "resource", resource, "node", node)}
		}
	}
	return verdict{why: catalog.New(catalog.DeployAwaitsFiles, "node", node)}
}

// checkFiles judges the files of a node by the services that run there, and on a standby by its readiness.
func (dp deployer) checkFiles(node string) verdict {
	report, reachable := dp.snap.CurrentReport(node, dp.group.Name)
	resource := dp.deployment.Resource
	isOwner := node == dp.owner
	_, missedMigration := dp.snap.MissedMigration(dp.group.Name, node)
	switch {
	case dp.state.Offline, !dp.group.IsPossibleOwner(node):
		return verdict{}
	case !reachable:
		return verdict{why: catalog.New(catalog.NodeIsUnreachable, "node", node)}
	case dp.state.Phase == cluster.PhaseReleasing, isOwner && report.Epoch != dp.state.Epoch:
		return verdict{why: catalog.New(catalog.DeployAwaitsMove, "group", dp.group.Name)}
	case dp.snap.View.Nodes[node].Report.Install.Number != 0: // The report is from before the start.
		return verdict{why: catalog.New(catalog.DeployAwaitsStart, "resource", dp.deployment.StoppedResources(), "node", node)}
	case !missedMigration.IsZero(): // The service will not start, because these files have not replaced its older version.
		return verdict{why: missedMigration, hasFailed: true}
	case dp.deployment.Sync != nil:
		return dp.checkSyncedServices(node, report)
	case report.StoppedManually == resource: // This report is from before the start too.
		return verdict{why: catalog.New(catalog.DeployAwaitsStart, "resource", resource, "node", node)}
	}

	if result := dp.checkServices(node, report); !result.why.IsZero() || isOwner {
		return result
	}
	if s := dp.placer.suitabilityIfResumed(dp.group, node); s.Level < NoWorse {
		return dp.failIfLasting(node, s.Why)
	}
	if refusal := dp.snap.recentRefusal(dp.group.Name, node); refusal.Kind == FailsProbe {
		return dp.failIfLasting(node, refusal.Why)
	}
	return verdict{}
}

// checkServices looks for faults that the services on a node did not have before the deployment.
func (dp deployer) checkServices(node string, report cluster.GroupReport) verdict {
	faults := slices.DeleteFunc(findFaults(dp.group, dp.state, report), func(f fault) bool {
		// A sync does not judge the other services. It only waits for a proxy that restarts together with Tomcat.
		sync := dp.deployment.Sync
		if sync != nil && !slices.Contains(sync.Resources, f.resource.Name) && f.health != cluster.HealthStarting {
			return true
		}
		runsOnlyElsewhere := node != dp.owner && f.resource.RunOn != cluster.RunOnEveryNode
		return f.resource.Address || runsOnlyElsewhere
	})
	if len(faults) > 0 && faults[0].health == cluster.HealthDead {
		return verdict{why: DescribeResource(faults[0].resource.Name, node, faults[0].report), hasFailed: true}
	}

	// A proxy fails its probes until Tomcat has started. A start that takes too long ends as dead.
	for _, f := range faults {
		if f.health == cluster.HealthStarting || f.health == cluster.HealthUnknown {
			return verdict{why: catalog.New(catalog.DeployAwaitsStart, "resource", f.resource.Name, "node", node)}
		}
	}

	// No probe may request the application or the port that the files were meant for.
	d := dp.deployment
	deployed := report.Resources[d.Resource]
	parts := deployed.FailedParts
	for _, part := range slices.Sorted(maps.Keys(parts)) {
		isReplaced := slices.ContainsFunc(d.Files, func(f cluster.DeployedFile) bool {
			return f.Name == part+".war" || strings.HasSuffix("/"+f.To, "/"+part+".war")
		})
		workedBefore := !d.WasStopped && !slices.Contains(d.FailedParts, part)
		if isReplaced || workedBefore {
			why := catalog.New(catalog.ResourceFault, "resource", dp.deployment.Resource, "node", node).With(catalog.Quote(parts[part]))
			return verdict{why: why, hasFailed: true}
		}
	}

	// A service that serves nobody is no success, even if it was down before.
	for _, f := range faults {
		servesNobody := f.resource.Name == d.Resource && f.health.IsDown()
		if servesNobody || !containsAll(d.FailedProbes, f.probes) {
			return dp.failIfLasting(node, DescribeResource(f.resource.Name, node, f.report))
		}
	}

	for _, probe := range qualify(d.Resource, deployed.UnconfirmedProbes) {
		if !d.WasStopped && !slices.Contains(d.FailedProbes, probe) {
			return dp.failIfLasting(node, catalog.New(catalog.DeployAwaitsProbe, "probe", probe, "node", node).With(deployed.Detail))
		}
	}
	return verdict{}
}

// failIfLasting gives a service time to warm up before a doubt counts as a failure.
func (dp deployer) failIfLasting(node string, why catalog.Message) verdict {
	res, _ := dp.group.Resource(dp.deployment.Resource)
	limit := max(minDeploymentDoubt, warmUpTime(fault{resource: res}))
	return verdict{why: why, hasFailed: dp.waitFor(timerDeployed, node, limit) == 0}
}
