package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// dryRunFlag returns the --dry-run flag, which sets e.DryRun.
func (e *env) dryRunFlag() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "Show what would happen without changing anything", Destination: &e.DryRun}
}

var waitFlag = &cli.BoolFlag{Name: "wait", Aliases: []string{"w"},
	Usage: "Wait until the operation is complete, at most for --timeout"}

// A goal is the condition that --wait waits for. It describes the progress and reports whether the condition
// holds. It returns an error if the condition can no longer be reached. A goal that is reached may set env.goalWarnings.
type goal func(api.Status) (where string, done bool, err error)

// handleReply prints a reply. If wait is set, it first waits for the goal.
func (e *env) handleReply(ctx context.Context, r api.Reply, wait bool, g goal) error {
	if e.DryRun {
		wait = false
		r.Message = "dry run, nothing was changed: " + r.Message
	}
	if !e.JSON {
		e.printWarnings(r)
	}
	if wait {
		if !e.JSON {
			e.progressf("%s", sanitize(r.Message))
		}
		e.ExtraWait += r.DrainTimeout
		e.goalWarnings = nil
		progress, took, err := e.waitForGoal(ctx, g)
		if err != nil {
			return err
		}
		r.Warnings = append(r.Warnings, e.goalWarnings...)
		if !e.JSON {
			e.printMessage(progress + " after " + timefmt.Duration(took))
			e.printWarnings(api.Reply{Warnings: e.goalWarnings})
			return nil
		}
	}
	if e.JSON {
		return e.printJSON(struct {
			api.Reply
			Moves []moveResult `json:"moves,omitempty"`
		}{r, e.moves.results()})
	}
	e.printMessage(r.Message)
	if e.DryRun {
		for _, effect := range r.Effects {
			e.printMessage(effect)
		}
	}
	return nil
}

func (e *env) printWarnings(r api.Reply) {
	for _, w := range r.Warnings {
		if !slices.Contains(e.confirmed.Warnings, w) {
			e.warnf("%s", w)
		}
	}
}

// sendWhenReady sends a request, and retries it for as long as a standby is not ready and ctx allows.
func (e *env) sendWhenReady(ctx context.Context, req api.Request) (api.Reply, error) {
	retryCtx, cancel := retryContext(ctx, math.MaxInt64)
	defer cancel()
	progress := e.newProgress()
	progress.delay = 0
	for {
		reply, err := e.send(ctx, req)
		var apiErr *api.Error
		notReady := errors.As(err, &apiErr) && apiErr.Code == api.CodeNotReady
		if !notReady || e.DryRun {
			return reply, err
		}
		progress.show("waiting: " + apiErr.Message)
		if !clock.Sleep(retryCtx, max(e.PollInterval, 10*time.Millisecond)) {
			return reply, err
		}
	}
}

// waitForGoal polls the status until the goal is reached, fails or times out. After one second it starts
// printing progress to stderr. It tolerates an unreachable agent or leader, because the request was already
// accepted.
func (e *env) waitForGoal(ctx context.Context, g goal) (progress string, took time.Duration, err error) {
	c, err := e.connect()
	if err != nil {
		return "", 0, err
	}
	outer := ctx
	ctx, cancel := e.withTimeout(ctx, defaultWaitTimeout+e.ExtraWait)
	defer cancel()
	printer := e.newProgress()
	var lastCurrent time.Duration
	for {
		st, err := c.Status(ctx)
		switch {
		case err == nil && st.Stale: // A stale status lacks the reports of the other nodes.
			progress = st.Node + " cannot reach a leader"
		case err == nil:
			var done bool
			var failed error
			e.moves.observe(st)
			progress, done, failed = g(st)
			if done || failed != nil {
				return progress, printer.elapsed(), failed
			}
		case ctx.Err() == nil:
			progress = err.Error()
		}
		took = printer.elapsed()
		if !st.Stale {
			lastCurrent = took
		}

		// A new owner hands over the leadership, which is no reason to worry the user.
		if ctx.Err() == nil && (!st.Stale || took-lastCurrent >= e.ElectionTimeout) {
			printer.show(progress)
		}
		if !e.waitForNextPoll(ctx) {
			if errors.Is(outer.Err(), context.Canceled) {
				return progress, took, refusef("the operation continues in the cluster. Run `hactl status` to follow it", "interrupted: %s", progress)
			}
			return progress, took, api.Errorf(api.CodeTimeout, "the operation continues in the cluster. Run `hactl "+
				"status` to follow it, or use a longer --timeout next time",
				"timed out after %s: %s", timefmt.Duration(took), progress)
		}
	}
}

