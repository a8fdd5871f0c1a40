package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// dryRunFlag returns the --dry-run flag, which sets e.DryRun.
func (e *env) dryRun() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "say what would happen, change nothing", Destination: &e.DryRun}
}

var waitFlag = &cli.BoolFlag{Name: "wait", Aliases: []string{"w"},
	Usage: "follow until it is done (bounded by --timeout, default 2m)"}

// A goal is the condition that --wait waits for. It describes the progress and reports whether the condition
// holds. It returns an error if the condition can no longer be reached.
type goal func(api.Status) (where string, done bool, err error)

// handleReply prints a reply. If wait is set, it first waits for the goal.
func (e *env) accepted(ctx context.Context, r api.Reply, wait bool, g goal) error {
	if e.DryRun {
		wait = false
		r.Message = "nothing was changed; without --dry-run: " + r.Message
	}
	if !e.JSON {
		e.warn(r)
	}
	if wait {
		if !e.JSON {
			e.progress("%s", clean(r.Message))
		}
		e.Finish += r.Finish
		where, took, err := e.follow(ctx, g)
		if err != nil {
			return err
		}
		reached, needed := strings.CutSuffix(where, voteNeeded)
		if needed { // JSON output does not include the progress text.
			r.Warnings = append(r.Warnings, where)
		}
		if !e.JSON {
			e.say(reached + " after " + timefmt.Duration(took) + strings.TrimPrefix(where, reached))
			return nil
		}
	}
	if e.JSON {
		return e.printJSON(r)
	}
	e.say(r.Message)
	if e.DryRun {
		for _, effect := range r.Effects {
			e.say(effect)
		}
	}
	return nil
}

func (e *env) warn(r api.Reply) {
	for _, w := range r.Warnings {
		e.progress("hactl: warning: %s", clean(w))
	}
}

// sendWhenReady sends a request, and retries it for as long as a standby is not ready and ctx allows.
func (e *env) whenReady(ctx context.Context, w api.Request) (api.Reply, error) {
	again, cancel := repeating(ctx, math.MaxInt64)
	defer cancel()
	said := ""
	for {
		reply, err := e.write(ctx, w)
		var refusal *api.Error
		notReady := errors.As(err, &refusal) && refusal.Code == api.CodeNotReady
		if !notReady || e.DryRun {
			return reply, err
		}
		if story := plot(refusal.Message); story != said && !e.JSON {
			e.progress("waiting: %s", clean(refusal.Message))
			said = story
		}
		if !clock.Sleep(again, max(e.Poll, 10*time.Millisecond)) {
			return reply, err
		}
	}
}

// waitForGoal polls the status until the goal is reached, fails or times out. After one second it starts
// printing progress to stderr. It tolerates an unreachable agent or leader, because the request was already
// accepted.
func (e *env) follow(ctx context.Context, g goal) (where string, took time.Duration, err error) {
	c, err := e.connect()
	if err != nil {
		return "", 0, err
	}
	outer := ctx
	ctx, cancel := e.bounded(ctx, defaultWait+e.Finish)
	defer cancel()
	start := time.Now()
	said := ""
	for {
		st, err := c.Status(ctx)
		switch {
		case err == nil && st.Stale: // A stale status lacks the reports of the other nodes.
			where = st.Node + " has no answer from a leader"
		case err == nil:
			var done bool
			var failed error
			where, done, failed = g(st)
			if done || failed != nil {
				return where, time.Since(start), failed
			}
		case ctx.Err() == nil:
			where = err.Error()
		}
		took = time.Since(start)
		showProgress := !e.JSON && took >= time.Second && ctx.Err() == nil
		if showProgress && plot(where) != said {
			e.progress("%6s  %s", timefmt.Duration(took), clean(where))
			said = plot(where)
		}
		if !e.pause(ctx) {
			if errors.Is(outer.Err(), context.Canceled) {
				return where, took, refusef("it goes on without hactl: see `hactl status`", "interrupted: %s", where)
			}
			return where, took, api.Errorf(api.CodeTimeout, "it goes on: see `hactl status`; a longer --timeout waits longer",
				"not done after %s: %s", timefmt.Duration(took), where)
		}
	}
}

// stripNumbers removes numbers that are not part of a name, so that a changing counter does not count as new
// progress.
func plot(where string) string { return figures.ReplaceAllString(where, "$1") }

var figures = regexp.MustCompile(`(^|[^\w.-])\d[\w.]*`)

