package cluster

import (
	"cmp"
	"time"
)

// MirrorStampInterval is how often a sender raises MirrorPosition.Stamp.
const MirrorStampInterval = time.Minute

// A CopyKind says what a member has in a mirrored directory. It is empty if the member has no record.
type CopyKind string

const (
	CopyIncomplete CopyKind = "incomplete" // The first copy is in progress.
	CopyComplete   CopyKind = "copy"       // A state that the owner's directory had at one instant.
	CopyHead       CopyKind = "head"       // The owner's directory, or the result of a final pass.
)

// A MirrorPosition orders the states of a directory. The sender raises Stamp every MirrorStampInterval and before a final pass,
// and flushes its record before it sends the new position.
type MirrorPosition struct {
	Epoch uint64 `json:"epoch"`
	Stamp uint64 `json:"stamp"`
}

// A MirrorRecord describes a member's copy of a directory. It is kept on the disk of the data, so that it is reverted or
// unmounted together with the data. The zero value means that there is none.
type MirrorRecord struct {
	Cluster     string         `json:"cluster"`     // State.ID
	Declaration uint64         `json:"declaration"` // MirrorDeclaration.Index
	Kind        CopyKind       `json:"kind"`
	Position    MirrorPosition `json:"position"`
	// Claim is the epoch in which the member has stopped receiving in order to start the group, or 0. A MirrorPermit for this
	// very record turns it into a head. A claim without a permit means nothing, so a start that is refused changes nothing.
	Claim uint64 `json:"claim,omitempty"`
}

// IsComplete reports whether the directory holds a state that it once had on an owner.
func (r MirrorRecord) IsComplete() bool { return r.Kind == CopyComplete || r.Kind == CopyHead }

// IsAheadOf reports whether r describes a later state of the directory than o.
func (r MirrorRecord) IsAheadOf(o MirrorRecord) bool {
	return r.Cluster == o.Cluster && cmp.Or(
		cmp.Compare(r.Declaration, o.Declaration),
		cmp.Compare(r.Position.Epoch, o.Position.Epoch),
		cmp.Compare(r.Position.Stamp, o.Position.Stamp)) > 0
}

// ReadMirrorRecord returns what a record that a node has stored means in this state. The result is the zero value for a record
// of another cluster or declaration.
func (s *State) ReadMirrorRecord(group, path, node string, stored MirrorRecord) MirrorRecord {
	mirror := s.Groups[group].Mirror
	//safeguard:mirror-foreign-record
	if stored.Cluster != s.ID || stored.Declaration != mirror.Directories[path].Index {
		return MirrorRecord{}
	}

	// A member that was reverted together with its log can claim the same epoch again, but with older files.
	//safeguard:mirror-any-claim
	isPermitted := stored == mirror.Directories[path].Permitted
	if isPermitted && stored.Claim == mirror.Permit.Epoch && node == mirror.Permit.Node {
		stored.Kind, stored.Position.Epoch, stored.Claim = CopyHead, stored.Claim, 0
	}
	return stored
}

// IsLatestHead reports whether a result of ReadMirrorRecord is a head of the last epoch in which an owner could write.
func (m MirrorState) IsLatestHead(r MirrorRecord) bool {
	//safeguard:mirror-copy-is-exact
	//safeguard:mirror-old-head-is-exact
	return r.Kind == CopyHead && r.Position.Epoch >= m.Permit.Epoch
}
