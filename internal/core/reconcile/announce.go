package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file decides when a group's announce command runs. The command is idempotent and has no counterpart that undoes
// it, so the node that has run it last gets the traffic. No guarantee depends on it: a call of a previous owner that
// arrives late directs clients to a node whose virtual IP is closed, and the owner's next run corrects that.

var (
	// announceRepeats are the delays after a success. The longest one bounds the outage that a late call can cause.
	announceRepeats = backoff.Policy{Initial: 2 * time.Second, Max: time.Minute}
	// announceRetries are the delays after a failure.
	announceRetries = backoff.Policy{Initial: time.Second, Max: 15 * time.Second}
)

// AnnounceTarget is what one run of an announce command directs to this node.
type AnnounceTarget struct {
	Epoch     uint64
	Addresses string // see cluster.AnnouncePolicy
}

// AnnounceRun is one run of an announce command.
type AnnounceRun struct {
	ID     uint64 // unique within one Reconciler, and never 0
	Target AnnounceTarget
}

// AnnounceResult is what the caller has observed about the announce command of one group.
type AnnounceResult struct {
	// Finished is the ID of the latest run that has exited by itself. Failure is zero if that run succeeded.
	Finished uint64
	Failure  catalog.Message
	// Succeeded is the target of the latest successful run on this node, which may be a run of a previous agent.
	Succeeded AnnounceTarget
}

// announceSchedule times the runs of one group's announce command for one target.
type announceSchedule struct {
	target        AnnounceTarget
	configVersion uint64
	memberReturns uint64

	running uint64    // the ID of the run in progress, or 0
	due     time.Time // when the run in progress times out, or else when the next run starts

	successes int // since the delays were last reset
	failures  int // consecutive
	failure   catalog.Message
}

// planAnnouncements adds the announce commands that should be running now to the plan, and their state to its report.
func (r *Reconciler) planAnnouncements(in *Input, plan *Plan, now time.Time) {
	previous := r.announcements
	r.announcements = nil
	for _, g := range in.State.Policy.Groups {
		gs := in.State.Groups[g.Name]
		if !g.Announce.IsSet() || gs.Owner != r.node {
			continue
		}
		target := AnnounceTarget{Epoch: gs.Epoch, Addresses: g.Announce.Addresses}
		s := previous[g.Name]
		if s == nil || s.target != target || s.configVersion != in.State.ConfigVersion {
			s = &announceSchedule{target: target, configVersion: in.State.ConfigVersion, memberReturns: in.MemberReturns}
		}
		if r.announcements == nil {
			r.announcements = map[string]*announceSchedule{}
			plan.Announcements = map[string]AnnounceRun{}
		}
		r.announcements[g.Name] = s

		result := in.Announcements[g.Name]
		s.finishRun(result, g.Announce.Timeout, now)
		s.noteMemberReturns(in.MemberReturns, now)
		switch {
		case !plan.announceable[g.Name]:
			s.abortRun()
		case s.running == 0 && !s.due.After(now):
			r.announceRuns++
			s.running, s.due = r.announceRuns, now.Add(g.Announce.Timeout)
		}
		if s.running != 0 {
			plan.Announcements[g.Name] = AnnounceRun{ID: s.running, Target: target}
		}
		plan.wakeAt(s.due, now)

		report := plan.Report.Groups[g.Name]
		report.Announce = cluster.AnnounceReport{Epoch: gs.Epoch, Succeeded: result.Succeeded == target, Failure: s.failure}
		plan.Report.Groups[g.Name] = report
	}
}

// finishRun schedules the next run if the one in progress has exited or timed out.
func (s *announceSchedule) finishRun(result AnnounceResult, timeout time.Duration, now time.Time) {
	switch {
	case s.running == 0:
		return
	case result.Finished == s.running:
		s.failure = result.Failure
	case !s.due.After(now):
		s.failure = catalog.New(catalog.AnnounceTimedOut, "timeout", timefmt.Setting(timeout))
	default:
		return
	}
	s.running = 0
	if s.failure.IsZero() {
		s.due = now.Add(announceRepeats.Delay(s.successes))
		s.successes++
		s.failures = 0
	} else {
		s.due = now.Add(announceRetries.Delay(s.failures))
		s.failures++
	}
}

// noteMemberReturns starts again with the shortest delay when a member has returned. That member may have been paused
// in the middle of its own announce command.
func (s *announceSchedule) noteMemberReturns(count uint64, now time.Time) {
	if count == s.memberReturns {
		return
	}
	s.memberReturns = count
	s.successes = 0
	if s.running == 0 {
		s.due = now
	}
}

// abortRun gives up the run in progress, if any. That is not a failure, so the next run is due as soon as it is allowed.
func (s *announceSchedule) abortRun() {
	if s.running != 0 {
		s.running, s.due = 0, time.Time{}
	}
}

// mayAnnounce reports whether the group's announce command may run now. Like an ARP announcement, it needs the lease
// and the virtual IPs. In a group without a virtual IP it waits for the services instead, as a virtual IP would.
func (p *groupPlanner) mayAnnounce() bool {
	if !p.mayAct || p.local.Stale {
		return false
	}
	needed := slices.DeleteFunc(slices.Clone(p.group.Resources), func(res cluster.ResourcePolicy) bool {
		return p.group.IsOptional(res) || !p.group.IsWantedOnline(p.state, res.Name)
	})
	hasVIP := slices.ContainsFunc(needed, func(res cluster.ResourcePolicy) bool { return res.Address })
	isAwaited := func(res cluster.ResourcePolicy) bool {
		return res.Address == hasVIP && p.snapshots[res.Name].State != cluster.StateOnline
	}
	return len(needed) > 0 && !slices.ContainsFunc(needed, isAwaited)
}
