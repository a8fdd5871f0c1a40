package apply

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// checkMovedResources refuses a configuration that moves a single-instance resource to a group on another
// node. The new owner would start the resource while the old owner is still stopping it, or has not even
// received the configuration (S1, S2).
//
// It returns the pairs of groups between which resources move. The state machine must verify that each pair
// is still on one node when it applies the configuration.
func checkMovedResources(st cluster.State, old, next config.Cluster) (colocated [][2]string, err error) {
	renames := config.DetectRenames(old, next)
	owner := ownersByGroup(st, renames)
	before := old.Rename(renames)
	// Both maps are keyed by controlledObject.
	groups := map[string][]string{} // the groups of next that control the object
	added := map[string][]string{}  // those that do so with a new resource
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			groups[controlledObject(r)] = append(groups[controlledObject(r)], g.Name)
			if _, existed := before.Resource(g.Name, r.Name); !existed {
				added[controlledObject(r)] = append(added[controlledObject(r)], g.Name)
			}
		}
	}
	var problems []string
	hint := "first apply a configuration without the resource. When the resource has stopped, apply this file"
	for i, g := range before.Groups {
		for _, r := range g.Resources {
			newGroups := groups[controlledObject(r)]
			renamed := old.Groups[i].Name != g.Name
			owned := owner[g.Name] != ""
			hasSuccessor := slices.Contains(added[controlledObject(r)], g.Name)
			err := checkCombinedChanges(g.Name, r, next, renamed, owned, hasSuccessor)
			if err != nil {
				return nil, err
			}
			if slices.Contains(newGroups, g.Name) || !r.IsSingleInstance() {
				continue
			}
			from := owner[g.Name]
			if to := findReceivingGroup(g.Name, r, before, next); to != "" && from != "" {
				return nil, api.Errorf(api.CodeRefused, "apply the change to group "+g.Name+" first. When it is complete, apply the "+
					"change to group "+to,
					"group %s appears to take over resource %s from group %s with different settings, so the new "+
						"instance could start before the old one has stopped", to,
					r.Name, g.Name)
			}
			if len(newGroups) == 0 {
				continue
			}
			to := newGroups[0]
			//safeguard:moved-while-held
			if from == "" || owner[to] == from {
				colocated = append(colocated, [2]string{g.Name, to})
				continue
			}
			text := fmt.Sprintf("%s moves from group %s on %s to group %s", r.Name, g.Name, from, to)
			if owner[to] != "" {
				text += " on " + owner[to]
				hint = fmt.Sprintf("first run `hactl switchover %s --to %s`", to, from)
			}
			problems = append(problems, text)
		}
	}
	if problems == nil {
		return colocated, nil
	}
	return nil, refuseIfAny(problems, hint, "a resource would briefly run on two nodes at the same time")
}

// checkCombinedChanges refuses two changes to the resource r that are safe only if they are applied one at a time.
// renamed and owned describe its group. hasSuccessor means that the group gets a resource with a new name that controls
// the same object.
func checkCombinedChanges(group string, r config.Resource, next config.Cluster, renamed, owned, hasSuccessor bool) error {
	updated, kept := next.Resource(group, r.Name)
	restarts := kept && config.NeedsRestart(r, updated)
	if restarts && renamed && r.RunOn == cluster.RunOnEveryNode {
		return api.Errorf(api.CodeRefused, "apply the new settings first, and rename the group in a second step",
			"cannot change the settings of resource %s and rename its group in one step: the resource would stop on "+
				"all nodes at the same time",
			r.Name)
	}
	lowersKillTimeout := r.Exclusive && updated.KillTimeout < r.KillTimeout
	//safeguard:budget-lowered-in-a-restart
	if restarts && owned && lowersKillTimeout {
		return api.Errorf(api.CodeRefused, "apply the other settings first, and reduce kill_timeout in a second step",
			"cannot restart resource %s and reduce its kill_timeout in one step: a failover would not wait long enough "+
				"for the old process to be killed", r.Name)
	}
	if !kept && hasSuccessor {
		return api.Errorf(api.CodeRefused, "apply the new settings first, and rename the resource in a second step",
			"cannot rename resource %s and change its settings in one step: the resource would stop on all nodes at the same time", r.Name)
	}
	return nil
}

