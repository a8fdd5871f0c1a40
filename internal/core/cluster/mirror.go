package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// MinMirrorMaxAge returns the lowest GroupPolicy.MirrorMaxAge that lets a current copy take over from a lost owner. The age of a
// copy counts until the owner's lease has ended, and even a current copy is a few seconds old.
func MinMirrorMaxAge(longestLease time.Duration) time.Duration { return longestLease + 5*time.Second }

// MirrorState is the replicated state of the mirrored directories of a group. "Mirrored data" in DESIGN.md explains it.
type MirrorState struct {
	// Directories has an entry for each path of GroupPolicy.MirroredData.
	Directories map[string]MirrorDeclaration `json:"directories,omitempty"`
	// Permit names the last owner that was allowed to write.
	Permit MirrorPermit `json:"permit,omitzero"`
	// RefusedEpoch is the group's epoch while the owner cannot start because of its copies, and no other member can either.
	RefusedEpoch uint64 `json:"refused_epoch,omitempty"`
	// AllowsDataLoss means that the target of the release in progress gets the group even if the final pass fails.
	AllowsDataLoss bool `json:"allows_data_loss,omitempty"`
	// PassFailedAt is when a planned move was last abandoned because of its final pass. It is cleared by the next release.
	PassFailedAt time.Time `json:"pass_failed_at,omitzero"`
}

// A MirrorDeclaration says from where the contents of a mirrored directory descend.
type MirrorDeclaration struct {
	// Index is the Raft index at which the directory was declared, or at which an administrator last chose a copy. A record
	// with another index counts as none.
	Index uint64 `json:"index"`
	// Source is the member that an administrator has chosen, or "". See GroupState.MirrorSource.
	Source string `json:"source,omitempty"`
	// IsSeeded means that only records count from now on. Until then, the directory of the source is the data, whatever it holds.
	IsSeeded bool `json:"is_seeded,omitempty"`
	// Permitted is the record that the owner had stored when it got the latest permit.
	Permitted MirrorRecord `json:"permitted,omitzero"`
}

// A MirrorPermit allows one member to write to the mirrored directories and to send them, in one epoch and until it boots again.
type MirrorPermit struct {
	Node   string `json:"node"`
	NodeID string `json:"node_id"`
	Epoch  uint64 `json:"epoch"`
	BootID string `json:"boot,omitempty"`
}

// IsMirrored reports whether the group has a mirrored directory.
func (g GroupPolicy) IsMirrored() bool { return len(g.MirroredData) > 0 }

// HasMirrorPermit reports whether a node owns the group and has a permit for this epoch and for the given boot.
func (g GroupState) HasMirrorPermit(node, bootID string) bool {
	permit := g.Mirror.Permit
	//safeguard:mirror-permit-outlives-boot
	return g.Owner == node && permit.Node == node && permit.Epoch == g.Epoch && permit.BootID == bootID
}

// IsStartRefused reports whether the group is down on its owner until a disk or a member returns, or an administrator chooses a copy.
func (g GroupState) IsStartRefused() bool {
	return g.Phase == PhaseOwned && g.Mirror.RefusedEpoch != 0 && g.Mirror.RefusedEpoch == g.Epoch
}

// MirrorSource returns the member from which a directory that is not seeded yet must be copied. It returns "" for a group that
// has never run, which may start anywhere.
func (g GroupState) MirrorSource(path string) string {
	source := cmp.Or(g.Mirror.Directories[path].Source, g.Owner, g.LastOwner)
	if source == "" && len(g.FoundRunningOn) == 1 {
		return g.FoundRunningOn[0]
	}
	return source
}

// MirrorPeer returns the member to which a node sends the mirrored directories of a group, or "". A configuration with more than
// two possible owners is refused, but a third one can join later. It gets no copy.
func (s *State) MirrorPeer(g GroupPolicy, node string) string {
	others := slices.DeleteFunc(s.PossibleOwners(g), func(other string) bool { return other == node })
	if len(others) == 0 {
		return ""
	}
	return slices.MinFunc(others, func(a, b string) int { return s.Nodes[a].Joined.Compare(s.Nodes[b].Joined) })
}

// PermitWrites gives the owner of a group a MirrorPermit. It adds no event.
type PermitWrites struct {
	Group  string `json:"group" format:"3"`
	Epoch  uint64 `json:"epoch"`
	BootID string `json:"boot,omitempty"`
	// Records holds, by path, the stored records of the owner that the leader has checked.
	Records map[string]MirrorRecord `json:"records"`
}

