package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
)

// byHand reports whether an administrator keeps a resource offline on this node only that the group needs to serve
// there.
func (r *reporter) byHand(res cluster.ResourcePolicy, lr Resource) bool {
	return r.gs.Needs(r.g, res) &&
		(lr.StoppedManually && (r.mine || res.RunOn == cluster.RunOnEveryNode) || r.gs.IsResourceOffline(res.Name, r.l.Node))
}

// reporter says how one group stands on this node, after the actions were decided.
type reporter struct{ *groupPlanner }

// tell returns the report of the group, and releases the epoch once nothing of the group is left here.
func (r *reporter) tell() cluster.GroupReport {
	out := cluster.GroupReport{Released: r.released, Resources: map[string]cluster.ResourceReport{}}
	standbys, ready := 0, 0
	causes := map[cluster.Cause]bool{}
	for _, res := range r.g.Resources {
		lr := r.local[res.Name]
		out.Resources[res.Name] = r.describe(res, lr)
		if r.gs.LacksProven(res.Name, lr.Proven) {
			if out.Proven == nil {
				out.Proven = map[string][]string{}
			}
			out.Proven[res.Name] = lr.Proven
		}
		//safeguard:promise-during-start 2 lines
		if res.RunOn == cluster.RunOnOwner && (lr.Running || lr.Action != "" ||
			lr.State != cluster.StateOffline && lr.State != cluster.StateFailed) {
			out.Holding = true
		}
		if res.RunOn == cluster.RunOnEveryNode && !r.gs.OfflineResources[res.Name] && !r.g.IsOptional(res) {
			standbys++
			if lr.State == cluster.StateOnline && lr.Ready {
				ready++
			}
		}
		if out.StoppedManually == "" && r.byHand(res, lr) {
			out.StoppedManually, out.Restarting = res.Name, lr.Restarting
		}
		out.StaleConfig = out.StaleConfig || lr.Outdated
		if lr.Blocked != "" && lr.Running { // a resource that has ended since blocks nothing
			out.Blocked = res.Name + ": " + lr.Blocked
		}
		//safeguard:unmanaged-standby-ready
		if lr.Unmanaged != "" && r.isStandby() {
			out.Blocked = res.Name + ": " + lr.Unmanaged
			described := out.Resources[res.Name]
			described.Detail = lr.Unmanaged
			out.Resources[res.Name] = described
		}
		if res.RunOn == cluster.RunOnOwner && res.RestartAction != cluster.RestartNone && lr.Ineligible != "" &&
			out.Ineligible == "" {
			out.Ineligible, out.VIPInUse = res.Name+": "+lr.Ineligible, lr.AddressConflict
		}
		out.VIPNotHeld = out.VIPNotHeld || r.unheld(res, lr)
		if r.mine && r.wanted(res) {
			r.trouble(&out, res, lr)
			if lr.State == cluster.StateFailed {
				causes[lr.Cause] = true
			}
		}
	}
	out.Steady = r.steady()
	//safeguard:cause-mixed
	if out.Ready = ready == standbys; len(causes) == 1 && causes[cluster.CauseIneligible] {
		out.Cause = cluster.CauseIneligible
	}
	if len(causes) == 1 && causes[cluster.CauseTest] {
		out.Cause = cluster.CauseTest
	}
	//safeguard:promise-while-holding
	if r.gs.Owner == r.l.Node && r.gs.Phase == cluster.PhaseReleasing && r.released < r.gs.Epoch && !out.Holding {
		r.promise, out.Released = r.gs.Epoch, r.gs.Epoch
	}
	return out
}

// isStandby reports whether this node may own the group, but does not.
func (r *reporter) isStandby() bool { return r.gs.Owner != r.l.Node && r.g.IsPossibleOwner(r.l.Node) }

// describe returns the report of one resource.
func (r *reporter) describe(res cluster.ResourcePolicy, lr Resource) cluster.ResourceReport {
	rr := cluster.ResourceReport{State: lr.State, Health: lr.Health, Detail: lr.Detail,
		WrongResponse: lr.WrongResponse, Down: lr.Down, Since: lr.SinceWall, Next: r.next[res.Name], Restarts: r.lately(res, lr),
		RestartSuppressed: lr.State == cluster.StateFailed && r.wanted(res) && r.left(res.Name),
		MayStillRun:       lr.State == cluster.StateFailed && (lr.Running || lr.Action != "")}
	if res.RunOn == cluster.RunOnEveryNode && r.wanted(res) &&
		(lr.State == cluster.StateOffline || lr.State == cluster.StateInitializing) {
		rr.Ineligible = lr.Ineligible
	}
	return rr
}

// RecentlyHeldPeriod is how long after its last use a floating address counts as free without a probe of the network.
const RecentlyHeldPeriod = time.Minute