// findReceivingGroup returns another group that gets the service r with changed settings, or "". A new
// resource with the same name or the same OCF agent counts as the same service. The result is also "" if r's
// group is removed, because the group must be offline for that.
func findReceivingGroup(group string, r config.Resource, old, next config.Cluster) string {
	if r.Address || !slices.ContainsFunc(next.Groups, func(g config.Group) bool { return g.Name == group }) {
		return ""
	}
	controls, agent := controlledObject(r), r.Spec.Agent.Name
	for _, g := range next.Groups {
		for _, n := range g.Resources {
			if g.Name == group || n.Address {
				continue
			}
			same := controlledObject(n) == controls
			sameAgent := agent != "" && n.Spec.Agent.Name == agent
			if !same && (n.Name == r.Name || sameAgent) {
				_, existed := old.Resource(g.Name, n.Name)
				same = !existed
			}
			if same && config.NeedsRestart(r, n) {
				return g.Name
			}
		}
	}
	return ""
}

// ownersByGroup maps each group, under both its old and its new name, to its owner.
func ownersByGroup(st cluster.State, renames []cluster.Rename) map[string]string {
	owner := map[string]string{}
	for name, gs := range st.Groups {
		owner[name] = gs.Owner
	}
	for _, r := range renames {
		if r.Resource == "" {
			owner[r.To] = owner[r.Group]
		}
	}
	return owner
}

// findStoppingNode returns a member that may still be running resources of an earlier configuration, or "".
// This matters only if next adds a single-instance resource, which may be the very one that was removed from
// another group a moment ago (S1, S2). killWindow comes from removedServiceKillWindow.
func findStoppingNode(snap scheduler.Snapshot, killWindow time.Duration, old, next config.Cluster) string {
	if !addsSingleInstanceResource(old, next) {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(snap.State.Nodes)) {
		if snap.State.Nodes[node].Role != cluster.RoleMember {
			continue
		}
		view := snap.View.Nodes[node]
		mayHoldLease := !view.LastSeen.IsZero() && !snap.IsLeaseExpired(node)
		//safeguard:added-while-killing
		mayStillKill := snap.SinceLastHeartbeat(node) < killWindow
		if !mayHoldLease && !mayStillKill {
			continue
		}
		// An agent that has just started reports neither version. An agent that reports only its own version cannot
		// parse the current configuration. It would never catch up, and next may be the repair.
		cannotParse := view.Report.ConfigVersion == 0 && view.Report.Version != ""
		catchingUp := !cannotParse && view.Report.ConfigVersion != snap.State.ConfigVersion
		//safeguard:added-while-stopping
		if view.Report.Retiring || catchingUp {
			return node
		}
	}
	return ""
}

// addsSingleInstanceResource reports whether next has a single-instance resource whose object old does not control.
func addsSingleInstanceResource(old, next config.Cluster) bool {
	existing := controlledObjects(old)
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if r.IsSingleInstance() && !existing[controlledObject(r)] {
				return true
			}
		}
	}
	return false
}

// removedServiceKillWindow returns how long after its last heartbeat a node may still run an exclusive
// service that has been removed from the configuration, or 0 if none was removed. A takeover waits only for
// the services of the current configuration.
func removedServiceKillWindow(st cluster.State, current config.Cluster) (longest time.Duration) {
	kept := controlledObjects(current)
	for _, previous := range st.PreviousConfigs {
		st.ConfigText = previous.Text
		c, _ := config.ParseApplied(st) // empty if this version cannot parse it
		for _, g := range c.Groups {
			for _, r := range g.Resources {
				if r.Exclusive && !kept[controlledObject(r)] {
					longest = max(longest, c.Timing.Longest+r.KillTimeout)
				}
			}
		}
	}
	return longest
}

