package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/placement"
)

// byHand reports whether an administrator keeps a resource offline on this node only that the group needs to serve
// there.
func (r *reporter) byHand(res placement.ResourcePolicy, lr Resource) bool {
	return r.gs.Needs(r.g, res) &&
		(lr.ByHand && (r.mine || res.RunOn == placement.RunOnEveryNode) || r.gs.ResourceOffline(res.Name, r.l.Node))
}

// reporter says how one group stands on this node, after the actions were decided.
type reporter struct{ *reconciler }

// tell returns the report of the group, and releases the epoch once nothing of the group is left here.
func (r *reporter) tell() placement.GroupReport {
	out := placement.GroupReport{Released: r.released, Resources: map[string]placement.ResourceReport{}}
	standbys, ready := 0, 0
	causes := map[placement.Cause]bool{}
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
		if res.RunOn == placement.RunOnOwner && (lr.Running || lr.Doing != "" ||
			lr.State != placement.StateOffline && lr.State != placement.StateFailed) {
			out.Holding = true
		}
		if res.RunOn == placement.RunOnEveryNode && !r.gs.Resources[res.Name] && !r.g.Side(res) {
			standbys++
			if lr.State == placement.StateOnline && lr.Ready {
				ready++
			}
		}
		if out.ByHand == "" && r.byHand(res, lr) {
			out.ByHand, out.Restart = res.Name, lr.Restart
		}
		out.Former = out.Former || lr.Former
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
		if res.RunOn == placement.RunOnOwner && res.RestartAction != placement.RestartNone && lr.Unfit != "" &&
			out.Unfit == "" {
			out.Unfit, out.Taken = res.Name+": "+lr.Unfit, lr.Taken
		}
		out.Unheld = out.Unheld || r.unheld(res, lr)
		if r.mine && r.wanted(res) {
			r.trouble(&out, res, lr)
			if lr.State == placement.StateFailed {
				causes[lr.Cause] = true
			}
		}
	}
	out.Steady = r.steady()
	//safeguard:cause-mixed
	if out.Ready = ready == standbys; len(causes) == 1 && causes[placement.CauseUnfit] {
		out.Cause = placement.CauseUnfit
	}
	if len(causes) == 1 && causes[placement.CauseTest] {
		out.Cause = placement.CauseTest
	}
	//safeguard:promise-while-holding
	if r.gs.Owner == r.l.Node && r.gs.Phase == placement.PhaseReleasing && r.released < r.gs.Epoch && !out.Holding {
		r.promise, out.Released = r.gs.Epoch, r.gs.Epoch
	}
	return out
}

// isStandby reports whether this node may own the group, but does not.
func (r *reporter) isStandby() bool { return r.gs.Owner != r.l.Node && r.g.Possible(r.l.Node) }

// describe returns the report of one resource.
func (r *reporter) describe(res placement.ResourcePolicy, lr Resource) placement.ResourceReport {
	rr := placement.ResourceReport{State: lr.State, Verdict: lr.Verdict, Detail: lr.Detail,
		Wrong: lr.Wrong, Down: lr.Down, Since: lr.Wall, Next: r.next[res.Name], Restarts: r.lately(res, lr),
		Spared: lr.State == placement.StateFailed && r.wanted(res) && r.left(res.Name),
		Left:   lr.State == placement.StateFailed && (lr.Running || lr.Doing != "")}
	if res.RunOn == placement.RunOnEveryNode && r.wanted(res) &&
		(lr.State == placement.StateOffline || lr.State == placement.StateInitializing) {
		rr.Unfit = lr.Unfit
	}
	return rr
}

// JustHeld is how long after its last use a floating address counts as free without a probe of the network.
const JustHeld = time.Minute

