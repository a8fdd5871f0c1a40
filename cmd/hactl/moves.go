package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// This file reports what a switchover, a drain or a deployment has done to the groups and their users.

// codeRolledBack means that a change was begun, has failed and was undone. Only hactl uses this code, because the API
// responds before the result is known.
const codeRolledBack api.Code = "rolled-back"

// codeFailed means that a deployment or a sync has changed files, has failed and was not undone.
const codeFailed api.Code = "failed"

// failedf is like refusef for an error with codeFailed.
func failedf(hint, format string, args ...any) error {
	return &localError{err: fmt.Errorf(format, args...), hint: hint, code: codeFailed}
}

// moveResult describes a group that has left its owner during a command.
type moveResult struct {
	Group string `json:"group"`
	From  string `json:"from,omitempty"` // The owner before the command.
	To    string `json:"to,omitempty"`   // The owner now. After a rollback, it equals From.
	// Downtime is how long users were not served. It is 0 if the cluster has not measured that.
	Downtime time.Duration `json:"downtime_ns,omitempty"`
}

// A moveWatch compares groups with their state before a request.
type moveWatch struct {
	groups         []string
	before, latest api.Status
	seen           map[string][]api.Move // The moves since before, by group. A status has only the latest one.
}

// watchMoves makes the result of the running command list those of the groups that change their owner.
func (e *env) watchMoves(before api.Status, groups ...string) {
	e.moves = moveWatch{groups: groups, before: before, latest: before, seen: map[string][]api.Move{}}
}

// observe records a current status.
func (w *moveWatch) observe(st api.Status) {
	w.latest = st
	for _, g := range st.Groups {
		if g.Move == nil || !slices.Contains(w.groups, g.Name) {
			continue
		}
		if old, _ := w.before.FindGroup(g.Name); g.Move.Epoch > old.Epoch {
			earlier := slices.DeleteFunc(w.seen[g.Name], func(m api.Move) bool { return m.Epoch == g.Move.Epoch })
			w.seen[g.Name] = append(earlier, *g.Move)
		}
	}
}

// results returns the moves up to the latest status.
func (w moveWatch) results() (moves []moveResult) {
	for _, g := range w.latest.Groups {
		old, _ := w.before.FindGroup(g.Name)
		if slices.Contains(w.groups, g.Name) && g.Epoch > old.Epoch {
			moves = append(moves, moveResult{Group: g.Name, From: old.Owner, To: g.Owner, Downtime: w.downtime(g)})
		}
	}
	return moves
}

// downtime returns for how long a group that has moved was not available, or 0 if that time may not have ended.
func (w moveWatch) downtime(g api.GroupStatus) time.Duration {
	_, isOnTrial := g.FindNote(catalog.NoteStartUnverified)
	mayBeDown := !g.Availability.IsAvailable() || isOnTrial && g.Verification.State != cluster.Verified
	if mayBeDown && !g.Why.Everywhere {
		return 0
	}

	var periods []incident.Period
	if g.Uptime != nil {
		for _, outage := range g.Uptime.Outages {
			if outage.From.Before(w.before.At) {
				outage.From = w.before.At
			}
			periods = append(periods, incident.Period{From: outage.From, To: cmp.Or(outage.To, w.latest.At)})
		}
	}

	// That list lacks short moves, and a short stay on an owner that clients cannot reach.
	if moves := w.seen[g.Name]; !g.Why.Everywhere {
		for i, m := range moves {
			period := m.Period()
			if i > 0 && m.Reason.Message.With(m.Reason.Evidence...).Contains(catalog.GroupNotReached) {
				period.From = moves[i-1].Time
			}
			periods = append(periods, period)
		}
	}
	return coveredTime(periods)
}

// coveredTime returns how much time lies within at least one of the periods, which must have ended. It sorts them.
func coveredTime(periods []incident.Period) (sum time.Duration) {
	slices.SortFunc(periods, func(a, b incident.Period) int { return a.From.Compare(b.From) })
	var counted time.Time
	for _, p := range periods {
		if p.From.Before(counted) {
			p.From = counted
		}
		if p.To.After(p.From) {
			sum, counted = sum+p.To.Sub(p.From), p.To
		}
	}
	return sum
}

// A rollbackError reports a change that the cluster has undone.
type rollbackError struct {
	localError
	group string
	// After a drain, these are the node and the groups that it owned.
	drainedNode   string
	drainedGroups []string

	outcome rollbackOutcome // See awaitRollback.
}