// describeGroup describes the state of a group in one line.
func at(g api.GroupStatus) string {
	s := g.Name + " is " + g.State
	if g.Owner != "" {
		s += " on " + g.Owner
	}
	if g.Phase == cluster.PhaseReleasing {
		s += ", which is releasing it"
	}
	if len(g.Notes) > 0 {
		s += " (" + g.Notes[0] + ")"
	}
	return s
}

// groupFailedError returns the error for a group that will not reach the requested state.
func gaveUp(g api.GroupStatus) error {
	why := g.Why.Text
	if len(g.Notes) > 0 {
		why = g.Notes[0]
	}
	return refusef("see `hactl group show "+g.Name+"` for the resource and the reason", "%s: %s", at(g), why)
}

// wasTakenOffline reports whether an administrator has taken the group offline since before.
func takenOff(g, before api.GroupStatus) bool {
	return g.Offline && g.Phase == cluster.PhaseUnowned && !g.Since.Equal(before.Since)
}

// movedGoal is reached when the group is online on target or, if target is empty, on any node other than its
// previous owner.
func moved(name, target string, before api.GroupStatus) goal {
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(name)
		if err != nil {
			return "", false, err
		}
		settled := g.Phase == cluster.PhaseOwned && (g.Epoch > before.Epoch || g.Owner == target)
		there := g.Owner == target || target == "" && g.Owner != before.Owner
		switch {
		case settled && there && g.IsComplete():
			return fmt.Sprintf("%s is online on %s", g.Name, g.Owner), true, nil
		case settled && g.GaveUp, takenOff(g, before):
			return "", false, gaveUp(g)
		case settled && !there && g.IsComplete():
			return "", false, refusef("see `hactl group show "+g.Name+"`", "%s is online on %s instead: %s",
				g.Name, g.Owner, g.Why.Text)
		}
		return at(g), false, nil
	}
}

// connectionsDrainedGoal is reached when moved is reached and the previous owner has no open connections, so
// that its service can be stopped.
func finished(name string, moved goal) goal {
	waited := false
	return func(st api.Status) (string, bool, error) {
		where, done, err := moved(st)
		if !done {
			return where, done, err
		}
		g, _ := st.FindGroup(name)
		for _, n := range g.Notes {
			if strings.HasPrefix(n, api.DrainingNote) {
				waited = true
				return where + "; " + n, false, nil
			}
		}
		if waited {
			where += ", and no connection is left on its former owner,"
		}
		return where, true, nil
	}
}

// online is reached when the group is online anywhere.
func online(name string, before api.GroupStatus) goal {
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(name)
		switch {
		case err != nil:
			return "", false, err
		case g.IsComplete():
			return at(g), true, nil
		case g.GaveUp && !g.Since.Equal(before.Since), takenOff(g, before): // Ignore an earlier failure.
			return "", false, gaveUp(g)
		}
		return at(g), false, nil
	}
}

// offlineGoal is reached when the group has no owner and its services have also stopped on the standbys.
func offline(name string) goal {
	return func(st api.Status) (string, bool, error) {
		g, err := st.FindGroup(name)
		if err != nil {
			return "", false, err
		}
		if g.Phase != cluster.PhaseUnowned || g.State != api.GroupOffline {
			return at(g), false, nil
		}
		var unknown error
		for _, r := range g.Resources {
			n, _ := st.FindNode(r.Node)
			switch {
			case stopped(r), n.State == api.NodeJoining: // A joining node has not started anything.
			case n.State == api.NodeDown:
				unknown = refusef("if that machine runs, stop it there by hand; the group stays offline",
					"%s, but it is not known whether %s has stopped on %s, which is down", at(g), r.Name, r.Node)
			default:
				return fmt.Sprintf("%s of group %s is %s on %s", r.Name, g.Name, r.State, r.Node), false, nil
			}
		}
		return at(g), unknown == nil, unknown
	}
}

// isStopped reports whether nothing of the resource is running. A failed resource keeps its state when it is
// taken offline.
func stopped(r api.ResourceStatus) bool {
	return r.State == cluster.StateOffline || r.State == cluster.StateFailed && !r.Left
}

// isServing reports whether the group is fully available, from its owner or from another active node.
func serving(g api.GroupStatus) bool {
	return g.IsComplete() || g.Why.Everywhere && g.State == api.GroupPartial && g.HasReadyStandby()
}

// manualFixGrace is how long `apply --wait` waits for problems that may need a manual fix, such as a probe
// that has never passed or a standby that was already not ready.
const forHuman = 10 * time.Second

