package scheduler

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file is the part of guarantee L6 that keeps a planned move from taking users away from their data.

// addData completes the result of a comparison with the undeclared data, during a deployment that may be nil. It waits for a
// pending comparison, so that a refusal names both.
func (s *Snapshot) addData(files Obstacle, d *cluster.Deployment, group, from, to string) Obstacles {
	if files.isPending() {
		return Obstacles{files}
	}
	return listObstacles(s.checkData(d, group, from, to), s.checkLeftOut(d, group, from), files)
}

// checkData names the undeclared directories that forbid a planned move from one member to another.
func (s *Snapshot) checkData(d *cluster.Deployment, group, from, to string) Obstacle {
	data := s.Report(from, group).Files.Undeclared
	if d != nil && d.Group == group {
		data = findDataAfter(d, data)
	}
	if len(data) == 0 || from != s.State.Groups[group].Owner || s.Policy.RunsEverywhere(group) {
		return Obstacle{}
	}
	if !s.needsComparison(group, from) || s.returnsToData(group, to) {
		return Obstacle{}
	}

	var dirs, unpacked, words, examples []string
	for _, dir := range data {
		dirs, words = append(dirs, dir.Path), append(words, dir.Quoted)
		if dir.Example != "" {
			examples = append(examples, dir.Example)
		}
		if dir.IsUnpacked {
			unpacked = append(unpacked, dir.Path)
		}
	}
	options := func(name string) string { return name + " " + strings.Join(words, " "+name+" ") }
	mirrored := ""
	if g, _ := s.Policy.Group(group); g.NeedsColdStart() && len(s.State.PossibleOwners(g)) <= 2 {
		mirrored = options("--mirrored")
	}
	return newObstacle(UndeclaredData, catalog.NodeHasUndeclaredData, "group", group, "from", from, "dirs", dirs, "unpacked", unpacked,
		"examples", examples, "mirrored_args", mirrored, "shared_args", options("--shared"), "local_args", options("--local"))
}

// findDataAfter returns the data that can prevent the moves of a deployment. None prevents a rollback, and a sync moves a group only
// to undo a change. The files in a replaced application do not count, because the deployment itself asks before it removes them.
func findDataAfter(d *cluster.Deployment, data []cluster.UndeclaredDir) []cluster.UndeclaredDir {
	if d.Reverts || d.Sync != nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(data), func(dir cluster.UndeclaredDir) bool {
		return dir.IsUnpacked && slices.ContainsFunc(d.Files, func(f cluster.DeployedFile) bool {
			name, isWAR := strings.CutSuffix(path.Base(cmp.Or(f.To, f.Name)), ".war")
			return isWAR && strings.Contains(dir.Path+"/", "/"+name+"/")
		})
	})
}

// returnsToData reports whether a move goes back to the member on which the group has left its data. After such a return both
// members can have files. The older ones are then the data, so that the next move does not count as a return again.
func (s *Snapshot) returnsToData(group, to string) bool {
	gs := s.State.Groups[group]
	if gs.LastOwner != to || len(s.Report(to, group).Files.Undeclared) == 0 {
		return false
	}
	left, own := slices.Index(gs.DataOn, to), slices.Index(gs.DataOn, gs.Owner)
	hasOlderData := left >= 0 && (own < 0 || left < own)
	return hasOlderData || gs.Trigger.IsFailure() || gs.Trigger == cluster.TriggerNodeLeaving
}

// recordData keeps GroupState.DataOn up to date. A member that does not report on the group keeps its place.
func (d *decider) recordData(group string, gs cluster.GroupState) {
	nodes := slices.DeleteFunc(slices.Clone(gs.DataOn), func(node string) bool {
		_, isMember := d.snap.State.Nodes[node]
		report, isReported := d.snap.View.Nodes[node].Report.Groups[group]
		return !isMember || isReported && len(report.Files.Undeclared) == 0
	})

	// If the order is unknown, the owner's files count as the data, which permits no move.
	for _, node := range []string{gs.Owner, gs.LastOwner} {
		_, isMember := d.snap.State.Nodes[node]
		if isMember && len(d.snap.Report(node, group).Files.Undeclared) > 0 && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	if slices.Equal(nodes, []string{gs.Owner}) {
		nodes = nil
	}

	if !slices.Equal(nodes, gs.DataOn) && d.snap.allNodesRead(cluster.Format24) {
		d.propose(cluster.Proposal{Command: cluster.RecordData{Group: group, Nodes: nodes}})
	}
}

// allNodesRead reports whether a command of a format may be proposed.
func (s *Snapshot) allNodesRead(format cluster.Format) bool {
	return s.State.FindOlderNode(format, func(node string) cluster.Report { return s.View.Nodes[node].Report }) == ""
}
