package drift

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// cluster.State.AdviseOnCopy decides which way a file should be copied. This file gathers its input from a comparison.

// Evidence is what the two members of a Difference know about its file, and about themselves.
type Evidence struct {
	OnNode  cluster.FileChange      `json:"on_node,omitzero"`  // The file of the node, if it may be the newer one.
	OnOwner cluster.FileChange      `json:"on_owner,omitzero"` // The file of the owner, if it may be the newer one.
	Node    cluster.MemberCondition `json:"node,omitzero"`     // The condition of the node.
	Owner   cluster.MemberCondition `json:"owner,omitzero"`    // The condition of the owner.
}

// A side is one of the two members of a Difference, as the source of a copy.
type side int

const (
	fromOwner side = iota
	fromNode
)

// mayBeNewer reports whether a copy from a side could be what an administrator wants.
func (d Difference) mayBeNewer(from side) bool {
	if d.ID.IsImportedCertificate() {
		return false
	}
	if d.isAboutAccess() {
		return d.copyFrom(from).Change.IsAccessOnly
	}
	if d.State == Behind || d.State == Expired {
		return from == fromOwner
	}
	if d.State == Ahead {
		return from == fromNode
	}
	return d.State.BlocksMove() || d.State == Inherited
}

// advisedSide returns the source of the copy that a remedy would name.
func (d Difference) advisedSide() side {
	if d.State == Ahead || d.isOnlyCopy() || d.Evidence.OnNode.IsAccessOnly {
		return fromNode
	}
	return fromOwner
}

func (d Difference) copyFrom(from side) cluster.Copy {
	e := d.Evidence
	if from == fromNode {
		return cluster.Copy{Group: d.Group, From: d.Node, To: d.Owner, Change: e.OnNode, Source: e.Node, Target: e.Owner}
	}
	return cluster.Copy{Group: d.Group, From: d.Owner, To: d.Node, Change: e.OnOwner, Source: e.Owner, Target: e.Node}
}

// gatherEvidence returns the Evidence for a difference of the file with a key.
func (c *comparison) gatherEvidence(d Difference, key string, versions []Difference) Evidence {
	if d.isAboutAccess() {
		return c.gatherAccessEvidence(key)
	}
	if d.State == "" || d.State == Packaged {
		return Evidence{}
	}

	// A new WAR file has replaced the edits in its unpacked directory, so they share its fate.
	if archive, isUnpacked := findAbove(c.archives, key); isUnpacked && c.here.Files[archive].Sum != c.there.Files[archive].Sum {
		key = archive
	}
	mine, theirs, use := c.here.Files[key], c.there.Files[key], c.here.findUse(key)
	isKey := mine.IsTLS || theirs.IsTLS || filetype.KeyRole(d.File) != 0
	isOtherTomcat := slices.ContainsFunc(versions, func(v Difference) bool {
		return v.Kind == Version && installation.IsOtherMajorTomcat(v.File, v.NodeValue, v.OwnerValue)
	})

	describe := func(changed, other File) cluster.FileChange {
		hasWorked := func(f File) bool {
			return changed.Trial.hasWorkedWith(f.Sum, changed.Sum) || other.Trial.hasWorkedWith(f.Sum, other.Sum)
		}
		change := cluster.FileChange{Outcome: changed.Trial.Outcome, Lead: roundAway(changed.Trial.Lead), IsKey: isKey,
			IsApplication: use.application != "", IsRemoved: changed.Sum == absent && d.Archive == "" || changed.Sum == removed}
		if change.Outcome != "" && hasWorked(changed) {
			change.Outcome, change.Lead = cluster.OutcomeWorked, 0
		}
		if changed.Load == AwaitsRestart && change.Outcome != "" && change.Outcome != cluster.OutcomeWorked {
			change.AwaitsRestart = use.resource
		}
		if use.needsReload && change.Outcome == cluster.OutcomeNotLoaded {
			change.AwaitsRestart, change.NeedsOnlyReload = use.resource, true
		}
		change.IsAdded = other.Sum == absent && d.Archive == ""

		// A member's own key or ID is not the previous version of the other member's.
		isOwn := d.HasAlwaysDiffered && !d.HasPerNodeValues
		hasExpired := !other.Expiry.IsZero() && other.Expiry.Before(c.now)
		change.HasPrevious, change.PreviousExpiry = hasWorked(other) || other.Sum == absent && changed.Trial.IsAdded, other.Expiry
		change.IsPreviousUnfit = isOwn || hasExpired

		// A sync has only the rights of the service's user at a docBase. They often cover the file, but not its directory.
		mayLackRights := use.isDocBase && (change.IsAdded || change.IsRemoved)
		change.NeedsManualUndo = d.HasPerNodeValues || isOtherTomcat && !isKey || text.QuotePath(d.File) == "" || mayLackRights
		return change
	}

	e := Evidence{Node: c.here.Member, Owner: c.there.Member}
	if d.mayBeNewer(fromNode) {
		e.OnNode = describe(mine, theirs)
	}
	if d.mayBeNewer(fromOwner) {
		e.OnOwner = describe(theirs, mine)
	}
	return e
}

// roundAway rounds to whole seconds, but keeps the sign. The files of one change then have the same evidence.
func roundAway(d time.Duration) time.Duration {
	if d < 0 {
		return min(-time.Second, d.Round(time.Second))
	}
	return d.Round(time.Second)
}

