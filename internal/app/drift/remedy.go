package drift

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A Remedy is the kind of action that removes a difference. Difference.Direction says whether this is the time for it.
type Remedy int

const (
	NoRemedy          Remedy = iota
	Sync                     // A sync without paths copies the file from Owner.
	SyncByName               // The file may differ on purpose, so a sync copies it only by name.
	SyncBack                 // Node has the newer or the only copy.
	Edit                     // The file has per-node values, so the change must be repeated manually.
	RenderReplication        // The change is session replication, which hactl writes for each member.
	CorrectSyntax            // The newer file is malformed, so nothing may be copied from it.
	CopyManually             // Node has no sync, or a sync cannot name the file.
	Import                   // Only keytool can add a certificate.
	Mount                    // The file only seems removed or changed, because a member lacks its share.
	Unpack                   // See NotUnpacked.
	Restart                  // See NotLoaded.
	UpdatePackages           // The members have different versions of a program.
)

// IsSync reports whether `hactl sync` carries out the remedy.
func (r Remedy) IsSync() bool { return r == Sync || r == SyncByName || r == SyncBack || r == Unpack }

// Remedy is the one place that decides what removes a difference. `hactl sync` obeys it, and all messages word it.
func (d Difference) Remedy() Remedy {
	// No file has to be copied.
	switch {
	case d.Kind == NotLoaded:
		return Restart
	case d.Kind == Version, d.State == Packaged:
		return UpdatePackages
	case d.ID.IsImportedCertificate():
		return Import
	case d.State == "" && d.Kind != NotUnpacked:
		return NoRemedy
	}

	// A copy would do harm, or is not possible.
	switch {
	case d.Kind == Changed && (d.MissingMount != "" || d.MountOnlyOnOwner != ""),
		d.Kind == Extra && d.State != Ahead && d.MissingMount != "",
		d.Kind == Missing && d.State == Ahead && d.MountOnlyOnOwner != "":
		return Mount
	case d.MalformedOn != "" && d.MalformedOn == d.copyFrom(d.advisedSide()).From:
		return CorrectSyntax
	case d.HasPerNodeValues && d.LacksReplicationOn != "":
		return RenderReplication
	case d.HasPerNodeValues:
		return Edit
	case d.NeedsManualCopy, !d.ID.IsUTF8():
		return CopyManually
	}

	// The last change is not always wanted on the other member. An administrator who runs a command without thinking must lose nothing.
	switch {
	case d.Kind == NotUnpacked:
		return Unpack
	case d.advisedSide() == fromNode:
		return SyncBack
	case d.MayBeIntended():
		return SyncByName
	}
	return Sync
}

// orderSyncsBack prepares the commands for SyncBack. Such a sync moves the group to Node, which the cluster refuses while any file
// that it does not copy may be older there (L6). all holds the differences between two members.
func orderSyncsBack(all []Difference) {
	var blocking []Difference
	hasOtherRemedy := false
	for _, d := range all {
		if d.State.BlocksMove() {
			blocking, hasOtherRemedy = append(blocking, d), hasOtherRemedy || d.Remedy() != SyncBack
		}
	}

	var together string
	if files := listFiles(blocking); len(files) > 1 && !hasOtherRemedy {
		together = quoteWithin(files, maxListedBytes)
	}
	for i := range all {
		switch d := &all[i]; {
		case d.Remedy() != SyncBack:
		case d.State.BlocksMove():
			d.AwaitsOtherFiles, d.CopiedTogether = hasOtherRemedy, together
		default:
			d.AwaitsOtherFiles = len(blocking) > 0
		}
	}
}

// MayBeIntended reports whether Node may need its own version of the file, so that a sync copies the file only by name.
func (d Difference) MayBeIntended() bool {
	switch d.State {
	case Undecided, Inherited:
		return d.Kind != Missing || d.HasAlwaysDiffered
	case Behind:
		return d.HasAlwaysDiffered
	}
	return d.State == Diverged
}

// isOnlyCopy reports whether only Node has the file, and nothing shows that Owner has removed it. No remedy may remove such a file.
func (d Difference) isOnlyCopy() bool {
	return d.Kind == Extra && d.State != Behind && d.MayBeIntended()
}

// NeedsOnlySync reports whether a sync without paths removes the difference, and is the advised remedy.
func (d Difference) NeedsOnlySync() bool {
	return d.Remedy() == Unpack || d.Remedy() == Sync && d.State.BlocksMove() && d.Direction.AdvisesCopy()
}

