package scheduler

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file builds the messages that several decisions share. A function that returns a reason returns the zero
// Message if there is none.

// explainRejected returns the reasons why the nodes were not chosen, without those that a reader takes for granted.
func explainRejected(rejected []cluster.Rejected) []catalog.Message {
	var reasons []catalog.Message
	for _, r := range rejected {
		if r.Ineligible && r.Why.Code != catalog.NodeIsWitness {
			reasons = append(reasons, r.Why)
		}
	}
	return reasons
}

// noOtherNode explains that only the current owner could run a group.
func noOtherNode(rejected []cluster.Rejected) catalog.Message {
	return catalog.New(catalog.NoOtherNode).With(explainRejected(rejected)...)
}

func describeSilence(node string, silence time.Duration) catalog.Message {
	return catalog.New(catalog.NodeIsUnreachable, "node", node, "duration", silence)
}

func describeBlocked(node string, blocked cluster.Obstacle) catalog.Message {
	return catalog.New(catalog.NodeHasBlockedResource, "node", node, "resource", blocked.Resource).With(blocked.Why)
}

// describeManualStop states which resource was stopped or restarted outside the cluster.
func describeManualStop(node string, r cluster.GroupReport) catalog.Message {
	if r.Restarting {
		return catalog.New(catalog.NodeHasManualRestart, "node", node, "resource", r.StoppedManually)
	}
	// Something else may prevent the start as well, for example because the unit is masked.
	obstacle := r.Resources[r.StoppedManually].Detail.Args["obstacle"]
	return catalog.New(catalog.NodeHasManualStop, "node", node, "resource", r.StoppedManually, "obstacle", obstacle)
}

// describeState returns the health status of a resource that is online or starting, and otherwise its state.
func describeState(r cluster.ResourceReport) string {
	isRunning := r.State == cluster.StateOnline || r.Health == cluster.HealthStarting
	if r.Health != "" && isRunning {
		return string(r.Health)
	}
	return string(cmp.Or(r.State, cluster.StateUnknown))
}

// describeNotReady names the first resource that keeps a hot standby from being ready.
func describeNotReady(g cluster.GroupPolicy, node string, r cluster.GroupReport) catalog.Message {
	for _, res := range g.Resources {
		rr, reported := r.Resources[res.Name]
		if res.RunOn == cluster.RunOnEveryNode && rr.Health == cluster.HealthHealthy && len(rr.SuspectProbes) > 0 {
			return catalog.New(catalog.NodeFailsProbe, "node", node, "resource", res.Name).With(rr.Detail)
		}
		if reported && res.RunOn == cluster.RunOnEveryNode && !rr.IsHealthy() {
			return catalog.New(catalog.NodeResourceNotReady, "node", node, "resource", res.Name,
				"state", describeState(rr)).With(rr.Detail)
		}
	}
	return catalog.New(catalog.NodeNotReady, "node", node)
}

