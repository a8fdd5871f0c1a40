package reporting

import (
	"cmp"
	"maps"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// The members know which file has changed, and whether the group has worked with it. This file adds that to the incidents.

func isAboutFiles(code catalog.Code) bool {
	return code == catalog.FilesDiffer || code == catalog.OwnerOutdated
}

// withCopyAdvice corrects a condition about differing files, whose own remedy copies the newer files in any case.
func (ins *inspector) withCopyAdvice(c incident.Condition) incident.Condition {
	group, node := c.Subject.Group, c.Subject.Node
	var all []cluster.CopyAdvice
	switch c.Code {
	case catalog.OwnerOutdated:
		all = append(all, ins.snap.AdviseOnCopy(group, c.Subject.Name, node))
	case catalog.FilesDiffer:
		owner := c.Args["owner"]
		if advice := ins.snap.AdviseOnCopy(group, owner, node); c.Args["behind"] != "" || !advice.Change.IsZero() {
			all = append(all, advice)
		}
		if cmp.Or(c.Args["ahead"], c.Args["only_on"]) != "" {
			all = append(all, ins.snap.AdviseOnCopy(group, node, owner))
		}
	}

	for _, advice := range all {
		if args := advice.Args(); args != nil {
			maps.Copy(args, c.Args)
			c.Args = args
		}
		switch advice.Direction {
		case cluster.DirectionUndo:
			c.Cause = catalog.New(catalog.CauseChangeSuspected, "group", group, "node", advice.From)
			return c
		case cluster.DirectionWait, cluster.DirectionDoNotCopy:
			c.Cause = advice.Describe()
			if advice.Change.IsZero() { // A difference such as an imported certificate has no FileChange.
				maps.Copy(c.Cause.Args, catalog.NewArgs("files", c.Args["files"], "more", c.Args["more"]))
			}
		}
	}
	return c
}

// nameChangedFiles adds the files that may have caused a failure to the findings about it, together with the way back. It
// must run after all findings are listed.
func (ins *inspector) nameChangedFiles() {
	for i := range ins.findings {
		f := &ins.findings[i]
		if !canBeCausedByChange(f.Code) {
			continue
		}

		// The record of an outage keeps its change, although the change may be undone before the outage ends.
		in := ins.open[f.Key()]
		change := ins.findSuspectedChange(f.Condition)
		if change == nil && in != nil && !f.End.IsZero() {
			change = in.Args.ChangeOnly()
		}
		f.Args = f.Args.WithChange(change)

		// The comparison ends a moment after the failure, and the alert should not wait for the next update of the incident.
		if in != nil && !in.Args.ChangeOnly().Equal(change) {
			f.MayFluctuate = false
		}
	}
}

// canBeCausedByChange reports whether an edited file can cause this kind of incident.
func canBeCausedByChange(code catalog.Code) bool {
	switch code {
	case catalog.GroupDown, catalog.GroupDownInMaintenance, catalog.GroupImpaired, catalog.GroupFailedOver, catalog.StandbyFailed,
		catalog.GroupUnreachable, catalog.MoveRolledBack, catalog.DeploymentFailed, catalog.ConnectorFailed:
		return true
	}
	return false
}

// findSuspectedChange returns the arguments of catalog.ChangeSuspected for the member on which a condition has arisen, or nil.
func (ins *inspector) findSuspectedChange(c incident.Condition) catalog.Args {
	group := c.Subject.Group
	gs := ins.snap.State.Groups[group]

	// An outage continues until the next owner has started, so it can have begun on the previous owner.
	suspects := []string{cmp.Or(c.Subject.Node, gs.Owner)}
	if c.Code == catalog.GroupDown && gs.Recovery.WasTried(gs.LastOwner) {
		suspects = append(suspects, gs.LastOwner)
	}

	for _, node := range suspects {
		var best cluster.CopyAdvice
		for _, other := range ins.members {
			if other == node {
				continue
			}
			advice := ins.snap.AdviseOnCopy(group, node, other)
			isSuspected := advice.Direction == cluster.DirectionUndo || advice.IsOnTrial
			if isSuspected && (best.Direction == "" || advice.WayBack == cluster.WayBackSync) {
				best = advice
			}
		}
		if best.Direction != "" {
			return best.Args()
		}
	}
	return nil
}
