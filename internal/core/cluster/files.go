package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// FileComparisonTimeout is how long a member repeats a comparison that fails after a ConfirmationRequest. It then reports
// the error. A comparison that is making progress has no limit.
const FileComparisonTimeout = 20 * time.Second

// A FileReport says which changes a member lacks. The member compares its files with those of every other possible owner
// once a minute, and immediately after a ConfirmationRequest, a move, a deployment, a failure or `hactl config drift`.
type FileReport struct {
	// IsCompared means that the group has compared files on this member, so results will follow each request.
	IsCompared bool `json:"is_compared,omitempty"`
	// NeedsManualCopy means that the member runs Windows, where `hactl sync` is not supported.
	NeedsManualCopy bool `json:"needs_manual_copy,omitempty"`
	// Member says how the services of the group fare on this member.
	Member MemberCondition `json:"member,omitzero"`
	// UpdatedPrograms has "Java" or "Tomcat" if its version has changed since the services last worked on this member.
	UpdatedPrograms []string `json:"updated_programs,omitempty"`
	// Peers holds the latest result for each of the other members.
	Peers map[string]FileComparison `json:"peers,omitempty"`
	// Undeclared is the data that a move would leave on this member.
	Undeclared []UndeclaredDir `json:"undeclared,omitempty"`
}

// An UndeclaredDir is a directory on a member's local disk that is declared neither shared nor local, and whose files the
// service does not seem able to create again.
type UndeclaredDir struct {
	Path       string `json:"path"`
	Quoted     string `json:"quoted"`                // Path as one word of a command
	Example    string `json:"example,omitempty"`     // The path of one of the files, if one can be shown.
	IsUnpacked bool   `json:"is_unpacked,omitempty"` // It is in an unpacked WAR file.
}

// A FileComparison is the result of comparing a member's files with those of one other member.
type FileComparison struct {
	// Request is the number of the latest ConfirmationRequest before both members began to read their files.
	Request uint64 `json:"request,omitempty"`
	// Behind names the first files that are older on this member, or may be, and More counts the rest. Files that the
	// running deployment replaces are left out, unless it is a sync that does not move the group.
	Behind []string `json:"behind,omitempty"`
	More   int      `json:"more,omitempty"`
	// Advice names the files for the remedy.
	Advice FileAdvice `json:"advice,omitzero"`
	// Lacked describes the changes of the other member, and Own those of this member.
	Lacked FileChange `json:"lacked,omitzero"`
	Own    FileChange `json:"own,omitzero"`
	// LacksServed means that the other member has served users with some of the files that Behind counts.
	LacksServed bool `json:"lacks_served,omitempty"`
	// IsExpired means that the first of those files is a certificate that has expired only on this member.
	IsExpired bool `json:"is_expired,omitempty"`
	// NeedsRestart names a resource if this member has those files, but the resource has not restarted since they changed.
	NeedsRestart string `json:"needs_restart,omitempty"`
	// Error is why the comparison could not run. The previous fields then keep the last known result.
	Error string `json:"error,omitempty"`
	// Omitted describes the first few files or directories that cannot be compared for a lasting reason.
	Omitted []string `json:"omitted,omitempty"`
	// Progress is set while a newer comparison waits for a member that is reading its files.
	Progress FileProgress `json:"progress,omitzero"`
}

// FileProgress describes a member that is still reading its files.
type FileProgress struct {
	Node   string `json:"node"`              // The member that is reading.
	ReadMB int    `json:"read_mb,omitempty"` // The changed content that it has read so far, in MiB.
	IsSlow bool   `json:"is_slow,omitempty"` // The member has been reading for minutes.
}

// IsReading reports whether p is not the zero value.
func (p FileProgress) IsReading() bool { return p.Node != "" }

// Describe returns the message about p.
func (p FileProgress) Describe() catalog.Message {
	if p.ReadMB == 0 {
		return catalog.New(catalog.MoveFilesBeingRead, "node", p.Node)
	}
	return catalog.New(catalog.MoveFilesBeingRead, "node", p.Node, "megabytes", p.ReadMB)
}