// ceilToMillisecond rounds up, so that a duration that has reached a limit is not displayed as less than the
// limit.
func ceilToMillisecond(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

// describeTakeover states where a group runs after a takeover, and why.
func describeTakeover(g cluster.GroupPolicy, to string, why catalog.Message) catalog.Message {
	if g.RunsEverywhere() {
		return catalog.New(catalog.TakenOverByAll, "group", g.Name).With(why)
	}
	return catalog.New(catalog.TakenOver, "group", g.Name, "to", to).With(why)
}

// DescribeLongStart says that a new version on a node has exceeded pending_timeout, how long the cluster waits, and how to give
// up. It returns the zero Message if there is no such start.
func (s *Snapshot) DescribeLongStart(g *cluster.GroupPolicy, node string) catalog.Message {
	reports := s.Report(node, g.Name).Resources
	i := slices.IndexFunc(g.Resources, func(res cluster.ResourcePolicy) bool { return !reports[res.Name].MayMigrateUntil.IsZero() })
	if i < 0 {
		return catalog.Message{}
	}
	resource := g.Resources[i].Name
	args := []any{"resource", resource, "node", node, "until", reports[resource].MayMigrateUntil.Round(time.Second)}

	// A move helps only if the other member has not got the new version too.
	members := s.State.PossibleOwners(*g)
	previous := slices.IndexFunc(members, func(other string) bool {
		_, missedMigration := s.MissedMigration(g.Name, other)
		isUsable := other != node && s.IsReachable(other) && s.State.Nodes[other].Admin == cluster.AdminUp && missedMigration.IsZero()
		return isUsable && s.findChange(g.Name, node, other).IsApplication
	})

	d := s.State.RunningDeployment()
	switch isDeployed := d != nil && d.Group == g.Name; {
	case isDeployed && d.IsRollingBack(): // Ending the run would leave the failed version on a member.
	case isDeployed && !d.NoRollback:
		args = append(args, "roll_back", g.Name)
	case isDeployed:
		args = append(args, "abandon", g.Name, "stop_group", g.Name)
	case node != s.State.Groups[g.Name].Owner: // No user waits for a standby.
	case previous >= 0:
		args = append(args, "move_group", g.Name, "move_to", members[previous])
	default:
		args = append(args, "stop_group", g.Name)
	}
	return catalog.New(catalog.CauseMayBeMigrating, args...)
}

var doubtCauses = map[cluster.Doubt]catalog.Code{
	cluster.DoubtOtherPageWorks: catalog.CauseOtherPageWorks,
	cluster.DoubtLockedOut:      catalog.CauseLockedOut,
	cluster.DoubtBackendWorks:   catalog.CauseBackendWorks,
}

// DescribeResource explains what is wrong with a resource according to its report.
func DescribeResource(resource, node string, r cluster.ResourceReport) catalog.Message {
	code := catalog.CauseResourceNotRunning
	switch {
	case r.ApplicationMissing:
		return catalog.New(catalog.CauseApplicationMissing, "resource", resource, "node", node, "application", r.Redeploying)
	case r.IsStartOverdue() && r.Redeploying != "":
		return catalog.New(catalog.CauseRedeploymentOverdue, "resource", resource, "node", node, "application", r.Redeploying).With(r.Detail)
	case r.IsStartOverdue():
		return catalog.New(catalog.CauseStartOverdue, "resource", resource, "node", node, "limit", r.OverdueAfter).With(r.Detail)
	case r.RestartedExternally:
		return catalog.New(catalog.CauseRestartedExternally, "resource", resource, "node", node)
	case r.StoppedManually:
		return catalog.New(catalog.CauseStoppedManually, "resource", resource, "node", node)
	case r.State == cluster.StateFrozen:
		return catalog.New(catalog.CauseLeaseExpired, "node", node)
	case r.State == cluster.StateFailed:
		code = catalog.CauseResourceFailed
	case r.Redeploying != "":
		return catalog.New(catalog.CauseRedeployment, "resource", resource, "node", node, "application", r.Redeploying).With(r.Detail)
	case r.AwaitedDependency != "":
		return catalog.New(catalog.DependencyAwaited, "resource", resource, "node", node).With(catalog.NameDependency(r.AwaitedDependency))
	case !r.WaitsUntil.IsZero():
		code = catalog.CauseThreadsWait
	case doubtCauses[r.Doubt] != "":
		code = doubtCauses[r.Doubt]
	case r.Symptom == cluster.SymptomHung:
		code = catalog.CauseResourceHung
	case r.Symptom == cluster.SymptomSlow:
		code = catalog.CauseResourceSlow
	case r.Symptom == cluster.SymptomWarning:
		code = catalog.CauseResourceWarning
	case r.Health == cluster.HealthImpaired, r.Health.IsDown():
		code = catalog.CauseResourceErrors
	case r.Ineligible != "":
		return catalog.New(catalog.CauseCannotStart, "resource", resource, "node", node).With(catalog.Quote(r.Ineligible))
	}
	return catalog.New(code, "resource", resource, "node", node).With(r.Detail)
}

// FirstMessage returns the first message that is not zero.
func FirstMessage(messages ...catalog.Message) catalog.Message {
	for _, m := range messages {
		if !m.IsZero() {
			return m
		}
	}
	return catalog.Message{}
}