// unheld reports whether this node owns the group but has not held the address lately, or another machine uses it
// since. The next owner must then probe the network for it (RFC 5227).
func (r *reporter) unheld(res cluster.ResourcePolicy, lr Resource) bool {
	return res.Address && r.gs.Owner == r.l.Node && !r.gs.OfflineResources[res.Name] &&
		(lr.AddressConflict || r.now.Sub(lr.LastHeld) > RecentlyHeldPeriod) &&
		lr.State != cluster.StateOnline && lr.State != cluster.StateInitializing && lr.State != cluster.StateUnknown
}

// longStart is how long a service may take to start on the owner before a ready standby is preferred.
const longStart = time.Second

// steady reports whether all wanted resources of an owned group have been online for SteadyAfter.
func (r *reporter) steady() bool {
	if !r.mine {
		return false
	}
	steady := true
	for _, res := range r.g.Resources {
		if !r.wanted(res) || !r.g.IsWantedOnline(r.gs, res.Name) || res.RestartAction == cluster.RestartNone {
			continue
		}
		lr := r.local[res.Name]
		if until := lr.Since.Add(cluster.SteadyAfter); lr.State != cluster.StateOnline || until.After(r.now) {
			steady = false
			r.wakeAt(until)
		}
	}
	return steady
}

// trouble reports the resource of an owned group whose trouble matters most to the leader. A resource with
// restart_action none is ignored: it alone stays failed.
func (r *reporter) trouble(out *cluster.GroupReport, res cluster.ResourcePolicy, lr Resource) {
	kind, why := r.troubleOf(res, lr)
	if kind == cluster.FaultNone || res.RestartAction == cluster.RestartNone {
		return
	}
	if out.FaultyHotResource == "" && res.RunOn == cluster.RunOnEveryNode && res.RestartAction != cluster.RestartOnly &&
		res.FailsOverOn(kind) {
		out.FaultyHotResource = res.Name
	}
	if before, ok := r.g.Resource(out.Resource); ok && r.severity(before, out.Fault) >= r.severity(res, kind) {
		return
	}
	out.Fault, out.Resource = kind, res.Name
	// the detail adds where its log is, and its last words
	if more, ok := strings.CutPrefix(lr.Detail, strings.TrimPrefix(why, lr.Health+": ")); ok && why != "" {
		why += more
	}
	out.Evidence = []string{fmt.Sprintf("%s on %s: %s", res.Name, r.l.Node, why)}
}

func (r *reporter) troubleOf(res cluster.ResourcePolicy, lr Resource) (cluster.Fault, string) {
	failed := lr.State == cluster.StateFailed
	switch {
	case lr.Ineligible != "" && (failed || lr.State == cluster.StateOffline && lr.Action == ""):
		// A short loss of an interface is no reason to start a service on another node.
		if until := lr.FailedAt.Add(res.RestartDelay); failed && until.After(r.now) {
			r.wakeAt(until)
			return cluster.FaultFailing, lr.Ineligible
		}
		return cluster.FaultIneligible, lr.Ineligible
	case failed && (r.spent(res, lr) || res.RunOn == cluster.RunOnEveryNode && lr.Blocked != ""):
		// a resource that cannot be killed is not restarted either
		return cluster.FaultGivenUp, lr.Failure
	case failed:
		return cluster.FaultFailing, lr.Failure
	case lr.Unhealthy != "":
		return cluster.FaultUnhealthy, lr.Unhealthy
	case res.RunOn == cluster.RunOnEveryNode && lr.State == cluster.StateOnlinePending:
		// Another node may have it ready. Both nodes may also have started together and be ready soon.
		until := lr.Since.Add(longStart)
		if !until.After(r.now) {
			return cluster.FaultUnhealthy, "it is still starting"
		}
		r.wakeAt(until)
	}
	return cluster.FaultNone, ""
}

// severity orders troubles: first what was given up since the round of tries ended, then what runs here only (Behind
// covers the rest), then what may move the group, then what needs a move most.
func (r *reporter) severity(res cluster.ResourcePolicy, t cluster.Fault) int {
	kind := map[cluster.Fault]int{cluster.FaultUnhealthy: 1, cluster.FaultFailing: 2, cluster.FaultIneligible: 3,
		cluster.FaultGivenUp: 4}[t]
	if res.RestartAction != cluster.RestartOnly && t != cluster.FaultUnhealthy {
		kind += 10
	}
	if res.RunOn == cluster.RunOnOwner {
		kind += 20
	}
	if t == cluster.FaultGivenUp && r.gs.Failed && !slices.Contains(r.gs.FailedResources, res.Name) {
		kind += 40
	}
	return kind
}