// appliedGoal is reached when all nodes use the configuration, every group is in its wanted state, and every
// standby that was ready is ready again. A group that had already failed gets time to recover, because the
// new configuration may fix it.
func applied(version uint64, before api.Status, now func() time.Time) goal {
	begun := now()
	return func(st api.Status) (string, bool, error) {
		if pending := pendingConfigNode(st, version); pending != "" {
			return pending, false, nil
		}
		late := now().Sub(begun) >= forHuman
		done := "every group has settled"
		for _, g := range st.Groups {
			old, _ := before.FindGroup(g.Name)
			if pending, err := pendingGroupChange(g, old, late); pending != "" || err != nil {
				return pending, false, err
			}
			for _, r := range g.Resources {
				if r.Side && r.Node == g.Owner && r.State == cluster.StateFailed {
					done += fmt.Sprintf("; %s of %s has failed on %s", r.Name, g.Name, r.Node)
				}
			}
			for _, s := range g.Standbys {
				n, _ := st.FindNode(s.Node)
				if !shouldBecomeReady(g, s) || n.State != api.NodeUp {
					continue
				}
				unready := fmt.Sprintf("%s is not ready to take %s: %s", s.Node, g.Name, s.Why)
				if !late || ready(old, s.Node) || starts(g, s.Node) {
					return at(g) + "; " + unready, false, nil
				}
				done += "; " + unready
			}
		}
		if st.Quorum.Pending != "" {
			return st.Quorum.Pending, false, nil
		}
		for _, n := range st.Nodes {
			if n.State != api.NodeJoining {
				continue
			}
			absent := n.Name + " has joined, but does not vote before had runs there"
			if !late {
				return absent, false, nil
			}
			done += "; " + absent
		}
		if st.Config > version {
			return fmt.Sprintf("configuration %d, applied after this one, is in force and %s", st.Config, done), true, nil
		}
		return fmt.Sprintf("configuration %d is in force and %s", version, done), true, nil
	}
}

// pendingConfigNode describes a responding node that does not use the configuration version yet, or returns "".
func pendingConfigNode(st api.Status, version uint64) string {
	for _, n := range st.Nodes {
		switch {
		case !n.Responds(), n.Config >= version:
		case n.Config == 0:
			return n.Name + " has read no configuration; if it runs a former version, upgrade it"
		default:
			return fmt.Sprintf("%s follows configuration %d, not yet %d", n.Name, n.Config, version)
		}
	}
	return ""
}

// pendingGroupChange describes why a group has not settled on its owner after a configuration change, or returns "".
// It returns an error if the group will not settle.
func pendingGroupChange(g, before api.GroupStatus, late bool) (string, error) {
	if g.GaveUp && !g.Since.Equal(before.Since) {
		return "", gaveUp(g)
	}
	if probe := neverPassed(g); probe != "" {
		if late {
			return "", refusef("correct the probe and apply the file again", "%s: %s", at(g), probe)
		}
		return at(g), nil
	}
	if !serving(g) && !g.IsOfflineAsRequested() {
		return at(g), nil
	}
	if !g.IsComplete() && starts(g, g.Owner) { // Other nodes handle the requests meanwhile.
		return at(g), nil
	}
	if resource := undecided(g, late); resource != "" {
		return at(g) + "; " + resource, nil
	}
	if len(g.Former) > 0 {
		return fmt.Sprintf("%s; former settings on %s", at(g), strings.Join(g.Former, ", ")), nil
	}
	return "", nil
}

// neverPassedProbe returns the detail of a resource on the owner with a probe that has never passed, or "".
func neverPassed(g api.GroupStatus) string {
	for _, r := range g.Resources {
		if r.Node == g.Owner && strings.Contains(r.Detail, health.NeverPassed) {
			return r.Detail
		}
	}
	return ""
}

// undecidedHealth describes a resource on the owner whose health is not established yet, or returns "". After
// the grace period it ignores probes without any result, because they may be unable to run.
func undecided(g api.GroupStatus, late bool) string {
	for _, r := range g.Resources {
		awaitsFirstResult := !late && r.Verdict == string(health.Unknown)
		if r.Node == g.Owner && (r.Verdict == cluster.HealthFailing || awaitsFirstResult) {
			return r.Name + ": " + r.Detail
		}
	}
	return ""
}

// isStartingOn reports whether a resource of the group is starting on node.
func starts(g api.GroupStatus, node string) bool {
	return slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == node && (r.State == cluster.StateOnlinePending || r.Verdict == cluster.HealthStarting)
	})
}

// isReadyOn reports whether the group is online on node or could move there.
func ready(g api.GroupStatus, node string) bool {
	return g.Owner == node && g.State == api.GroupOnline ||
		slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return s.Node == node && s.Ready })
}
