// Package drift detects files that differ between the nodes of a group. Otherwise a standby's outdated web
// application or server.xml would be noticed only after a failover.
//
// Each member compares its files with those of every other member, and finds out which of two files is newer. Planned
// moves depend on the result (L6), and so does `hactl sync`. Nothing is copied here. See DESIGN.md.
package drift

import (
	"cmp"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const isWindows = runtime.GOOS == "windows"

// Files is one [[group.files]] table: files that must be identical on all nodes of a group.
type Files struct {
	Paths   []string   // Files, directories (recursive) or filepath.Match patterns.
	Except  []string   // Names or patterns of files and directories to skip.
	Differ  []Selector // Values that must be different on each node.
	Require bool       // Refuse a switchover to a node whose files differ.
}

// Selector selects values in a file.
type Selector struct {
	File string // A base name or a pattern for it.
	// Path is the name of a property, or a path in XML, like /Server/Service/Engine/@jvmRoute, //Engine/@jvmRoute, or
	// //Connector[2]/@address.
	Path string
}

func (s Selector) String() string { return s.File + " " + s.Path }

var positionPattern = regexp.MustCompile(`\[\d+\]`)

// matches reports whether the selector selects the entry with this key in file.
func (s Selector) matches(file, key string) bool {
	if ok, err := fsutil.MatchPath(s.File, filepath.Base(file)); !ok || err != nil {
		return false
	}
	if !positionPattern.MatchString(s.Path) { // A path without a position matches all elements of that name.
		key = positionPattern.ReplaceAllString(key, "")
	}
	if suffix, anyDepth := strings.CutPrefix(s.Path, "//"); anyDepth {
		return strings.HasSuffix(key, "/"+suffix)
	}
	return key == s.Path
}

// Report is the result of a comparison.
type Report struct {
	Compared    []string     `json:"compared"` // The files and programs that were compared, whether they differ or not.
	Differences []Difference `json:"differences"`
	// Omitted lists the first files and directories that cannot be compared for a lasting reason. They block no move.
	Omitted []Omission `json:"omitted,omitempty"`
	// Advice says what to do about the differences whose direction is not "copy".
	Advice []catalog.Message `json:"advice,omitempty"`
	// AreValuesHidden means that the differences name only files, because the caller is no administrator.
	AreValuesHidden bool `json:"are_values_hidden,omitempty"`
}

// An Omission is a file, directory or resource that is not compared.
type Omission struct {
	Path string `json:"path"`   // The path, or the name of a resource.
	Why  string `json:"reason"` // The reason, as a phrase.
}

// maxOmissions limits the omissions that a member describes.
const maxOmissions = 200

func (o Omission) String() string { return o.Path + " (" + o.Why + ")" }

// Add merges another report into r.
func (r *Report) Add(other Report) {
	r.Differences = append(r.Differences, other.Differences...)
	r.Compared = append(r.Compared, other.Compared...)
	slices.Sort(r.Compared)
	r.Compared = slices.Compact(r.Compared)
	r.Omitted = append(r.Omitted, other.Omitted...)
	slices.SortStableFunc(r.Omitted, func(a, b Omission) int { return cmp.Compare(a.Path, b.Path) })
	r.Omitted = slices.CompactFunc(r.Omitted, func(a, b Omission) bool { return a.Path == b.Path })
}

// Difference is one file, or one value in it, that differs from the owner's.
type Difference struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Owner string `json:"owner"`
	File  string `json:"file"`
	Kind  Kind   `json:"kind"`
	Key   string `json:"key,omitempty"` // The value that differs, or empty for the whole file.
	// NodeValue and OwnerValue are the values on Node and on Owner. Secrets are hidden, and long values are truncated.
	NodeValue  string `json:"node_value,omitempty"`
	OwnerValue string `json:"owner_value,omitempty"`
	Why        string `json:"reason,omitempty"`   // The reason for NotCompared, or why a trust store cannot be read.
	Required   bool   `json:"required,omitempty"` // The difference blocks a switchover to Node.

	// Progress is set for NotCompared if a member is still reading its files.
	Progress cluster.FileProgress `json:"progress,omitzero"`

	// State says what the difference means for a planned move from Owner to Node.
	State State `json:"state,omitempty"`
	// ID identifies the file on every member, whereas File is its path on Node. It is empty for a program.
	ID FileID `json:"id,omitzero"`
	// HasPerNodeValues means that the file also differs on purpose, for example in jvmRoute, so it must not be copied.
	HasPerNodeValues bool `json:"has_per_node_values,omitempty"`
	// HasOtherKeyPassword means that the two files set different passwords for a key or a keystore.
	HasOtherKeyPassword bool `json:"has_other_key_password,omitempty"`
	// MissingMount is the mount point below which Node has the file, if Owner has mounted nothing there. For a changed
	// file, only a network file system counts.
	MissingMount string `json:"missing_mount,omitempty"`
	// MountOnlyOnOwner is the mount point below which Owner has the file, if Node has mounted nothing there. For a changed
	// file, only a network file system counts.
	MountOnlyOnOwner string `json:"mount_only_on_owner,omitempty"`
	// LacksReplicationOn names the member whose server.xml lacks the element that `hactl config render replication` has
	// written on the other member.
	LacksReplicationOn string `json:"lacks_replication_on,omitempty"`
	// NeedsJava is the major version of Java that the application on Node needs, if the Java of Node is too old for it.
	NeedsJava int `json:"needs_java,omitempty"`
	// MalformedOn names the member on which an XML file has a syntax error, if the other member's file has none.
	MalformedOn string `json:"malformed_on,omitempty"`
	// AwaitsOtherFiles means that a sync from Node is refused as long as other files on Node may be older.
	AwaitsOtherFiles bool `json:"awaits_other_files,omitempty"`
	// CopiedTogether is set if only Node has this file and others, which one sync must copy together. It has their quoted paths.
	CopiedTogether string `json:"copied_together,omitempty"`
	// HasAlwaysDiffered means that the members have never had the same version of this setting or key. For a missing WAR
	// file, it means that Node has its own application in the directory into which the file would be unpacked.
	HasAlwaysDiffered bool `json:"has_always_differed,omitempty"`
	// Archive is the WAR file, if File is in the application that Tomcat has unpacked from it.
	Archive string `json:"archive,omitempty"`
	// ImportCommand is set if Key names a certificate that only one member has imported into Java's trust store. It imports the
	// certificate on the other member.
	ImportCommand string `json:"import_command,omitempty"`
	// NeedsManualCopy means that Node runs Windows, where `hactl sync` is not supported.
	NeedsManualCopy bool `json:"needs_manual_copy,omitempty"`
	// HasFailedOnNode means that the group has failed on Node, so the file must not be copied from there.
	HasFailedOnNode bool `json:"has_failed_on_node,omitempty"`
	// Direction says what to do about the newer file. It is one of copy, restart-first, wait, do-not-copy or undo.
	Direction cluster.Direction `json:"direction,omitempty"`
	// Evidence holds the facts from which Direction is computed. Members exchange it in a PeerReport, but the API omits it.
	Evidence Evidence `json:"-"`

	isBeingReplaced  bool // by the running deployment
	wasServedByOwner bool
	resource         string // for NeedsJava
	// nodeEntry and ownerEntry are the entries that differ, as in identifyEntry. One is empty if that member lacks the entry.
	nodeEntry, ownerEntry string
}