// rankChange orders changes by how much they speak against a copy.
func rankChange(c cluster.FileChange) int {
	isSuspect := c.Outcome.IsFailure() && c.Lead >= 0
	return slices.Index([]bool{isSuspect, c.Outcome.IsFailure(), c.Outcome == cluster.OutcomeLoaded && c.IsApplication, c.AwaitsRestart != "",
		c.Outcome == cluster.OutcomeLoaded, c.Outcome == cluster.OutcomeNotLoaded, true}, true)
}

// summarizeChanges merges those changes of one side that speak most against a copy. all holds the differences between two
// members in one group. quote returns the paths for a command, or "". The result is zero if that side has no changes.
func summarizeChanges(all []Difference, from side, quote func([]string) string) (merged cluster.FileChange) {
	changeOf := func(d Difference) cluster.FileChange { return d.copyFrom(from).Change }
	all = slices.DeleteFunc(slices.Clone(all), func(d Difference) bool { return !d.mayBeNewer(from) || d.isBeingReplaced })
	if len(all) == 0 {
		return merged
	}

	// The latest change before a failure is its most likely cause.
	slices.SortStableFunc(all, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(rankChange(changeOf(a)), rankChange(changeOf(b))),
			cmp.Compare(changeOf(a).Lead.Abs(), changeOf(b).Lead.Abs()))
	})
	merged = changeOf(all[0])
	rank := rankChange(merged)

	var files []string
	for _, d := range all {
		c := changeOf(d)
		if rankChange(c) != rank {
			merged.HasOtherChanges = merged.HasOtherChanges || d.State != Inherited
			continue
		}
		files = append(files, d.File)
		merged.IsApplication, merged.IsKey = merged.IsApplication || c.IsApplication, merged.IsKey || c.IsKey
		merged.IsRemoved, merged.HasPrevious = merged.IsRemoved && c.IsRemoved, merged.HasPrevious && c.HasPrevious
		merged.IsAdded, merged.IsPreviousUnfit = merged.IsAdded && c.IsAdded, merged.IsPreviousUnfit || c.IsPreviousUnfit
		merged.NeedsManualUndo, merged.IsAccessOnly = merged.NeedsManualUndo || c.NeedsManualUndo, merged.IsAccessOnly && c.IsAccessOnly
		if merged.PreviousExpiry.IsZero() {
			merged.PreviousExpiry = c.PreviousExpiry
		}
	}
	files = slices.Compact(files) // A file has one difference for each value that differs.
	merged.Files, merged.More = abbreviateFiles(files, maxFilesInReport)
	merged.Paths = quote(files)
	return merged
}

// maxCommandBytes keeps a command within what the argument of a message can hold.
const maxCommandBytes = 4000

// quoteForCommand is like quoteForReport for a response to an administrator, which can name many more files.
func quoteForCommand(paths []string) string { return quoteWithin(paths, maxCommandBytes) }

// Advise sets Report.Advice, and the Direction of each difference. The differences must be sorted.
func (r *Report) Advise(st *cluster.State) {
	for i := range r.Differences {
		if d := &r.Differences[i]; d.mayBeNewer(d.advisedSide()) {
			d.Direction = st.AdviseOnCopy(d.copyFrom(d.advisedSide())).Direction
			d.HasFailedOnNode = d.advisedSide() == fromNode && !d.Direction.AdvisesCopy()
		}
	}

	// One command covers all files that differ between two members.
	for rest := r.Differences; len(rest) > 0; {
		first := rest[0]
		end := slices.IndexFunc(rest, func(d Difference) bool { return d.Group != first.Group || d.Node != first.Node })
		if end < 0 {
			end = len(rest)
		}
		for _, from := range []side{fromOwner, fromNode} {
			if m := adviseOnAll(st, rest[:end], from).Describe(); !m.IsZero() {
				r.Advice = append(r.Advice, m.Rendered())
			}
		}
		rest = rest[end:]
	}
}

// adviseOnAll returns the advice for the changes of one side, which is zero if there are none. all is as in summarizeChanges.
func adviseOnAll(st *cluster.State, all []Difference, from side) cluster.CopyAdvice {
	i := slices.IndexFunc(all, func(d Difference) bool { return d.mayBeNewer(from) })
	if i < 0 {
		return cluster.CopyAdvice{}
	}
	c := all[i].copyFrom(from)
	c.Change = summarizeChanges(all, from, quoteForCommand)
	advice := st.AdviseOnCopy(c)

	// If the order is unknown, a remedy copies from the other side anyway.
	isAdvised := slices.ContainsFunc(all, func(d Difference) bool { return d.mayBeNewer(from) && d.advisedSide() == from })
	if !isAdvised && advice.Direction != cluster.DirectionUndo {
		return cluster.CopyAdvice{}
	}
	return advice
}

// AdviseOnSync returns the advice for a copy of this file from Owner to Node.
func (d Difference) AdviseOnSync(st *cluster.State) cluster.CopyAdvice {
	if !d.mayBeNewer(fromOwner) {
		return cluster.CopyAdvice{}
	}
	return st.AdviseOnCopy(d.copyFrom(fromOwner))
}

// DescribeRefusedSync explains why the files of Owner are not copied. Its way back covers all files that may be the cause. all
// holds the differences between two members.
func DescribeRefusedSync(st *cluster.State, all []Difference) catalog.Message {
	return adviseOnAll(st, all, fromOwner).Describe()
}