// Kind implements Command.
func (PermitWrites) Kind() CommandKind { return CmdPermitWrites }

func (c PermitWrites) subject() subject { return subject{group: c.Group, epoch: c.Epoch} }

func (c PermitWrites) apply(s State, _ Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	isSame := func(r MirrorRecord, d MirrorDeclaration) bool { return r.Declaration == d.Index }
	if len(c.Records) == 0 || !maps.EqualFunc(c.Records, g.Mirror.Directories, isSame) {
		return s, stale(catalog.MirrorChanged, "group", c.Group)
	}

	g.Mirror.Directories = make(map[string]MirrorDeclaration, len(c.Records))
	// order-free: the loop only fills a map.
	for path, r := range c.Records {
		g.Mirror.Directories[path] = MirrorDeclaration{Index: r.Declaration, IsSeeded: true, Permitted: r}
	}
	g.Mirror.Permit = MirrorPermit{Node: g.Owner, NodeID: s.Nodes[g.Owner].ID, Epoch: g.Epoch, BootID: c.BootID}
	return s.withGroup(c.Group, g), Result{}
}

// MarkRefused sets or clears MirrorState.RefusedEpoch, so that every node shows the group as down. It adds no event.
type MarkRefused struct {
	Group     string `json:"group" format:"3"`
	Epoch     uint64 `json:"epoch"`
	IsRefused bool   `json:"is_refused,omitempty"`
}

// Kind implements Command.
func (MarkRefused) Kind() CommandKind { return CmdRefused }

func (c MarkRefused) subject() subject { return subject{group: c.Group, epoch: c.Epoch} }

func (c MarkRefused) apply(s State, _ Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	g.Mirror.RefusedEpoch = 0
	if c.IsRefused {
		g.Mirror.RefusedEpoch = c.Epoch
	}
	return s.withGroup(c.Group, g), Result{}
}

// AcceptCopy carries out --allow-data-loss: whatever a member has in some mirrored directories is the data from now on. It
// declares them again, so that no other record can compete, not even one from a log that was lost or reverted.
type AcceptCopy struct {
	Group string   `json:"group" format:"3"`
	Epoch uint64   `json:"epoch"`
	Node  string   `json:"node"`
	Paths []string `json:"paths"`
}

// Kind implements Command.
func (AcceptCopy) Kind() CommandKind { return CmdAcceptCopy }

func (c AcceptCopy) subject() subject { return subject{group: c.Group, epoch: c.Epoch, node: c.Node} }

func (c AcceptCopy) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseUnowned, PhaseOwned, PhaseReleasing)
	if res.isRejected() {
		return s, res
	}
	if res := s.checkCanOwn(c.Node); res.isRejected() {
		return s, res
	}
	isUndeclared := func(path string) bool { _, ok := g.Mirror.Directories[path]; return !ok }
	if len(c.Paths) == 0 || slices.ContainsFunc(c.Paths, isUndeclared) {
		return s, stale(catalog.MirrorChanged, "group", c.Group)
	}
	return s.withGroup(c.Group, g.withCopyAccepted(c.Node, c.Paths, s.Index)).withEvent(p), Result{}
}

// withCopyAccepted declares some directories again at a Raft index, with a node as their source.
func (g GroupState) withCopyAccepted(node string, paths []string, index uint64) GroupState {
	g.Mirror.Directories = maps.Clone(g.Mirror.Directories)
	for _, path := range paths {
		g.Mirror.Directories[path] = MirrorDeclaration{Index: index, Source: node}
	}
	g.RebootWait, g.Mirror.RefusedEpoch = nil, 0
	return g
}

// declareMirror returns the MirrorState of a group under a new configuration, which is applied at a Raft index.
func (c ApplyConfig) declareMirror(g GroupState, policy GroupPolicy, index uint64) MirrorState {
	if !policy.IsMirrored() {
		return MirrorState{}
	}

	mirror := g.Mirror
	mirror.Directories = make(map[string]MirrorDeclaration, len(policy.MirroredData))
	for _, path := range policy.MirroredData {
		d, exists := g.Mirror.Directories[path]
		if !exists {
			d = MirrorDeclaration{Index: index, Source: c.MirrorSources[path]}

			// After the restore of a cluster, only a running service shows which member has the current files.
			isSourceUnknown := d.Source == "" && g.MirrorSource(path) == ""
			//safeguard:mirror-restore-guesses
			d.IsSeeded = c.Restore != nil && isSourceUnknown
		}
		mirror.Directories[path] = d
	}
	return mirror
}
