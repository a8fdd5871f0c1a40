package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// This file has the changes of state by which a deployment differs from other rolling runs.

// DrainApplies reports whether the drain of a node moves a group away. A deployment leaves other groups where they are,
// because each move of a cold group is an outage.
func (s State) DrainApplies(node, group string) bool {
	if d, turn := s.RunningDeployment(), s.Rolling.Current(); d != nil && turn != nil && turn.Node == node && d.Group != group {
		return s.Nodes[node].Admin == AdminDrain && turn.Step != RollingDraining && turn.Step != RollingInstalling
	}
	return s.Nodes[node].Admin == AdminDrain
}

// HasChanged reports whether the deployment has begun to replace files on a node.
func (r *RollingRun) HasChanged(node string) bool {
	return slices.ContainsFunc(r.Turns, func(t RollingTurn) bool { return t.Node == node && t.Order != 0 })
}

// LatestDeployment returns the deployment of a group that has ended most recently, or nil.
func (s State) LatestDeployment(group string) *Deployment {
	for i := len(s.Deployments) - 1; i >= 0; i-- {
		if s.Deployments[i].Group == group {
			return &s.Deployments[i]
		}
	}
	return nil
}

// numberDeployment returns a copy of a deployment that starts now.
func (s State) numberDeployment(d Deployment, now time.Time) *Deployment {
	d.Number, d.Since = 1, now
	if n := len(s.Deployments); n > 0 {
		d.Number = s.Deployments[n-1].Number + 1
	}
	return &d
}

var deploymentSteps = map[RollingStep]RollingStep{
	RollingWaiting:    RollingDraining,
	RollingDraining:   RollingInstalling,
	RollingInstalling: RollingResuming,
	RollingResuming:   RollingDone,
}

// NextDeploymentStep returns the step that follows the current one in a deployment.
func (t RollingTurn) NextDeploymentStep() RollingStep { return deploymentSteps[t.Step] }

// advanceDeployment applies an AdvanceRollingRun to a deployment.
func (s State) advanceDeployment(c AdvanceRollingRun, p Proposal) (State, Result) {
	turn, step := *s.Rolling.Current(), c.Turn.Step
	if step != turn.NextDeploymentStep() {
		return s, stale(catalog.RollingStepChanged, "node", turn.Node, "step", turn.Step)
	}

	turn.Step = step
	switch step {
	case RollingInstalling:
		turn.Order = s.Index
		s = s.setDeployedResourceOffline(turn.Node, true)
	case RollingResuming:
		group := s.Rolling.Deployment.Group
		guesses := s.Groups[group].Recovery.Guesses
		s = s.setDeployedResourceOffline(turn.Node, false)
		if g, exists := s.Groups[group]; exists && c.KeepsGuesses {
			g.Recovery.Guesses = guesses
			s = s.withGroup(group, g)
		}
	}
	s = s.enterRollingStep(turn.Node, step, p.At).withEvent(p)
	s.Rolling = s.Rolling.withTurn(turn)
	return s.endDeploymentIfComplete(p), Result{}
}

// setDeployedResourceOffline keeps the resource from running on a node while its files are incomplete, also after a
// reboot. With the new files, its earlier failures there no longer count.
func (s State) setDeployedResourceOffline(node string, offline bool) State {
	if _, exists := s.Nodes[node]; !exists {
		return s
	}
	d := s.Rolling.Deployment
	g := s.Groups[d.Group]
	for _, resource := range d.StoppedResources() {
		request := SetGroupAdmin{Resource: resource, Node: node, Offline: offline}
		g.OfflineResources = request.updateOfflineResources(g.OfflineResources)
		if !offline {
			g.OnlineRequests = writableCopy(g.OnlineRequests)
			g.OnlineRequests[request.key()]++
		}
	}
	if !offline {
		g.Recovery = g.Recovery.WithoutFailure(node)
		g = g.withoutBackoff()
	}
	return s.withGroup(d.Group, g)
}

// checkNotDeploying refuses to change the state of a node that a deployment has drained.
func (s State) checkNotDeploying(node string) Result {
	turn := s.Rolling.Current()
	if s.RunningDeployment() == nil || node != turn.Node || turn.Step != RollingDraining && turn.Step != RollingInstalling {
		return Result{}
	}
	return refuse(catalog.DeployInProgress)
}

// FailDeployment records that the new files of the running deployment do not work, and starts its rollback.
type FailDeployment struct {
	Number uint64          `json:"number"`
	Cause  catalog.Message `json:"cause"`
}