// describeGroup describes the state of a group in one line.
func describeGroup(g api.GroupStatus) string {
	state := g.State
	if state == api.GroupOnline && g.Availability == cluster.Down { // The service responds with errors.
		state = string(cluster.Down)
	}
	s := g.Name + " is " + state
	if g.Owner != "" {
		s += " on " + g.Owner
	}
	if g.Phase == cluster.PhaseReleasing {
		s += ", which is releasing it"
	}
	s = cmp.Or(explain.DescribeTransition(g), s)
	if len(g.Notes) > 0 && g.Notes[0].Code != catalog.NoteStartUnverified { // Every planned move has that note.
		s += " (" + g.Notes[0].String() + ")"
	}
	return s
}

// groupFailedError returns the error for a group that will not reach the requested state.
func groupFailedError(g api.GroupStatus) error {
	why := g.Why.Message.String()
	if len(g.Notes) > 0 {
		why = g.Notes[0].String()
	}
	return refusef("run `hactl group show "+g.Name+"` to see which resource failed and why", "%s: %s", describeGroup(g), why)
}

// hasFailedSince reports whether the group is backing off after a failure that before does not show yet.
func hasFailedSince(g, before api.GroupStatus) bool {
	hasFailedInPlace := slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		isKnown := slices.ContainsFunc(before.Resources, func(old api.ResourceStatus) bool {
			return old.Name == r.Name && old.Node == r.Node && old.Since.Equal(r.Since)
		})
		return r.Node == g.Owner && r.State == cluster.StateFailed && !isKnown
	})
	return g.BackingOff && (hasFailedInPlace || !g.Since.Equal(before.Since))
}

// wasTakenOffline reports whether an administrator has taken the group offline since before.
func wasTakenOffline(g, before api.GroupStatus) bool {
	return g.Offline && g.Phase == cluster.PhaseUnowned && !g.Since.Equal(before.Since)
}

// movedGoal is reached when the group is online on target or, if target is empty, on any node other than its
// previous owner. It fails if the cluster undoes the move.
func movedGoal(name, target string, before api.GroupStatus) goal {
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(name)
		if err != nil {
			return "", false, err
		}
		settled := g.Phase == cluster.PhaseOwned && (g.Epoch > before.Epoch || g.Owner == target)
		onTarget := g.Owner == target || target == "" && g.Owner != before.Owner
		_, isOnTrial := g.FindNote(catalog.NoteStartUnverified)
		switch {
		case g.Epoch > before.Epoch && g.Why.Cause == cluster.CauseRollback:
			why := g.Why.Message.With(g.Why.Evidence[:min(1, len(g.Why.Evidence))]...)
			repair := "repair the service"
			if why.Contains(catalog.GroupNotReached) {
				repair = "allow the clients and the other nodes to connect in the firewall of " + g.Why.Message.Args["owner"]
			}
			return "", false, rolledBackf(name, repair+", and then repeat the switchover", "%s", why)
		case settled && onTarget && g.IsComplete() && isOnTrial:
			progress := fmt.Sprintf("verifying that %s works on %s", g.Name, g.Owner)
			if note, isDraining := g.FindNote(catalog.NoteConnectionsDraining); isDraining {
				progress += "; " + note.String()
			}
			return progress, false, nil
		case settled && onTarget && g.IsComplete():
			result := fmt.Sprintf("%s is online on %s", g.Name, g.Owner)
			if note, isWaiting := g.FindNote(catalog.NoteConnectionsWaiting); isWaiting {
				return result + "; " + note.String(), false, nil
			}
			if m := g.Move; m != nil && g.Epoch > before.Epoch && m.Held.Total() > 0 {
				result += " (" + describeHeld(m.Held) + ")"
			}
			return result, true, nil
		case settled && g.BackingOff, wasTakenOffline(g, before):
			return "", false, groupFailedError(g)
		case settled && !onTarget && g.IsComplete():
			hint := "for details, run `hactl group show " + g.Name + "`"
			elsewhere := fmt.Sprintf("%s came online on %s instead of the requested node: %s", g.Name, g.Owner, g.Why.Message)
			if g.Owner == before.Owner {
				return "", false, rolledBackf(name, hint, "%s", elsewhere)
			}
			return "", false, refusef(hint, "%s", elsewhere)
		}
		return describeGroup(g), false, nil
	}
}

// describeHeld says what happened to the connections that waited for a start.
func describeHeld(held cluster.HeldConnections) string {
	return fmt.Sprintf("%s waited for the start: %d served, %d gave up, %d reset",
		pluralize(held.Total(), "connection"), held.Served, held.GaveUp, held.Reset)
}

