package scheduler

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// This file is the part of guarantee L6 that keeps a planned move from taking users away from their data.

// checkData names the undeclared directories that forbid a planned move from one member to another, or returns the zero Message.
func (s *Snapshot) checkData(group, from, to string) catalog.Message {
	return s.checkDataFor(s.State.RunningDeployment(), group, from, to)
}

// checkDataFor is checkData during a deployment, which may be nil.
func (s *Snapshot) checkDataFor(d *cluster.Deployment, group, from, to string) catalog.Message {
	data := s.Report(from, group).Files.Undeclared
	if d != nil && d.Group == group {
		data = findDataAfter(d, data)
	}
	if len(data) == 0 || from != s.State.Groups[group].Owner || s.Policy.RunsEverywhere(group) {
		return catalog.Message{}
	}
	if !s.needsComparison(group, from) || s.returnsToData(group, to) {
		return catalog.Message{}
	}

	var dirs, unpacked, words []string
	for _, dir := range data {
		dirs, words = append(dirs, dir.Path), append(words, dir.Quoted)
		if dir.IsUnpacked {
			unpacked = append(unpacked, dir.Path)
		}
	}
	options := func(name string) string { return name + " " + strings.Join(words, " "+name+" ") }
	return catalog.New(catalog.NodeHasUndeclaredData, "group", group, "from", from, "dirs", dirs, "unpacked", unpacked,
		"shared_args", options("--shared"), "local_args", options("--local"))
}

// withData adds the result of checkData to a finished check. One option overrides both, so a refusal must name both.
func (c FileCheck) withData(data catalog.Message) FileCheck {
	switch {
	case data.IsZero(), c.IsPending:
		return c
	case c.Older.IsZero():
		return FileCheck{Older: data}
	}
	return FileCheck{Older: data.With(c.Older)}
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
	if gs.Trigger.IsFailure() || gs.Trigger == cluster.TriggerNodeLeaving {
		return true
	}

	find := func(node string) (incident.Incident, bool) {
		in, exists := s.State.Incidents.Latest(incident.Key{Code: catalog.DataUndeclared, Subject: incident.Subject{Group: group, Node: node}})
		return in, exists && in.IsActive()
	}
	left, hasLeft := find(to)
	own, hasOwn := find(gs.Owner)
	return hasLeft && (!hasOwn || left.ID < own.ID)
}
