package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// initialRetryDelay is the backoff after a group's first failed round of start attempts. It doubles with each
// round, up to retry_period_on_failure, so it never much exceeds the duration of the failure so far.
const initialRetryDelay = time.Second

// failure judges the failure of one group, as its owner reports it.
type failure struct {
	*decider
	g  cluster.GroupPolicy
	gs cluster.GroupState
	r  cluster.GroupReport // the resource in trouble may be replaced by another one
}

// judge applies the failure algorithm to the owner's report. Counters and pauses delay guesses. If another node
// is known to do better, the group moves there at once (L1).
func (f *failure) judge() {
	choose := f.pickOwnerAllowingDrained
	if isMerelySlow(f.r) { // it is served, and the work on a drained node goes first
		choose = f.pickOwner
	}
	to, rejected := choose(f.g, f.gs.Owner, "the group fails there")
	// a failure that the move ends comes before one that it may not end
	if f.r.FaultyHotResource != "" && f.r.FaultyHotResource != f.r.Resource && f.isReadyStandby(to, f.g) {
		rr := f.r.Resources[f.r.FaultyHotResource]
		f.r.Resource, f.r.Fault = f.r.FaultyHotResource, cluster.FaultUnhealthy
		f.r.Evidence = []string{fmt.Sprintf("%s on %s: %s", f.r.FaultyHotResource, f.gs.Owner,
			cmp.Or(rr.Detail, rr.Health, string(rr.State)))}
	}
	rp, _ := f.g.Resource(f.r.Resource)
	never := failoverForbiddenReason(f.g, rp)
	stuck := f.r.Blocked != "" && f.canAutoFence(f.gs.Owner) // the rest of it cannot be killed: nothing starts there again
	switch {
	//safeguard:ready-counted
	case to != "" && never == "" && f.isKnownBetter(to, f.g, rp, f.r):
		//safeguard:overload-moves
		if f.r.Fault == cluster.FaultUnhealthy && !isFaultyResourceStarting(f.r) {
			if f.restless() {
				return
			}
			f.r.Cause = cluster.CauseUnhealthy
		}
		f.failover(cluster.Release{To: to}, rejected)
	case f.r.Fault == cluster.FaultUnhealthy && isFaultyResourceStarting(f.r):
		f.note(f.g, "resource %s is still starting on %s", f.r.Resource, f.gs.Owner)
	case f.r.Fault == cluster.FaultUnhealthy:
		f.note(f.g, "resource %s is not well on %s, and no other node is known to be better: it keeps the group",
			f.r.Resource, f.gs.Owner)
	case f.r.Fault == cluster.FaultIneligible:
		f.note(f.g, "resource %s cannot run on %s, and no other node can take the group: "+
			"it starts as soon as the cause is gone", f.r.Resource, f.gs.Owner)
	case rp.RunOn == cluster.RunOnEveryNode && f.r.Resources[f.r.Resource].RestartSuppressed:
		f.note(f.g, "resource %s has failed on %s, and is not restarted: it is in maintenance", f.r.Resource, f.gs.Owner)
	case rp.RunOn == cluster.RunOnEveryNode:
		f.note(f.g, "resource %s has failed on %s and is started again there: no other node is ready%s", f.r.Resource,
			f.gs.Owner,
			nextRetryHint(f.g, f.r.Resources[f.r.Resource].Next))
	case never == "" && wasIneligibleLastRound(f.gs, to):
		f.failover(cluster.Release{To: to, Counted: true}, rejected)
	case f.retryLater():
	case f.r.Fault == cluster.FaultFailing && !stuck: // the owner restarts it
	default:
		f.guess(to, never, rejected)
	}
}

// These constants damp the failovers of an overloaded service. Such a service becomes unhealthy on each node
// soon after the group arrives, and each move aborts its pending requests. After cluster.MaxUnhealthyMoves
// moves within unhealthyMoveWindow, the group stays for unhealthyMoveDelay before it moves again. If the
// service does not respond at all, its clients lose nothing by a move, so the shorter hungMoveDelay applies
// (L1).
const (
	unhealthyMoveWindow = 5 * time.Minute
	unhealthyMoveDelay  = 30 * time.Second
	hungMoveDelay       = 10 * time.Second
)