// unheld reports whether this node owns the group but has not held the address lately, or another machine uses it
// since. The next owner must then probe the network for it (RFC 5227).
func (r *reporter) unheld(res placement.ResourcePolicy, lr Resource) bool {
	return res.Address && r.gs.Owner == r.l.Node && !r.gs.Resources[res.Name] &&
		(lr.Taken || r.now.Sub(lr.Held) > JustHeld) &&
		lr.State != placement.StateOnline && lr.State != placement.StateInitializing && lr.State != placement.StateUnknown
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
		if !r.wanted(res) || !r.g.Wanted(r.gs, res.Name) || res.RestartAction == placement.RestartNone {
			continue
		}
		lr := r.local[res.Name]
		if until := lr.Since.Add(placement.SteadyAfter); lr.State != placement.StateOnline || until.After(r.now) {
			steady = false
			r.wakeAt(until)
		}
	}
	return steady
}

// trouble reports the resource of an owned group whose trouble matters most to the leader. A resource with
// restart_action none is ignored: it alone stays failed.
func (r *reporter) trouble(out *placement.GroupReport, res placement.ResourcePolicy, lr Resource) {
	kind, why := r.troubleOf(res, lr)
	if kind == placement.TroubleNone || res.RestartAction == placement.RestartNone {
		return
	}
	if out.Behind == "" && res.RunOn == placement.RunOnEveryNode && res.RestartAction != placement.RestartOnly &&
		res.Leaves(kind) {
		out.Behind = res.Name
	}
	if before, ok := r.g.Resource(out.Resource); ok && r.severity(before, out.Trouble) >= r.severity(res, kind) {
		return
	}
	out.Trouble, out.Resource = kind, res.Name
	// the detail adds where its log is, and its last words
	if more, ok := strings.CutPrefix(lr.Detail, strings.TrimPrefix(why, lr.Verdict+": ")); ok && why != "" {
		why += more
	}
	out.Evidence = []string{fmt.Sprintf("%s on %s: %s", res.Name, r.l.Node, why)}
}

func (r *reporter) troubleOf(res placement.ResourcePolicy, lr Resource) (placement.Trouble, string) {
	failed := lr.State == placement.StateFailed
	switch {
	case lr.Unfit != "" && (failed || lr.State == placement.StateOffline && lr.Doing == ""):
		// A short loss of an interface is no reason to start a service on another node.
		if until := lr.FailedAt.Add(res.RestartDelay); failed && until.After(r.now) {
			r.wakeAt(until)
			return placement.TroubleFailing, lr.Unfit
		}
		return placement.TroubleUnfit, lr.Unfit
	case failed && (r.spent(res, lr) || res.RunOn == placement.RunOnEveryNode && lr.Blocked != ""):
		// a resource that cannot be killed is not restarted either
		return placement.TroubleGivenUp, lr.Failure
	case failed:
		return placement.TroubleFailing, lr.Failure
	case lr.Unwell != "":
		return placement.TroubleUnwell, lr.Unwell
	case res.RunOn == placement.RunOnEveryNode && lr.State == placement.StateOnlinePending:
		// Another node may have it ready. Both nodes may also have started together and be ready soon.
		until := lr.Since.Add(longStart)
		if !until.After(r.now) {
			return placement.TroubleUnwell, "it is still starting"
		}
		r.wakeAt(until)
	}
	return placement.TroubleNone, ""
}

// severity orders troubles: first what was given up since the round of tries ended, then what runs here only (Behind
// covers the rest), then what may move the group, then what needs a move most.
func (r *reporter) severity(res placement.ResourcePolicy, t placement.Trouble) int {
	kind := map[placement.Trouble]int{placement.TroubleUnwell: 1, placement.TroubleFailing: 2, placement.TroubleUnfit: 3,
		placement.TroubleGivenUp: 4}[t]
	if res.RestartAction != placement.RestartOnly && t != placement.TroubleUnwell {
		kind += 10
	}
	if res.RunOn == placement.RunOnOwner {
		kind += 20
	}
	if t == placement.TroubleGivenUp && r.gs.Failed && !slices.Contains(r.gs.Broken, res.Name) {
		kind += 40
	}
	return kind
}
