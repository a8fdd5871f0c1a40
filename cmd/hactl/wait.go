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

// dryRun is the flag of verbs that change something: the leader checks the command and changes nothing.
func (e *env) dryRun() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "say what would happen, change nothing", Destination: &e.DryRun}
}

var waitFlag = &cli.BoolFlag{Name: "wait", Aliases: []string{"w"},
	Usage: "follow until it is done (bounded by --timeout, default 2m)"}

// goal checks a status. It reports that the goal is reached, or the present progress, or an error when it will not be
// reached.
type goal func(api.Status) (where string, done bool, err error)

// accepted prints the reply to a write and, with wait, follows until the goal is reached.
func (e *env) accepted(ctx context.Context, r api.Reply, wait bool, g goal) error {
	if e.DryRun {
		wait, r.Message = false, "nothing was changed; without --dry-run: "+r.Message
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
		if needed { // a script does not see where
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
	for _, effect := range r.Effects {
		if e.DryRun {
			e.say(effect)
		}
	}
	return nil
}

// warn prints warnings about an accepted write.
func (e *env) warn(r api.Reply) {
	for _, w := range r.Warnings {
		e.progress("hactl: warning: %s", clean(w))
	}
}

// whenReady repeats a write that was refused only because a standby is not ready yet, until it is ready or time has
// run out.
func (e *env) whenReady(ctx context.Context, w api.Request) (api.Reply, error) {
	again, cancel := repeating(ctx, math.MaxInt64)
	defer cancel()
	said := ""
	for {
		reply, err := e.write(ctx, w)
		var refusal *api.Error
		if err == nil || !errors.As(err, &refusal) || refusal.Code != api.CodeNotReady || e.DryRun {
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

// follow reads the status until the goal is reached, fails or time has run out. It prints progress to stderr once
// this takes longer than a second. It tolerates an agent or a leader that does not respond for a while, because the
// write has been accepted.
func (e *env) follow(ctx context.Context, g goal) (where string, took time.Duration, err error) {
	c, err := e.connect()
	if err != nil {
		return "", 0, err
	}
	outer := ctx
	ctx, cancel := e.bounded(ctx, defaultWait+e.Finish)
	defer cancel()
	start, said := time.Now(), ""
	for {
		st, err := c.Status(ctx)
		switch {
		case err == nil && st.Stale: // it lacks what the other nodes report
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
		if took = time.Since(start); took >= time.Second && plot(where) != said && ctx.Err() == nil && !e.JSON {
			e.progress("%6s  %s", timefmt.Duration(took), clean(where))
			said = plot(where)
		}
		if !e.pause(ctx) {
			if outer.Err() != nil && !errors.Is(outer.Err(), context.DeadlineExceeded) {
				return where, took, refusef("it goes on without hactl: see `hactl status`", "interrupted: %s", where)
			}
			return where, took, api.Errorf(api.CodeTimeout, "it goes on: see `hactl status`; a longer --timeout waits longer",
				"not done after %s: %s", timefmt.Duration(took), where)
		}
	}
}

// plot removes the figures from a text: a text in which only figures change is no news, and would be a new line at
// each check. Figures in names are kept.
func plot(where string) string { return figures.ReplaceAllString(where, "$1") }

var figures = regexp.MustCompile(`(^|[^\w.-])\d[\w.]*`)

// at describes the state of a group.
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

// gaveUp is the error for a group that will not reach the requested state.
func gaveUp(g api.GroupStatus) error {
	why := g.Why.Text
	if len(g.Notes) > 0 {
		why = g.Notes[0]
	}
	return refusef("see `hactl group show "+g.Name+"` for the resource and the reason", "%s: %s", at(g), why)
}

// takenOff reports that somebody has taken the group offline since: it will not come online.
func takenOff(g, before api.GroupStatus) bool {
	return g.Offline && g.Phase == cluster.PhaseUnowned && !g.Since.Equal(before.Since)
}

// moved is reached when the group is online on its target or, without a target, on any other node than before.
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

// finished is reached when, after a move, no connection is open on the former owner any more. Its service may then be
// stopped.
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
		case g.GaveUp && !g.Since.Equal(before.Since), takenOff(g, before): // not before: this command is to fix that
			return "", false, gaveUp(g)
		}
		return at(g), false, nil
	}
}

// offline is reached when no node owns the group, and its services have stopped on the standbys, too.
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
			switch n, _ := st.FindNode(r.Node); {
			case stopped(r), n.State == api.NodeJoining: // that one has started nothing yet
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

// stopped reports that nothing of a resource runs on its node. One that has failed stays so when it is ordered offline.
func stopped(r api.ResourceStatus) bool {
	return r.State == cluster.StateOffline || r.State == cluster.StateFailed && !r.Left
}

// serving reports that clients get all of a group that they are to get, if not from its owner then from another node.
func serving(g api.GroupStatus) bool {
	return g.IsComplete() || g.Why.Everywhere && g.State == api.GroupPartial && g.HasReadyStandby()
}

// forHuman is how long `apply --wait` waits for what a person may have to fix: a probe that has never passed, and a
// standby that was not ready before either and does not start.
const forHuman = 10 * time.Second

// applied is reached when the configuration is in force everywhere, every group has its wanted state, and every node
// that could take a group before can take it again. A group that had failed before gets time to recover, because the
// new configuration may be the correction.
func applied(version uint64, before api.Status, now func() time.Time) goal {
	begun := now()
	return func(st api.Status) (string, bool, error) {
		for _, n := range st.Nodes {
			switch {
			case !n.Responds(), n.Config >= version:
			case n.Config == 0:
				return n.Name + " has read no configuration; if it runs a former version, upgrade it", false, nil
			default:
				return fmt.Sprintf("%s follows configuration %d, not yet %d", n.Name, n.Config, version), false, nil
			}
		}
		late, done := now().Sub(begun) >= forHuman, "every group has settled"
		for _, g := range st.Groups {
			old, _ := before.FindGroup(g.Name)
			switch {
			case g.GaveUp && !g.Since.Equal(old.Since):
				return "", false, gaveUp(g)
			case !serving(g) && !g.IsOfflineAsRequested(), neverPassed(g) != "":
				if probe := neverPassed(g); late && probe != "" {
					return "", false, refusef("correct the probe and apply the file again", "%s: %s", at(g), probe)
				}
				return at(g), false, nil
			case !g.IsComplete() && starts(g, g.Owner): // the others serve meanwhile
				return at(g), false, nil
			case undecided(g, late) != "":
				return at(g) + "; " + undecided(g, late), false, nil
			case len(g.Former) > 0:
				return fmt.Sprintf("%s; former settings on %s", at(g), strings.Join(g.Former, ", ")), false, nil
			}
			for _, r := range g.Resources {
				if r.Side && r.Node == g.Owner && r.State == cluster.StateFailed {
					done += fmt.Sprintf("; %s of %s has failed on %s", r.Name, g.Name, r.Node)
				}
			}
			for _, s := range g.Standbys {
				n, _ := st.FindNode(s.Node)
				if s.Ready || g.Offline || s.Why == cluster.AntiAffine || n.State != api.NodeUp {
					continue
				}
				unready := fmt.Sprintf("%s is not ready to take %s: %s", s.Node, g.Name, s.Why)
				if !late || ready(old, s.Node) || starts(g, s.Node) {
					return at(g) + "; " + unready, false, nil
				}
				done += "; " + unready
			}
		}
		//safeguard:apply-before-votes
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

// neverPassed is what a resource on the owner says of a probe that has never passed; empty: there is none.
func neverPassed(g api.GroupStatus) string {
	for _, r := range g.Resources {
		if r.Node == g.Owner && strings.Contains(r.Detail, health.NeverPassed) {
			return r.Detail
		}
	}
	return ""
}

// undecided is what a resource on the owner says whose probes have no verdict yet, as new ones; empty: there is none.
// When it is late, probes that have said nothing do not count: perhaps they cannot be asked.
func undecided(g api.GroupStatus, late bool) string {
	for _, r := range g.Resources {
		if r.Node == g.Owner && (r.Verdict == cluster.HealthFailing || !late && r.Verdict == string(health.Unknown)) {
			return r.Name + ": " + r.Detail
		}
	}
	return ""
}

// starts reports that a resource of the group is starting on the node.
func starts(g api.GroupStatus, node string) bool {
	return slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == node && (r.State == cluster.StateOnlinePending || r.Verdict == cluster.HealthStarting)
	})
}

// ready reports that the group was online on the node, or would have moved there.
func ready(g api.GroupStatus, node string) bool {
	return g.Owner == node && g.State == api.GroupOnline ||
		slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return s.Node == node && s.Ready })
}