// rollbackOutcome is the state of the groups at the end of a command whose change was undone.
type rollbackOutcome struct {
	Served bool `json:"served"` // All groups that the command was to move are available.
	// A drain that is undone moves back only the group that has failed.
	Moved   []string `json:"moved_groups,omitempty"`
	Unmoved []string `json:"unmoved_groups,omitempty"`
}

// rolledBackf is like refusef for a change of a group that was undone.
func rolledBackf(group, hint, format string, args ...any) error {
	return &rollbackError{group: group, localError: localError{err: fmt.Errorf(format, args...), hint: hint, code: codeRolledBack}}
}

func (r *rollbackError) Unwrap() error { return &r.localError }

// undoneDrainError returns the error for the drain of a node that owned some groups, and to which one has returned.
func undoneDrainError(node string, groups []string, returned, hint string, failure catalog.Message) error {
	return &rollbackError{group: returned, drainedNode: node, drainedGroups: groups,
		localError: localError{err: errors.New(failure.String()), hint: hint, code: codeRolledBack}}
}

// stoppedRunError returns the error for the rolling run or the patch that has stopped in st. failure is the cause, or
// contains it.
func stoppedRunError(st api.Status, hint string, failure catalog.Message) error {
	for _, m := range append([]catalog.Message{failure}, failure.Details...) {
		if m.Code != catalog.RollingDrainFailed {
			continue
		}

		// The drain may have begun before this command.
		node := m.Args["from"]
		var groups []string
		for _, g := range st.Groups {
			if g.Owner == node || wasDrainedFrom(g, node) && !g.Move.Time.Before(st.Rolling.Since) {
				groups = append(groups, g.Name)
			}
		}
		return undoneDrainError(node, groups, m.Args["group"], hint, failure)
	}
	return refusef(hint, "%s", failure)
}

// awaitRollback waits until the group of a rollbackError and the other groups of the command serve users again, and adds
// the outcome to the error. A service may first have to start on its previous owner. It does nothing for other errors.
func (e *env) awaitRollback(ctx context.Context, err error, commandStart time.Time) {
	rollback, ok := errors.AsType[*rollbackError](err)
	if !ok {
		return
	}

	// --timeout limits the whole command, but the outcome needs at least one status.
	if e.Timeout > 0 {
		e.Timeout = max(e.Timeout-time.Since(commandStart), time.Second)
	}
	e.ExtraWait = 0

	var owners []string
	progress, _, err := e.waitForGoal(ctx, func(st api.Status) (string, bool, error) {
		if _, err := st.FindGroup(rollback.group); err != nil {
			return err.Error(), false, err
		}

		owners, rollback.outcome = nil, rollbackOutcome{}
		var unserved []string
		isSettled := true
		for _, g := range st.Groups {
			isDrained := slices.Contains(rollback.drainedGroups, g.Name) && !g.Offline
			if isDrained && g.Owner == rollback.drainedNode {
				rollback.outcome.Unmoved = append(rollback.outcome.Unmoved, g.Name)
			} else if isDrained {
				rollback.outcome.Moved = append(rollback.outcome.Moved, g.Name)
			}

			switch {
			case g.Name != rollback.group && !isDrained:
			case g.Phase == cluster.PhaseOwned && isFullyAvailable(g) && g.Availability.IsAvailable():
				owners = append(owners, g.Owner)
			default:
				unserved = append(unserved, describeGroup(g))
				isSettled = isSettled && (g.BackingOff || g.Offline)
			}
		}
		rollback.outcome.Served = len(unserved) == 0
		return "rolling back: " + strings.Join(unserved, "; "), isSettled, nil
	})
	e.endLiveLine()

	slices.Sort(owners)
	outcome := "Users are served by " + strings.Join(slices.Compact(owners), " and ")
	switch moves := e.moves.results(); {
	case !rollback.outcome.Served && err != nil:
		outcome = "Users are NOT known to be served yet (" + progress + ")"
	case !rollback.outcome.Served:
		outcome = "Users are NOT served (" + progress + ")"
	case len(moves) == 1 && moves[0].Downtime > 0:
		outcome += ", after " + timefmt.Duration(moves[0].Downtime) + " of downtime"
	}
	if groups := rollback.outcome; len(groups.Moved) > 0 && len(groups.Unmoved) > 0 {
		outcome = fmt.Sprintf("Moved away from %[1]s: %[2]s. Still on %[1]s: %[3]s. %[4]s", rollback.drainedNode,
			strings.Join(groups.Moved, ", "), strings.Join(groups.Unmoved, ", "), outcome)
	}
	rollback.err = fmt.Errorf("%w. %s", rollback.err, outcome)
}