// controlledObjects returns the set of controlledObject values of all resources in c.
func controlledObjects(c config.Cluster) map[string]bool {
	all := map[string]bool{}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			all[controlledObject(r)] = true
		}
	}
	return all
}

// awaitRemovedResources waits until no member can still be running resources of an earlier configuration, and
// refuses next if that takes longer than preflightTimeout. It then applies checkStandbyInstancesStopped.
func (l *Leader) awaitRemovedResources(ctx context.Context, st cluster.State, old, next config.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	killWindow := removedServiceKillWindow(st, old)
	for {
		view, _ := l.Controller.View()
		snap := scheduler.Snapshot{Policy: st.Policy, State: st, View: view, Now: l.Clock()}
		node := findStoppingNode(snap, killWindow, old, next)
		if node == "" {
			return checkStandbyInstancesStopped(snap, old, next)
		}
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return api.Errorf(api.CodeRefused, "apply the file again in a few seconds. If the error persists, check "+
				"the log of had on that node",
				"node %s has not finished applying configuration version %d, so a resource that this version removed "+
					"could run on two nodes at the same time", node,
				st.ConfigVersion)
		}
	}
}

// checkStandbyInstancesStopped refuses to turn a service that runs on every node into an exclusive one while
// it may still be running on a standby. A standby that receives the configuration would kill the service,
// like any exclusive service without a lease. An unreachable standby would keep running it (S2).
func checkStandbyInstancesStopped(snap scheduler.Snapshot, old, next config.Cluster) error {
	singleInstance := map[string]bool{}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			singleInstance[controlledObject(r)] = singleInstance[controlledObject(r)] || r.IsSingleInstance()
		}
	}
	for _, g := range old.Groups {
		gs := snap.State.Groups[g.Name]
		policy, _ := snap.Policy.Group(g.Name)
		for _, r := range g.Resources {
			if r.RunOn != cluster.RunOnEveryNode || !singleInstance[controlledObject(r)] {
				continue
			}
			for _, node := range snap.State.PossibleOwners(policy) {
				rr := snap.View.Nodes[node].Report.Groups[g.Name].Resources[r.Name]
				stopped := rr.IsVerifiedStopped()
				// The last report of an unreachable node holds only if that node has no reason to start the service.
				reportHolds := snap.IsReachable(node) || gs.Offline || gs.IsTakenOffline(r.Name, node)
				switch {
				case node == gs.Owner, stopped && reportHolds:
					continue
				case snap.IsReachable(node):
					return api.Errorf(api.CodeRefused,
						fmt.Sprintf("run `hactl resource offline %s/%s --node %s --wait`, repeat this command, and "+
							"then run `hactl resource online %[1]s/%[2]s`", g.Name, r.Name, node),
						"resource %s would change to run only on the owner, so its running instance on %s would be killed", r.Name, node)
				default:
					return api.Errorf(api.CodeRefused,
						"try again when the node is back. If the node is permanently lost, make sure that it stays "+
							"powered off, and remove it from the cluster",
						"resource %s would change to run only on the owner, but it may still be running on %s, which "+
							"is unreachable", r.Name, node)
				}
			}
		}
	}
	return nil
}

// controlledObject identifies the device, address, unit or program that a resource controls, regardless of
// the resource's name and other settings.
func controlledObject(r config.Resource) string {
	device, uses := r.Device()
	switch s := r.Spec; {
	case uses && device != "":
		return device
	case r.Address:
		return s.Address.Addr().String()
	case s.Unit != "":
		return s.Unit
	case s.Agent.Name != "":
		return fmt.Sprint(s.Agent.Name, s.Agent.Params)
	default:
		return strings.Join(slices.Concat(s.Command, s.Start), "\x00")
	}
}