// FileID identifies a compared file on every member, even if the members have installed the service in different places.
type FileID struct {
	// Resource is the resource to whose installation the file belongs. It is empty if only [[group.files]] selects it.
	Resource string `json:"resource,omitempty"`
	// Name is the path within the installation, or else an absolute path.
	Name string `json:"name"`
}

// State says which of two members has the newer file. It is empty if neither file is newer, as for a version of Java.
type State string

const (
	Behind    State = "behind"    // Node lacks a change that Owner has.
	Ahead     State = "ahead"     // The file was changed on Node later than on Owner.
	Undecided State = "undecided" // The order is unknown, so each member counts as behind the other.
	Diverged  State = "diverged"  // The order is unknown, and Node has served its file, which must not be lost.
	Expired   State = "expired"   // The file belongs to a certificate that has expired only on Node.
	Inherited State = "inherited" // The files already differed when the cluster began to record changes.
	Packaged  State = "packaged"  // The file is an unedited part of Tomcat or Apache. It is never copied.
)

// BlocksMove reports whether a planned move could take users back to an older file (L6).
func (s State) BlocksMove() bool {
	return s == Behind || s == Undecided || s == Diverged || s == Expired
}

// Kind classifies a Difference.
type Kind string

const (
	Missing     Kind = "missing" // Only the owner has the file.
	Extra       Kind = "extra"   // The owner does not have the file.
	Changed     Kind = "changed"
	Version     Kind = "version"      // File names a program, of which the nodes have different versions.
	Unreadable  Kind = "unreadable"   // The service can read the file on only one of the nodes.
	OtherAccess Kind = "access"       // The contents are equal, but a service has failed since the file got another mode or owner.
	Equal       Kind = "equal"        // A value that must differ is the same on both nodes.
	Nowhere     Kind = "nowhere"      // Neither node has the file, so the path may be wrong.
	NotLoaded   Kind = "not-loaded"   // The files are equal, but the service on Node has not restarted since its file changed.
	NotUnpacked Kind = "not-unpacked" // The WAR files are equal, but on Node the welcome page of Tomcat's package can take their place.
	NotCompared Kind = "not-compared" // The comparison failed for the node or for one of its groups.
)

// Compare orders differences by group, node and file.
func (d Difference) Compare(o Difference) int {
	return cmp.Or(cmp.Compare(d.Group, o.Group), cmp.Compare(d.Node, o.Node), cmp.Compare(d.File, o.File))
}

// Text describes the difference in a phrase that follows the file name.
func (d Difference) Text() string {
	if d.State == Expired {
		return "belongs to a certificate that has expired on " + d.Node
	}
	if d.ID.IsImportedCertificate() && d.Kind != NotLoaded {
		return "lacks the imported certificate " + d.Key + " on " + d.lackingMember()
	}
	switch d.Kind {
	case Missing:
		return "is missing on " + d.Node
	case Extra:
		return "exists only on " + d.Node
	case Version:
		versions := "has version " + d.NodeValue + " on " + d.Node + ", but " + d.OwnerValue + " on " + d.Owner
		if d.NeedsJava > 0 {
			return versions + ", and the application needs Java " + strconv.Itoa(d.NeedsJava)
		}
		return versions
	case Unreadable:
		return "can be read by the service on only one of the nodes"
	case OtherAccess:
		return "was given another mode or owner before a failure"
	case NotCompared:
		return "was not compared: " + d.Why
	case NotLoaded:
		return "was changed after " + d.ID.Resource + " had started on " + d.Node
	case NotUnpacked:
		return "is not unpacked on " + d.Node + ", where the welcome page of Tomcat's package can take its place"
	case Nowhere:
		return "does not exist on any node (check the path)"
	case Equal:
		return d.Key + " must be unique to each node, but is the same on both"
	}
	switch {
	case d.Key != "":
		return d.Key + " differs"
	case d.Archive != "":
		return "was edited after Tomcat had unpacked it"
	}
	return "has different contents"
}