// isMerelySlow reports whether the faulty resource responds correctly, but too late for its probes.
func isMerelySlow(r cluster.GroupReport) bool {
	rr := r.Resources[r.Resource]
	return r.Fault == cluster.FaultUnhealthy && rr.State == cluster.StateOnline &&
		rr.Health != cluster.HealthHung && !rr.WrongResponse
}

// restless reports whether the group has moved too often lately to leave a service that runs.
func (f *failure) restless() bool {
	if len(f.gs.UnhealthyMoves) < cluster.MaxUnhealthyMoves {
		return false
	}
	pause := unhealthyMoveDelay
	//safeguard:hung-rests
	if f.r.Resources[f.r.Resource].Health == cluster.HealthHung {
		pause = hungMoveDelay
	}
	until := f.gs.UnhealthyMoves[len(f.gs.UnhealthyMoves)-1].Add(pause)
	left, first := until.Sub(f.View.Wall), f.View.Wall.Sub(f.gs.UnhealthyMoves[0])
	if left <= 0 || left > pause || first > unhealthyMoveWindow { // more is left only if the clock was set meanwhile
		return false
	}
	f.wakeAtWallTime(until)
	f.note(f.g, "resource %s is not well on %s, and the group has moved %d times within %s for that: "+
		"it stays there until %s; at once: hactl group move %s", f.r.Resource, f.gs.Owner, cluster.MaxUnhealthyMoves, unhealthyMoveWindow,
		timefmt.Timestamp(until), f.g.Name)
	return true
}

// wasIneligibleLastRound reports whether a node was ineligible when the group was marked as failed, so that
// the group has not been tried there.
func wasIneligibleLastRound(gs cluster.GroupState, node string) bool {
	return gs.Failed && slices.ContainsFunc(gs.Why.Rejected,
		func(r cluster.Rejected) bool { return r.Ineligible && r.Node == node })
}

// failoverForbiddenReason returns why the configuration forbids a failover when the resource fails, or "".
func failoverForbiddenReason(g cluster.GroupPolicy, rp cluster.ResourcePolicy) string {
	switch {
	case rp.RestartAction == cluster.RestartOnly:
		return "restart_action is restart: the group is never moved"
	case g.FailoverThreshold == 0:
		return "failover_threshold is 0: the group is never moved"
	}
	return ""
}

// isKnownBetter reports whether the fault that the owner reports in r is known to be absent on another node.
func (k *facts) isKnownBetter(to string, g cluster.GroupPolicy, rp cluster.ResourcePolicy,
	r cluster.GroupReport) bool {
	there := k.Report(to, g.Name)
	lacks := k.standbyReadiness(&g, to)
	switch {
	case k.hasOldConfig(to): // it cannot own the group yet
		return false
	//safeguard:unready-target
	case lacks == standbyDown, lacks == standbyUnhealthy && r.Fault == cluster.FaultUnhealthy && !isFaultyResourceStarting(r):
		return false
	case r.Fault == cluster.FaultUnhealthy && there.Resources[r.Resource].Health == cluster.HealthFailing:
		return false // both may lack the same thing, for example a database, and one has detected it slightly earlier
	case r.Fault == cluster.FaultIneligible, r.Ineligible != "" && rp.RestartAction == cluster.RestartFailoverFirst:
		// and nothing is known against the other node
		return true
	case rp.Address && k.Policy.NeedsFilter && !k.View.Nodes[k.State.Groups[g.Name].Owner].Report.ExpiresInTime():
		// the owner lacks the gate, and the other node was chosen because it has it
	case rp.RunOn != cluster.RunOnEveryNode: // what is ready there does not include it
		return false
	}
	return rp.FailsOverOn(r.Fault)
}

// isFaultyResourceStarting reports whether the faulty resource has not finished starting.
func isFaultyResourceStarting(r cluster.GroupReport) bool {
	rr := r.Resources[r.Resource]
	return rr.State == cluster.StateOnlinePending || rr.Health == cluster.HealthStarting
}