// A FileAdvice holds the arguments of the commands that remove a difference. They are quoted for a shell.
type FileAdvice struct {
	// Paths names the files to copy. It is empty if there are too many for one message.
	Paths string `json:"paths,omitempty"`
	// Setting names the first of those files that is a setting or a key, which an administrator may let differ.
	Setting string `json:"setting,omitempty"`
	// MayBeIntended means that Paths is a single file which has always differed or whose order is unknown, or the files of OnlyOn.
	MayBeIntended bool `json:"may_be_intended,omitempty"`
	// OnlyOn names the reporting member if the other member does not have that file. A copy to OnlyOn would remove the file.
	OnlyOn string `json:"only_on,omitempty"`
	// IsOrderUnknown means that none of the files is known to be older on the reporting member.
	IsOrderUnknown bool `json:"is_order_unknown,omitempty"`

	// LeftOut lists, as a phrase, the further files that need a decision or a manual copy each.
	LeftOut string `json:"left_out,omitempty"`
	// EditFile names the first file that needs a manual edit because of its per-node values. EditValues lists what else differs.
	EditFile   string `json:"edit_file,omitempty"`
	EditValues string `json:"edit_values,omitempty"`
	// Mount names a mount point at which the member MountOn has mounted nothing. Version 2.3 omits MountOn for the other member.
	Mount   string `json:"mount,omitempty"`
	MountOn string `json:"mount_on,omitempty"`
	// TrustStore names the cacerts of the reporting member if it lacks an imported certificate.
	TrustStore string `json:"trust_store,omitempty"`
	// Replication is set if a member lacks the settings for session replication.
	Replication ReplicationAdvice `json:"replication,omitzero"`
	// HasNoCopy means that a sync can copy none of the files.
	HasNoCopy bool `json:"has_no_copy,omitempty"`
}

// A ReplicationAdvice says where to run `hactl config render replication --write`.
type ReplicationAdvice struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
	Dir      string `json:"dir"` // The directory of server.xml, quoted for a shell.
}

// Args returns the arguments of catalog.NodeLacksReplication, or nil for the zero value.
func (a ReplicationAdvice) Args() []any {
	if a.Node == "" {
		return nil
	}
	return []any{"render_on", a.Node, "render_resource", a.Resource, "render_dir", a.Dir}
}

// Args returns the arguments of a message that recommends copying the files from a member.
func (a FileAdvice) Args(source string, isOwner bool) []any {
	args := append([]any{"setting", a.Setting}, a.Replication.Args()...)
	if a.MayBeIntended {
		args[0] = "own_file"
	}
	if a.LeftOut != "" {
		args = append(args, "left_out", a.LeftOut)
	}
	if a.EditFile != "" {
		args = append(args, "edit_file", a.EditFile, "edit_values", a.EditValues)
	}
	if a.TrustStore != "" {
		args = append(args, "trust_store", a.TrustStore)
	}
	if a.Mount != "" {
		args = append(args, "mount", a.Mount, "mount_on", cmp.Or(a.MountOn, source))
	}
	switch {
	case a.Paths == "":
		return args
	case a.OnlyOn != "":
		return append(args, "only_on", a.OnlyOn, "only_path", a.Paths)
	case isOwner && !a.MayBeIntended:
		return append(args, "sync_args", a.Paths)
	case a.MayBeIntended && a.Setting != "":
		return append(args, "replace_args", "--from "+source+" "+a.Paths)
	}
	return append(args, "sync_args", "--from "+source+" "+a.Paths)
}

// Equal reports whether two reports have the same content.
func (r FileReport) Equal(o FileReport) bool {
	return r.IsCompared == o.IsCompared && r.NeedsManualCopy == o.NeedsManualCopy && slices.Equal(r.UpdatedPrograms, o.UpdatedPrograms) &&
		r.Member == o.Member && maps.EqualFunc(r.Peers, o.Peers, FileComparison.equal) && slices.Equal(r.Undeclared, o.Undeclared)
}

func (c FileComparison) equal(o FileComparison) bool {
	return c.Request == o.Request && slices.Equal(c.Behind, o.Behind) && c.More == o.More && c.IsExpired == o.IsExpired &&
		c.Advice == o.Advice && c.LacksServed == o.LacksServed && c.NeedsRestart == o.NeedsRestart && c.Error == o.Error &&
		slices.Equal(c.Omitted, o.Omitted) && c.Progress == o.Progress && c.Lacked.equal(o.Lacked) && c.Own.equal(o.Own)
}
