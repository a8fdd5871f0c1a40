package scheduler

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// automaticDrainTimeout is how long connections may drain in a switchover that a configuration change causes.
const automaticDrainTimeout = 30 * time.Second

// switchOverForNewConfig moves a group whose owner needs a restart to apply new settings, as soon as another
// node is ready with those settings.
func (d *decider) switchOverForNewConfig(g cluster.GroupPolicy, gs cluster.GroupState) {
	to, rejected := d.placer.pickOwner(g, gs.Owner, "it runs by former settings")
	why := ""
	switch {
	case d.snap.isPinned(gs):
		why = "it is pinned to " + gs.Owner
	case to == "":
		why = "no other node can take it: " + formatRejected(rejected)
	case d.snap.View.Nodes[to].Report.ConfigVersion != d.snap.State.ConfigVersion:
		why = fmt.Sprintf("%s does not follow configuration %d yet", to, d.snap.State.ConfigVersion)
	default: // Wait even if the owner's service is down, because the new settings may not work anywhere.
		why = d.snap.notReadyReason(g, gs, to)
	}
	if why != "" {
		d.note(g, "runs by its former settings on %s until another node is ready with the new ones: "+
			"%s; if those are wrong, correct the file and apply it; hactl group offline %s, then online, does not wait, "+
			"and clients have an outage", gs.Owner, why, g.Name)
		return
	}
	c := cluster.Proposal{
		Command: cluster.Release{Group: g.Name, Epoch: gs.Epoch, To: to},
		Reason: cluster.Reason{Rule: cluster.RuleRenew, Rejected: rejected,
			Text: fmt.Sprintf("%s is ready with the settings of configuration %d; %s takes them up after it", to,
				d.snap.State.ConfigVersion, gs.Owner)},
	}
	PlanDrain(d.snap.Policy, d.snap.State, d.snap.View, &c, automaticDrainTimeout)
	d.proposePlacement(g, c)
}

// PlanRestarts describes the restarts that a configuration change causes and their impact on clients. s is
// the state after the change, and switchoverTime is the expected downtime of a switchover. outage reports
// whether the impact is worse than a switchover.
func PlanRestarts(s cluster.State, v View, now time.Time, restarts []cluster.Restart,
	switchoverTime time.Duration) (lines []string, outage bool) {
	pl := newPlacer(newSnapshot(s.Policy, s, v, now))
	for _, g := range s.Policy.Groups {
		var rolling, inPlace, addresses, removed, removedEverywhere []string
		for _, r := range restarts {
			switch {
			case r.Group != g.Name:
			case r.Removed && r.RunOn == cluster.RunOnEveryNode:
				removedEverywhere = append(removedEverywhere, r.Resource)
			case r.Removed:
				removed = append(removed, r.Resource)
			case r.Address:
				addresses = append(addresses, r.Resource)
			case r.RunOn == cluster.RunOnEveryNode && s.DefersRestart(g.Name, s.Groups[g.Name].Owner):
				rolling = append(rolling, r.Resource)
			default:
				inPlace = append(inPlace, r.Resource)
			}
		}
		owner := s.Groups[g.Name].Owner
		if owner == "" {
			continue // The group has no clients to affect.
		}
		describe := func(names []string, format string, args ...any) {
			if len(names) > 0 {
				lines = append(lines, fmt.Sprintf("group %s: %s ", g.Name, strings.Join(names, ", "))+fmt.Sprintf(format, args...))
			}
		}
		if !g.IsPossibleOwner(owner) && !g.HasHotStandby() {
			describe([]string{"it"}, "stops on %s, which may not own it any more, and starts on another node%s", owner,
				describeLastStart(s, g.Name))
		}
		describe(removedEverywhere, "stops on every node: it is no longer in the file")
		describe(removed, "stops on %s: it is no longer in the file", owner)
		describe(inPlace, "restarts on %s: an outage for as long as that takes to stop and to start%s", owner,
			describeLastStart(s, g.Name))
		moving := s.Groups[g.Name].Phase == cluster.PhaseReleasing && !s.Groups[g.Name].Offline
		// A changed VIP always cuts off its clients. A restart matters if the group is available or about to
		// be.
		available := moving || pl.snap.IsServing(g, s.Groups[g.Name])
		if len(addresses) > 0 || (len(inPlace) > 0 && available) {
			outage = true
		}
		describe(addresses, "changes on %s at once: open connections to the former address end", owner)
		if gs := s.Groups[g.Name]; pl.snap.isPinned(gs) {
			describe(rolling, "restarts on the standby first; %s, to which the group is pinned, goes on by its former settings "+
				"until %s", owner, timefmt.Timestamp(gs.PinnedUntil))
		} else if to, rejected := pl.pickOwner(g, owner, "it owns the group"); to != "" {
			describe(rolling, "restarts on the standby first; when %s is ready the group moves there (an outage of about %s), then "+
				"it restarts on %s", to, switchoverTime, owner)
		} else {
			describe(rolling, "goes on by its former settings on %s until another node is ready: no outage; now none is: %s",
				owner,
				formatRejected(rejected))
		}
	}
	return lines, outage
}