// ExcludeCommand returns the command that lets the file differ, or "" for code and for a path that cannot be quoted.
func (d Difference) ExcludeCommand() string {
	path := text.QuotePath(d.File)
	if path == "" || !IsSettingOrKey(d.File) {
		return ""
	}
	return "hactl group exclude " + d.Group + " " + path
}

// findMount returns the mount point of the file, the member that has mounted nothing there, and the other member.
func (d Difference) findMount() (point, lacking, mounting string) {
	if d.MissingMount == "" {
		return d.MountOnlyOnOwner, d.Node, d.Owner
	}
	return d.MissingMount, d.Owner, d.Node
}

// ExplainMount says why a sync leaves a file on a share that one member has not mounted, and what to do about it.
func (d Difference) ExplainMount() catalog.Message {
	point, lacking, mounting := d.findMount()
	return catalog.New(catalog.SourceLacksMount, "mount", text.WithoutBackticks(point), "mount_on", lacking, "node", mounting)
}

// planReplication returns the arguments of the commands for RenderReplication.
func (d Difference) planReplication() cluster.ReplicationAdvice {
	dir := quoteForReport([]string{filepath.Dir(d.File)})
	return cluster.ReplicationAdvice{Node: d.LacksReplicationOn, Resource: d.ID.Resource, Dir: cmp.Or(dir, "DIRECTORY")}
}

// DescribeValue says what differs. The comparison has hidden the secrets.
func (d Difference) DescribeValue() string {
	if d.Key == "" || d.NodeValue == d.OwnerValue {
		return text.WithoutBackticks(d.Text())
	}
	return text.WithoutBackticks(fmt.Sprintf("%s is %q on %s, but %q on %s", d.Key, d.OwnerValue, d.Owner, d.NodeValue, d.Node))
}

// DescribeChoice words the Remedy for one file, together with the choice to let it differ. It is empty for the remedies that
// concern a whole member, such as Restart.
func (d Difference) DescribeChoice() string {
	remedy, name, path := d.Remedy(), text.WithoutBackticks(d.File), text.QuotePath(d.File)
	var exclude string
	if command := d.ExcludeCommand(); command != "" && d.State != Ahead {
		exclude = fmt.Sprintf("If each member needs its own %s, run `%s`. ", path, command)
	}

	switch {
	case remedy == NoRemedy, remedy == Unpack, remedy == Restart, remedy == UpdatePackages:
		return ""
	case remedy == Import:
		return d.describeImportChoice()
	case remedy == Mount:
		return d.ExplainMount().Remedy(nil, nil)
	case remedy == CorrectSyntax:
		return fmt.Sprintf("Correct %s on %s, because it is not well-formed XML. `hactl config drift --values` shows the line.", name, d.MalformedOn)
	case !d.Direction.AdvisesCopy(): // Report.Advice says why.
		return strings.TrimSpace(exclude)
	case remedy == RenderReplication:
		return catalog.New(catalog.NodeLacksReplication, append(d.planReplication().Args(), "group", d.Group)...).Remedy(nil, nil)
	case remedy == Edit:
		return fmt.Sprintf("A sync cannot copy %s, because it has per-node values. Edit it on %s manually, and restart the service if it runs there: %s.",
			name, d.copyFrom(d.advisedSide()).To, d.DescribeValue())
	case remedy == CopyManually, path == "":
		return fmt.Sprintf("Copy, rename or remove %q manually.", name)
	case remedy == SyncBack && d.AwaitsOtherFiles:
		return exclude + fmt.Sprintf("To give all members %s from %s, first resolve the other differences. `hactl config drift` then shows the command.",
			name, d.Node)
	case remedy == SyncBack && d.CopiedTogether != "":
		return exclude + fmt.Sprintf("If all members need the files that only %[1]s has, run `hactl sync --from %[1]s %[2]s`.", d.Node, d.CopiedTogether)
	case remedy == SyncBack && d.State == Ahead:
		if command := d.ExcludeCommand(); command != "" {
			exclude = " If the file differs on purpose, run `" + command + "` instead."
		}
		return fmt.Sprintf("To give all members the newer file of %[1]s, run `hactl sync --from %[1]s %[2]s`.", d.Node, path) + exclude
	case remedy == SyncBack:
		return exclude + fmt.Sprintf("If all members need the file that only %[1]s has, run `hactl sync --from %[1]s %[2]s`.", d.Node, path)
	case remedy == SyncByName:
		path = "--from " + d.Owner + " " + path
	}
	return exclude + fmt.Sprintf("To make the file on %s the same as on %s, run `hactl sync %s`.", d.Node, d.Owner, path)
}