// warnAccessNotVerified returns a warning for each of the moved groups that no other node is known to reach.
func warnAccessNotVerified(st api.Status, groups ...string) (warnings []string) {
	for _, g := range st.Groups {
		why := g.Verification.Summary
		if !slices.Contains(groups, g.Name) || g.Verification.State == cluster.Verified || why.IsZero() || !g.IsComplete() {
			continue
		}
		if why.Code == catalog.GroupNotVerified && len(why.Details) > 0 {
			why = why.Details[0]
		}
		warnings = append(warnings, catalog.New(catalog.AccessNotVerified, "group", g.Name, "owner", g.Owner).With(why).Explain(nil))
	}
	return warnings
}

// isVoteMovingFrom reports whether quorum needs a node only until dynamic quorum has finished a change of voters.
func isVoteMovingFrom(st api.Status, node string) bool {
	q := st.Quorum
	return q.Dynamic && q.Voters < 3 && q.Pending != "" && st.CrashLosesQuorum(node)
}

// connectionsDrainedGoal is reached when moved is reached and the previous owner has no open connections, so
// that its service can be stopped.
func connectionsDrainedGoal(name string, moved goal) goal {
	waited := false
	return func(st api.Status) (string, bool, error) {
		progress, done, err := moved(st)
		if !done {
			return progress, done, err
		}
		g, _ := st.FindGroup(name)
		if note, isDraining := g.FindNote(catalog.NoteConnectionsDraining); isDraining {
			waited = true
			return progress + "; " + note.String(), false, nil
		}
		if waited {
			progress += ", and all connections to its previous owner have closed"
		}
		return progress, true, nil
	}
}

// onlineGoal is reached when the group is online anywhere.
func onlineGoal(name string, before api.GroupStatus) goal {
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(name)
		switch {
		case err != nil:
			return "", false, err
		case g.IsComplete():
			return describeGroup(g), true, nil
		case hasFailedSince(g, before), wasTakenOffline(g, before):
			return "", false, groupFailedError(g)
		}
		return describeGroup(g), false, nil
	}
}

// offlineGoal is reached when the group has no owner and its services have also stopped on the standbys.
func offlineGoal(name string) goal {
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(name)
		if err != nil {
			return "", false, err
		}
		if g.Phase != cluster.PhaseUnowned || g.State != api.GroupOffline {
			return describeGroup(g), false, nil
		}
		var unknown error
		for _, r := range g.Resources {
			n, _ := st.FindNode(r.Node)
			switch {
			case isStopped(r), n.State == api.NodeJoining: // A joining node has not started anything.
			case n.State == api.NodeDown:
				unknown = refusef("if that machine is running, stop the service on it manually. The group stays offline",
					"%s, but the state of resource %s is unknown on %s, which is down", describeGroup(g), r.Name, r.Node)
			default:
				return fmt.Sprintf("resource %s of group %s is %s on %s", r.Name, g.Name, r.State, r.Node), false, nil
			}
		}
		return describeGroup(g), unknown == nil, unknown
	}
}

// isStopped reports whether nothing of the resource is running. A failed resource keeps its state when it is
// taken offline.
func isStopped(r api.ResourceStatus) bool {
	return r.State == cluster.StateOffline || r.State == cluster.StateFailed && !r.MayStillRun
}

// isFullyAvailable reports whether the group is fully available, from its owner or from another active node.
func isFullyAvailable(g api.GroupStatus) bool {
	return g.IsComplete() || g.Why.Everywhere && g.Availability.IsAvailable()
}

// manualFixGrace is how long `apply --wait` waits for problems that may need a manual fix, such as a probe
// that has never passed or a standby that is not ready.
const manualFixGrace = 10 * time.Second