// Kind implements Command.
func (FailDeployment) Kind() CommandKind { return CmdFailDeployment }

func (FailDeployment) subject() subject { return subject{} }

func (c FailDeployment) apply(s State, p Proposal) (State, Result) {
	if c.Cause.IsZero() {
		return s, incomplete(c)
	}
	if d := s.RunningDeployment(); d == nil || d.Number != c.Number || !d.Failure.IsZero() {
		return s, stale(catalog.NoRollingRun)
	}
	return s.withEvent(p).failDeployment(c.Cause, p), Result{}
}

// failDeployment gives the changed nodes another turn, in reverse order, in which they restore their previous files. If
// the deployment had failed before, it ends as it is.
func (s State) failDeployment(cause catalog.Message, p Proposal) State {
	run, d := *s.Rolling, *s.Rolling.Deployment
	hadFailed := !d.Failure.IsZero()
	if hadFailed {
		cause = catalog.New(catalog.DeployFailedTwice).With(d.Failure, cause)
	}
	d.Failure, run.Deployment, s.Rolling = cause, &d, &run

	// Once the group has moved, the previous version must not start again with a database that may have been migrated. So
	// all members get the new files. Before the move, the previous version still serves the clients.
	isCanceled := p.Kind() == CmdEndRolling
	if d.NoRollback && !hadFailed && !isCanceled && run.HasChanged(s.Groups[d.Group].Owner) {
		return s
	}
	if d.NoRollback || hadFailed {
		return s.endDeployment(DeploymentFailed, p)
	}

	var turns []RollingTurn
	for _, turn := range slices.Backward(run.Turns) {
		switch {
		case turn.Step == RollingInstalling: // The files may be incomplete, so the resource stays offline.
			turn.Order = s.Index
			turns = append(turns, turn)
		case turn.Order != 0:
			turns = append(turns, RollingTurn{Node: turn.Node, Order: turn.Order})
		case turn.Step == RollingDraining:
			s = s.enterRollingStep(turn.Node, RollingResuming, p.At)
		}
	}
	run.Turns = turns
	return s.endDeploymentIfComplete(p)
}

func (s State) endDeploymentIfComplete(p Proposal) State {
	switch d := s.Rolling.Deployment; {
	case s.Rolling.Current() != nil:
		return s
	case d.Failure.IsZero():
		return s.endDeployment(DeploymentSucceeded, p)
	case d.IsRollingBack():
		return s.endDeployment(DeploymentRolledBack, p)
	}
	return s.endDeployment(DeploymentFailed, p)
}

// endDeployment puts the current node back into service, if there is one, and moves the deployment to the history.
func (s State) endDeployment(result DeploymentResult, p Proposal) State {
	if turn := s.Rolling.Current(); turn != nil && turn.Step != RollingWaiting {
		s = s.setDeployedResourceOffline(turn.Node, false).enterRollingStep(turn.Node, RollingResuming, p.At)
	}
	d := *s.Rolling.Deployment
	d.Result, d.Until = result, p.At
	s.Rolling = nil

	all := append(slices.Clone(s.Deployments), d)
	s.Deployments = nil
	count := 0
	revertible := State{Deployments: all}.RevertibleDeployment(d.Group, d.Resource)
	for _, other := range slices.Backward(all) {
		isSameResource := other.Group == d.Group && other.Resource == d.Resource
		if isSameResource {
			count++
		}
		isObsolete := isSameResource && count > maxDeployments && (revertible == nil || revertible.Number != other.Number)
		if !isObsolete && s.Policy.hasResourcesOf(&other) {
			s.Deployments = append(s.Deployments, other)
		}
	}
	slices.Reverse(s.Deployments)

	return s.withEvent(Proposal{Command: EndRollingRun{}, At: p.At, By: p.By, Reason: Reason{Rule: RuleRolling, Message: d.DescribeResult()}})
}

// DescribeResult says how a deployment has ended.
func (d *Deployment) DescribeResult() catalog.Message {
	code := catalog.DeploySucceeded
	switch d.Result {
	case DeploymentRolledBack:
		code = catalog.DeployRolledBack
	case DeploymentFailed:
		code = catalog.DeployLeftInPlace
		if d.Sync != nil {
			code = catalog.SyncLeftInPlace
		}
	}
	return catalog.New(code, "task", d.Task(), "number", d.Number).With(d.Failure)
}