// The readiness of a hot standby, from best to worst.
const (
	standbyReady     = iota
	standbyUnhealthy // the service responds but fails its probes
	standbyDown      // the service does not run or does not respond
)

// standbyReadiness rates a node by the group's resources that run on every node. A cold standby counts as
// ready.
func (k *facts) standbyReadiness(g *cluster.GroupPolicy, node string) int {
	gs, r := k.State.Groups[g.Name], k.Report(node, g.Name)
	if r.Ready && !k.hasOldConfig(node) || !g.HasHotStandby() {
		return standbyReady
	}
	for _, res := range g.Resources {
		rr := r.Resources[res.Name]
		if res.RunOn == cluster.RunOnEveryNode && !gs.OfflineResources[res.Name] && !g.IsOptional(res) &&
			(rr.State != cluster.StateOnline || rr.Health == cluster.HealthHung) {
			return standbyDown
		}
	}
	if r.Ready {
		return standbyReady
	}
	return standbyUnhealthy
}

// guess moves the group to a node whose state is unknown, or ends the round.
func (f *failure) guess(to, never string, rejected []cluster.Rejected) {
	budget, why := FailoverBudgetAt(f.State, f.g, f.View.Wall), never
	switch {
	case never != "":
	case to == "":
		why = "no other node can take it: " + formatRejected(rejected)
	case f.g.HasHotStandby() && !f.isReadyStandby(to, f.g) && f.r.Ready && areVIPsOnline(f.g, f.r):
		why = fmt.Sprintf("clients are served there, and the standby on %s is not ready", to)
	case f.gs.Retries > 0 && hasOnlineAlternative(f.g, f.r): // each round would stop what serves
		why = "clients are served there without " + f.r.Resource + ", and a round of tries has failed before"
	case budget.Used >= budget.Limit:
		why = fmt.Sprintf("failovers within failover_period %s: %d, as many as failover_threshold allows",
			f.g.FailoverPeriod, budget.Used)
	default:
		f.failover(cluster.Release{To: to, Counted: true}, rejected)
		return
	}
	var broken []string
	for _, res := range f.g.Resources {
		if f.r.Resources[res.Name].State != cluster.StateOnline {
			broken = append(broken, res.Name)
		}
	}
	failed := cluster.MarkFailed{FailedResources: broken, Group: f.g.Name, Epoch: f.gs.Epoch}
	if f.g.RetryPeriod > 0 {
		failed.RetryAt = f.View.Wall.Add(retryDelay(f.g, f.gs.Retries))
	}
	f.propose(cluster.Proposal{
		Command: failed,
		Reason: cluster.Reason{Rule: cluster.RuleStay,
			Text:     fmt.Sprintf("group %s has failed on %s and stays there: %s", f.g.Name, f.gs.Owner, why),
			Evidence: f.r.Evidence,
			Rejected: rejected},
	})
}

// areVIPsOnline reports whether all VIPs of the group are online in a node's report.
func areVIPsOnline(g cluster.GroupPolicy, r cluster.GroupReport) bool {
	return !slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return res.Address && r.Resources[res.Name].State != cluster.StateOnline
	})
}

// hasOnlineAlternative reports whether a VIP that depends on the faulty resource is still online through an
// alternative dependency ("a or b").
func hasOnlineAlternative(g cluster.GroupPolicy, r cluster.GroupReport) bool {
	online := func(name string) bool { return r.Resources[name].State == cluster.StateOnline }
	return areVIPsOnline(g, r) && slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return res.Address && res.DependsOn.Mentions(r.Resource) && res.DependsOn.IsSatisfied(online)
	})
}

// retryDelay returns the backoff after the given number of failed rounds.
func retryDelay(g cluster.GroupPolicy, rounds int) time.Duration {
	return backoff.Policy{Initial: initialRetryDelay, Max: g.RetryPeriod}.Delay(rounds)
}

