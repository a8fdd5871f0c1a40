package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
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
}

// watchMoves makes the result of the running command list those of the groups that change their owner.
func (e *env) watchMoves(before api.Status, groups ...string) {
	e.moves = moveWatch{groups: groups, before: before, latest: before}
}

// results returns the moves up to the latest status.
func (w moveWatch) results() (moves []moveResult) {
	for _, g := range w.latest.Groups {
		old, _ := w.before.FindGroup(g.Name)
		if slices.Contains(w.groups, g.Name) && g.Epoch > old.Epoch {
			moves = append(moves, moveResult{Group: g.Name, From: old.Owner, To: g.Owner, Downtime: w.downtime(g, old)})
		}
	}
	return moves
}

// downtime returns for how long a group that has moved was not available.
func (w moveWatch) downtime(g, before api.GroupStatus) time.Duration {
	if !g.Availability.IsAvailable() && !g.Why.Everywhere {
		return 0 // The outage has not ended.
	}

	// The new owner measures a move, but only if it succeeds.
	var lastMove time.Duration
	if g.Move != nil && g.Move.Epoch == g.Epoch && !g.Why.Everywhere {
		lastMove = g.Move.Total
	}
	isSingleMove := g.Move != nil && g.Move.From == before.Owner
	if isSingleMove && lastMove > 0 || g.Uptime == nil {
		return lastMove
	}

	var sum time.Duration
	for _, outage := range g.Uptime.Outages {
		if outage.From.Before(w.before.At) {
			outage.From = w.before.At
		}
		sum += outage.Length(w.latest.At)
	}
	return max(sum, lastMove)
}

// A rollbackError reports a change that the cluster has undone.
type rollbackError struct {
	localError
	group    string
	isServed bool // The group, and all others that the command was to move, were available at the end of the command.
}

// rolledBackf is like refusef for a change of a group that was undone.
func rolledBackf(group, hint, format string, args ...any) error {
	return &rollbackError{group: group, localError: localError{err: fmt.Errorf(format, args...), hint: hint, code: codeRolledBack}}
}

func (r *rollbackError) Unwrap() error { return &r.localError }

// stoppedRunError returns the error for a rolling run or a patch that has stopped. failure is the cause, or contains it.
func stoppedRunError(hint string, failure catalog.Message) error {
	for _, m := range append([]catalog.Message{failure}, failure.Details...) {
		if m.Code == catalog.RollingDrainFailed {
			return rolledBackf(m.Args["group"], hint, "%s", failure)
		}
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

		owners = nil
		var unserved []string
		isSettled := true
		for _, g := range st.Groups {
			isAffected := g.Name == rollback.group || slices.Contains(e.moves.groups, g.Name) && !g.Offline
			switch {
			case !isAffected:
			case g.Phase == cluster.PhaseOwned && isFullyAvailable(g) && g.Availability.IsAvailable():
				owners = append(owners, g.Owner)
			default:
				unserved = append(unserved, describeGroup(g))
				isSettled = isSettled && (g.BackingOff || g.Offline)
			}
		}
		rollback.isServed = len(unserved) == 0
		return "rolling back: " + strings.Join(unserved, "; "), isSettled, nil
	})
	e.endLiveLine()

	slices.Sort(owners)
	outcome := "Users are served by " + strings.Join(slices.Compact(owners), " and ")
	switch moves := e.moves.results(); {
	case !rollback.isServed && err != nil:
		outcome = "Users are NOT known to be served yet (" + progress + ")"
	case !rollback.isServed:
		outcome = "Users are NOT served (" + progress + ")"
	case len(moves) == 1 && moves[0].Downtime > 0:
		outcome += ", after " + timefmt.Duration(moves[0].Downtime) + " of downtime"
	}
	rollback.err = fmt.Errorf("%w. %s", rollback.err, outcome)
}
