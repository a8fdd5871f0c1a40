package scheduler

import (
	"maps"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file says what to do about files that differ, according to the reports of the members. No placement depends on the advice.

// findChange returns the latest description of the files that are newer on one member than on another. The member that has
// them compares its files whenever its services start or fail, so its own description is usually the more recent one.
func (s *Snapshot) findChange(group, from, to string) cluster.FileChange {
	report, isReachable := s.CurrentReport(from, group)
	if own, hasCompared := report.Files.Peers[to]; isReachable && hasCompared && !own.Own.IsZero() {
		return own.Own
	}
	return s.Report(to, group).Files.Peers[from].Lacked
}

// haveDifferentFiles reports whether a compared file of a group is known to differ between two members.
func (s *Snapshot) haveDifferentFiles(group, a, b string) bool {
	differs := func(from, to string) bool {
		return len(s.Report(to, group).Files.Peers[from].Behind) > 0 || !s.findChange(group, from, to).IsZero()
	}
	return differs(a, b) || differs(b, a)
}

// AdviseOnCopy returns the advice for the files that are newer on one member than on another.
func (s *Snapshot) AdviseOnCopy(group, from, to string) cluster.CopyAdvice {
	return s.adviseOnChange(group, from, to, s.findChange(group, from, to))
}

func (s *Snapshot) adviseOnChange(group, from, to string, change cluster.FileChange) cluster.CopyAdvice {
	conditionOf := func(node string) cluster.MemberCondition {
		if report, isReachable := s.CurrentReport(node, group); isReachable {
			return report.Files.Member
		}
		return cluster.MemberCondition{}
	}
	return s.State.AdviseOnCopy(cluster.Copy{Group: group, From: from, To: to, Change: change, Source: conditionOf(from), Target: conditionOf(to)})
}

// describeOlderFiles returns the message about a comparison that has found older files on the member to.
func (s *Snapshot) describeOlderFiles(group, from, to string, c cluster.FileComparison) catalog.Message {
	args := []any{"node", to, "from", from, "files", c.Behind, "error", c.Error}
	if c.More > 0 {
		args = append(args, "more", c.More)
	}
	isOwner := from == s.State.Groups[group].Owner
	if c.Advice.Setting != "" || c.Advice.Replication.Node != "" {
		args = append(args, "group", group)
	}
	args = append(args, c.Advice.Args(from, isOwner)...)
	switch {
	case s.Report(to, group).Files.NeedsManualCopy, s.Report(from, group).Files.NeedsManualCopy:
		args = append(args, "copy_from", from)
	case c.Advice.Paths != "", c.Advice.HasNoCopy: // The advice has named the files and the remedy.
	case isOwner:
		args = append(args, "source_owner", from)
	default:
		args = append(args, "source", from)
	}

	code := catalog.NodeHasOlderFiles
	switch {
	case c.NeedsRestart != "": // Nothing has to be copied.
		return catalog.New(catalog.NodeRunsOlderFiles, append(args, "resource", c.NeedsRestart)...)
	case c.IsExpired:
		code = catalog.NodeHasExpiredCertificate
	case c.Advice.IsOrderUnknown:
		code = catalog.NodeHasOtherFiles
	}
	older := catalog.New(code, args...)

	// The remedy of that message copies from the member from, unless only the other member has the file.
	advice := s.adviseOnChange(group, from, to, c.Lacked)
	if c.Advice.OnlyOn != "" {
		advice = s.adviseOnChange(group, to, from, c.Own)
	}
	if advice.Direction.AdvisesCopy() {
		maps.Copy(older.Args, advice.Args())
		return older
	}
	if advice.Direction != cluster.DirectionUndo {
		advice.Change.Files, advice.Change.More = nil, 0 // The other message has named them.
	}
	return advice.Describe().With(older)
}