// appliedGoal is reached when all nodes use the configuration, and every group is in its wanted state. A group that had
// already failed gets time to recover, because the new configuration may fix it. A standby gets time to become ready, and
// then causes a warning. If only names a group, the other groups are ignored.
func (e *env) appliedGoal(version uint64, before api.Status, only ...string) goal {
	now := e.Now
	started := now()
	unreadySince := map[[2]string]time.Time{} // by group and node
	return func(st api.Status) (string, bool, error) {
		e.goalWarnings = nil
		if pending := pendingConfigNode(st, version); pending != "" {
			return pending, false, nil
		}
		graceOver := now().Sub(started) >= manualFixGrace
		summary := "all groups are in their requested state"
		for _, g := range st.Groups {
			if slices.Contains(only, g.Name) {
				summary = describeGroup(g)
			} else if len(only) > 0 {
				continue
			}
			old, _ := before.FindGroup(g.Name)
			if pending, err := pendingGroupChange(g, old, graceOver); pending != "" || err != nil {
				return pending, false, err
			}
			for _, r := range g.Resources {
				if r.Optional && r.Node == g.Owner && r.State == cluster.StateFailed {
					summary += fmt.Sprintf("; resource %s of group %s has failed on %s", r.Name, g.Name, r.Node)
				}
			}
			for _, s := range g.Standbys {
				n, _ := st.FindNode(s.Node)
				if !shouldBecomeReady(g, s) || n.State != api.NodeUp {
					continue
				}
				unready := fmt.Sprintf("%s is not ready to take over group %s: %s", s.Node, g.Name, s.Why)
				key := [2]string{g.Name, s.Node}
				unreadySince[key] = cmp.Or(unreadySince[key], now())
				mayReturn := isReadyOn(old, s.Node) && now().Sub(unreadySince[key]) < manualFixGrace
				if !graceOver || mayReturn || isStartingOn(g, s.Node) {
					return describeGroup(g) + "; " + unready, false, nil
				}
				e.goalWarnings = append(e.goalWarnings, unready)
			}
		}
		if st.Quorum.Pending != "" {
			return st.Quorum.Pending, false, nil
		}
		for _, n := range st.Nodes {
			if n.State != api.NodeJoining {
				continue
			}
			absent := n.Name + " has joined, but cannot vote until had is started on it"
			if !graceOver {
				return absent, false, nil
			}
			summary += "; " + absent
		}
		if st.Config > version {
			return fmt.Sprintf("configuration version %d, which was applied after this one, is active and %s", st.Config, summary), true, nil
		}
		return fmt.Sprintf("configuration version %d is active and %s", version, summary), true, nil
	}
}

// pendingConfigNode describes a responding node that does not use the configuration version yet, or returns "".
func pendingConfigNode(st api.Status, version uint64) string {
	for _, n := range st.Nodes {
		switch {
		case !n.Responds(), n.Config >= version:
		case n.Config == 0:
			return n.Name + " has not loaded any configuration. If it runs an older version of had, upgrade it"
		default:
			return fmt.Sprintf("%s still uses configuration version %d instead of version %d", n.Name, n.Config, version)
		}
	}
	return ""
}

// pendingGroupChange describes why a group has not settled on its owner after a configuration change, or returns "".
// It returns an error if the group will not settle.
func pendingGroupChange(g, before api.GroupStatus, graceOver bool) (string, error) {
	if hasFailedSince(g, before) {
		return "", groupFailedError(g)
	}
	if probe := neverPassedProbe(g); probe != "" {
		if graceOver {
			return "", refusef("correct the probe and apply the file again", "%s: %s", describeGroup(g), probe)
		}
		return describeGroup(g), nil
	}
	if !isFullyAvailable(g) && !g.IsOfflineAsRequested() {
		return describeGroup(g), nil
	}
	if !g.IsComplete() && isStartingOn(g, g.Owner) { // Other nodes handle the requests meanwhile.
		return describeGroup(g), nil
	}
	if resource := undecidedHealth(g, graceOver); resource != "" {
		return describeGroup(g) + "; " + resource, nil
	}
	if len(g.OutdatedOn) > 0 {
		return fmt.Sprintf("%s; still running with previous settings on %s", describeGroup(g), strings.Join(g.OutdatedOn, ", ")), nil
	}
	return "", nil
}

// neverPassedProbe returns the detail of a resource on the owner with a probe that has never passed, or "".
func neverPassedProbe(g api.GroupStatus) string {
	for _, r := range g.Resources {
		if r.Node == g.Owner && r.Symptom == cluster.SymptomUnproven {
			return r.Detail
		}
	}
	return ""
}

// undecidedHealth describes a resource on the owner whose health is not established yet, or returns "". After
// the grace period it ignores probes without any result, because they may be unable to run.
func undecidedHealth(g api.GroupStatus, graceOver bool) string {
	for _, r := range g.Resources {
		awaitsFirstResult := !graceOver && r.Health == cluster.HealthUnknown
		if r.Node == g.Owner && (len(r.SuspectProbes) > 0 || awaitsFirstResult) {
			return r.Name + ": " + r.Detail
		}
	}
	return ""
}

// isStartingOn reports whether a resource of the group is starting on node.
func isStartingOn(g api.GroupStatus, node string) bool {
	return slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == node && (r.State == cluster.StateOnlinePending || r.Health == cluster.HealthStarting)
	})
}

// isReadyOn reports whether the group is online on node or could move there.
func isReadyOn(g api.GroupStatus, node string) bool {
	return g.Owner == node && g.State == api.GroupOnline ||
		slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return s.Node == node && s.Ready })
}