func (f *failure) failover(release cluster.Release, rejected []cluster.Rejected) {
	release.Group, release.Epoch = f.g.Name, f.gs.Epoch
	to := release.To
	reason := cluster.Reason{Rule: cluster.RuleFailover, Evidence: f.r.Evidence, Cause: f.r.Cause, Rejected: rejected}
	what := map[cluster.Fault]string{cluster.FaultUnhealthy: "is not well",
		cluster.FaultIneligible: "cannot run"}[f.r.Fault]
	if f.r.Fault != cluster.FaultIneligible { // its end is seen: nothing speaks against the node from then on
		release.FailedOn = f.gs.Owner
	}
	//safeguard:test-counted
	if f.r.Cause == cluster.CauseTest {
		what, release.Counted, release.FailedOn = "failed in a test", false, ""
	}
	reason.Text = fmt.Sprintf("resource %s %s on %s; group %s fails over to %s", f.r.Resource, cmp.Or(what, "failed"),
		f.gs.Owner, f.g.Name, to)
	if f.starts() { // not with RuleFailover: nothing has failed
		reason.Rule, reason.Cause, release.FailedOn = cluster.RuleStart, cluster.CauseOther, ""
		reason.Text = fmt.Sprintf("resource %s is still starting on %s; group %s starts on %s, which is ready",
			f.r.Resource, f.gs.Owner, f.g.Name, to)
	}
	f.proposePlacement(f.g, cluster.Proposal{Command: release, Reason: reason})
}

// starts reports whether the resource in trouble is in its first start since the group was placed, or since a power cut
// of all nodes.
func (f *failure) starts() bool {
	rr := f.r.Resources[f.r.Resource]
	placed := f.View.Wall.Sub(f.gs.Since)
	own := rr.State == cluster.StateOnlinePending // what a new agent has found running may have served
	return rr.Restarts == 0 && isFaultyResourceStarting(f.r) &&
		(f.isColdStart() || own && f.gs.Why.Rule == cluster.RuleStart && 0 <= placed && placed < f.Policy.GroupWaitDelay)
}

// retryLater handles a group whose round of tries has ended: nothing happens to it before the next one. What has
// failed since then does not wait for that.
func (f *failure) retryLater() bool {
	if !f.gs.Failed {
		return false
	}
	why, at, most, since := f.gs.RetryReason, f.gs.RetryAt, retryDelay(f.g, f.gs.Retries), ""
	if soon := f.gs.Since.Add(cluster.SteadyAfter); f.r.Fault == cluster.FaultGivenUp &&
		!slices.Contains(f.gs.FailedResources, f.r.Resource) &&
		(at.IsZero() || at.After(soon)) {
		at, most, since = soon, cluster.SteadyAfter, f.r.Resource
	}
	switch wait := at.Sub(f.View.Wall); {
	case why != "":
	case at.IsZero():
		f.note(f.g, "has failed and stays so: run hactl group online %s when the cause is fixed", f.g.Name)
		return true
	case 0 < wait && wait <= most: // else the clock was set meanwhile
		f.wakeAtWallTime(at)
		f.note(f.g, "has failed; next try at %s, or at once by hactl group online %s", timefmt.Timestamp(at),
			f.g.Name)
		return true
	case since != "":
		why = "resource " + since + " has failed as well"
	default:
		why = "it is time for another try"
	}
	f.propose(cluster.Proposal{
		Command: cluster.Retry{Resource: since, Group: f.g.Name, Epoch: f.gs.Epoch},
		Reason:  cluster.Reason{Rule: cluster.RuleRetry, Text: fmt.Sprintf("%s: group %s is tried again", why, f.g.Name)},
	})
	return true
}

// recovered clears the failure of a group when all of it is online, and its counters when it has stayed online.
func (f *failure) recovered() {
	for _, res := range f.g.Resources {
		if f.g.IsWantedOnline(f.gs, res.Name) && res.RestartAction != cluster.RestartNone &&
			f.r.Resources[res.Name].State != cluster.StateOnline {
			f.retryLater()
			return
		}
	}
	if f.gs.Failed || f.r.Steady {
		f.propose(cluster.Proposal{
			Command: cluster.MarkRecovered{Group: f.g.Name, Epoch: f.gs.Epoch, Steady: f.r.Steady},
			Reason: cluster.Reason{
				Rule: cluster.RuleObserved, Text: fmt.Sprintf("every resource of group %s is online on %s again", f.g.Name,
					f.gs.Owner)},
		})
	}
}
