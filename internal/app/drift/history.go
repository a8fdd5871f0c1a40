package drift

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// Neither clocks nor counters can order the changes of two members: clocks differ, `cp -p` keeps old dates, and a
// reverted snapshot counts the same numbers again. Each member therefore gives every content of a file a random ID, and
// notes which IDs of that file it already knew when the content appeared. This is Lamport's "happened before" relation.

// A RevisionID identifies one content of one file on one member. Zero means that the member has never had the file.
type RevisionID uint32

// A Revision is a member's knowledge of where the current content of a file stands in the file's history.
type Revision struct {
	ID RevisionID `json:"id,omitempty"`
	// Follows lists the latest revisions, of any member, that existed before this one.
	Follows []RevisionID `json:"follows,omitempty"`
	Origin  Origin       `json:"origin,omitempty"`
	// WasServed means that the member has owned the group with this content.
	WasServed bool `json:"was_served,omitempty"`
}

// Origin says how a member learned of a revision.
type Origin string

const (
	OriginTracked  Origin = ""         // The member has seen the file change, or has seen it equal on another member.
	OriginFound    Origin = "found"    // The file was there when the member first read the installation.
	OriginUpgraded Origin = "upgraded" // The file was there when an upgrade of had made the member compare it.
)

func (r Revision) isNewerThan(other Revision) bool {
	if other.ID == 0 {
		return r.ID != 0 && r.Origin == OriginTracked
	}
	return slices.Contains(r.Follows, other.ID)
}

// orderFiles says which of two different files is newer. The result is that of here.
func orderFiles(here, there File) State {
	// A package update must never stop a patch night, whichever member has had it.
	isPackagedOrAbsent := func(f File) bool { return f.IsPackaged || f.Sum == absent }
	isEnabledOnOne := here.IsOptional != there.IsOptional
	if isPackagedOrAbsent(here) && isPackagedOrAbsent(there) && !isEnabledOnOne {
		return Packaged
	}

	switch {
	//safeguard:files-any-change-is-newer
	case here.isNewerThan(there.Revision):
		return Ahead
	case there.isNewerThan(here.Revision):
		return Behind
	}

	// An upgrade of had must not turn an old warning into a refusal. Keys that were never equal probably differ on purpose.
	predatesUpgrade := func(f, other File) bool {
		return f.Origin == OriginUpgraded && (other.Origin != OriginTracked || other.ID == 0)
	}
	isOwnKey := func(f File) bool { return f.IsTLS && f.Origin != OriginTracked }
	switch {
	case predatesUpgrade(here, there), predatesUpgrade(there, here), isOwnKey(here) && isOwnKey(there):
		return Inherited

	// A new server has the defaults of its packages, which nobody has chosen. An edit that no user has had may be a leftover.
	case here.IsPackaged:
		return Behind
	case there.IsPackaged && here.WasServed:
		return Ahead

	case here.WasServed:
		return Diverged
	}
	return Undecided
}

const (
	// maxKnownRevisions covers about a dozen changes of a file. The order of an even older revision is unknown.
	maxKnownRevisions = 24
	// maxRemovedBytes limits the records of files that this member does not have. The service can create and remove files.
	maxRemovedBytes     = 512 << 10
	recordOverheadBytes = 100
	// maxSkippedBytes limits the records of files that are not read now. The service can hide one directory after another.
	maxSkippedBytes = maxKeyBytes + maxFiles*recordOverheadBytes
)

// A history is what a member remembers about the files of one group.
type history struct {
	Files map[string]record `json:"files"` // by key; see FileID.key
	// Sources lists the resources whose files have been read before. The empty name stands for [[group.files]].
	Sources  []string `json:"sources,omitempty"`
	WasOwner bool     `json:"was_owner,omitempty"` // at the previous reading
	// IsUpgraded means that the group was configured under an earlier InventoryVersion, and its files have not been read since.
	IsUpgraded bool `json:"is_upgraded,omitempty"`
	// Observed says how the services have fared.
	Observed observation `json:"observed,omitzero"`
	// Runs is by resource.
	Runs map[string]workingRun `json:"runs,omitempty"`

	settledAt time.Time // like readAt, for the last reading during which no deployment was replacing files
	readAt    time.Time // when the previous reading began, or zero
	isDirty   bool      // The history differs from its copy on disk.
}

type record struct {
	Revision
	Sum        string       `json:"sum,omitempty"`
	RemovedSum string       `json:"removed_sum,omitempty"` // the last content of an absent file
	SharedSum  string       `json:"shared_sum,omitempty"`  // see fileDigest
	IsPackaged bool         `json:"is_packaged,omitempty"`
	AtStart    startContent `json:"at_start,omitzero"`
	// IsOwn means that no content of the file has ever been seen on another member.
	IsOwn bool `json:"is_own,omitempty"`
	// Known lists the revisions that the next change will follow, oldest first.
	Known []RevisionID `json:"known,omitempty"`
	Trial trial        `json:"trial,omitzero"`
	// Access is about the mode and the owner.
	Access accessRecord `json:"access,omitzero"`
	// EarlierSumAt is set while Sum is from an earlier parserVersion. It is when that version last saved the history.
	EarlierSumAt time.Time `json:"earlier_sum_at,omitzero"`
}

func withRevision(known []RevisionID, id RevisionID) []RevisionID {
	known = slices.DeleteFunc(slices.Clone(known), func(other RevisionID) bool { return other == id })
	return append(known[max(0, len(known)+1-maxKnownRevisions):], id)
}

// update records the changes in a fresh reading, and completes that reading with the revisions and the removed files.
func (h *history) update(local *reading, isOwner bool) {
	if h.Files == nil {
		h.Files = map[string]record{}
	}
	h.limitUnseenFiles(local)
	for key, r := range h.Files {
		if _, exists := local.Files[key]; !exists && r.ID != 0 && local.covers(key) {
			local.Files[key] = File{}
		}
	}

	for key, file := range local.Files {
		r := h.Files[key]

		// A package manager records a file some time after it has replaced it. The update has then looked like an edit.
		if file.Sum == r.Sum && file.IsPackaged && !r.IsPackaged {
			r.Follows = nil
		}

		// If a deployment is undone, the restored file must not look like the latest change.
		//safeguard:files-undone-is-newer
		isSettled := file.Sum != unreadable && !local.replaced[key]
		if isSettled && !r.EarlierSumAt.IsZero() {
			r, h.isDirty = r.withCurrentSum(file), true
		}
		if isSettled && file.Sum != r.Sum {
			r = h.recordChange(r, file, parseKey(key).Resource)
			h.isDirty = true
		}
		if isSettled && r.ID != 0 {
			wasServed := r.WasServed || isOwner
			h.isDirty = h.isDirty || wasServed != r.WasServed || file.IsPackaged != r.IsPackaged || file.sharedSum != r.SharedSum
			r.WasServed, r.IsPackaged, r.SharedSum = wasServed, file.IsPackaged, file.sharedSum
			if file.isDeployed && r.AtStart != (startContent{}) {
				r.AtStart, h.isDirty = startContent{}, true
			}
			h.Files[key] = r
		}
		if r.ID != 0 && !local.replaced[key] {
			access := r.Access.update(file)
			h.isDirty = h.isDirty || access.Current != r.Access.Current
			r.Access = access
			h.Files[key] = r
		}

		file.Revision, file.Load, file.isOwn = r.Revision, r.findLoadState(file), r.IsOwn || r.Origin != OriginTracked
		local.Files[key] = file
	}

	for _, source := range local.Sources {
		if !slices.Contains(h.Sources, source) {
			h.Sources, h.isDirty = append(h.Sources, source), true
		}
	}
	h.isDirty = h.isDirty || h.WasOwner != isOwner || h.IsUpgraded
	h.WasOwner, h.IsUpgraded, h.readAt = isOwner, false, local.began
	if len(local.replaced) == 0 {
		h.settledAt = local.began.Round(0)
	}
}

// recordChange returns the record for the new content of a file.
func (h *history) recordChange(old record, file File, source string) record {
	// A new default from the package does not supersede an edit on another member.
	if old.IsPackaged && file.IsPackaged {
		old.Sum = file.Sum
		return old
	}

	revision := Revision{ID: RevisionID(max(1, rand.Uint32())), Follows: old.Known, WasServed: h.WasOwner}
	mayHaveExisted := h.readAt.IsZero() || file.changeTime.Before(h.readAt)
	switch {
	// After a downgrade, the previous version has recorded the files that it does not compare as removed.
	case h.IsUpgraded && old.Sum == absent:
		revision.Origin, revision.Follows = OriginUpgraded, nil
	case !slices.Contains(h.Sources, source):
		revision.Origin, revision.Follows = OriginFound, nil

	// A disk was mounted again, or the configuration now names an old file. Neither makes the file new.
	case old.Sum == absent && mayHaveExisted, old.Sum == absent && file.Sum == old.RemovedSum:
		revision.Follows = nil

	// The default from a newly installed package does not supersede an edit either.
	case old.Sum == absent && file.IsPackaged:
		revision.Follows = nil
	}

	next := record{Revision: revision, Sum: file.Sum, Known: withRevision(old.Known, revision.ID)}
	next.IsOwn = !old.IsPackaged && (old.ID == 0 || old.IsOwn || old.Origin != OriginTracked)
	if revision.Origin == OriginTracked {
		next.AtStart = old.findStartContent(file)
		next.Trial = h.beginTrial(old, file)
	}
	if file.Sum == absent {
		next.RemovedSum = old.Sum
	}

	// A new jvmRoute does not supersede an edit on another member, although the service has yet to work with it.
	if file.sharedSum != "" && file.sharedSum == old.SharedSum {
		next.Revision, next.Known, next.IsOwn = old.Revision, old.Known, old.IsOwn
	}
	return next
}

// learn notes the revisions of another member. local must have been read after remote, so that every change that this
// member has yet to notice is later than those revisions. isPair means that the group has no third member.
func (h *history) learn(local *reading, remote *Inventory, isPair bool) {
	for key, there := range remote.Files {
		here := local.Files[key]
		if there.ID == 0 || here.Sum == unreadable || !local.covers(key) {
			continue
		}

		// The content from a running sync or deployment is recorded later, but it was chosen before this revision.
		//safeguard:files-copy-is-newer
		if local.replaced[key] {
			continue
		}

		r := h.Files[key]
		if !slices.Contains(r.Known, there.ID) {
			r.Known, h.isDirty = withRevision(r.Known, there.ID), true
		}
		mayDifferOnThird := r.Origin == OriginUpgraded && !isPair
		if r.Sum == there.Sum && (r.Origin != OriginTracked || r.IsOwn) && !mayDifferOnThird {
			r.Origin, r.IsOwn, h.isDirty = OriginTracked, false, true
		}
		h.Files[key] = r
		h.adoptOutcome(key, there, r.Sum == there.Sum)
	}
}

// limitUnseenFiles forgets absent files beyond maxRemovedBytes, and those that local does not cover beyond maxSkippedBytes.
func (h *history) limitUnseenFiles(local *reading) {
	var removedBytes, skippedBytes int
	maps.DeleteFunc(h.Files, func(key string, r record) bool {
		_, isRead := local.Files[key]
		switch {
		case r.Sum == absent:
			removedBytes += len(key) + recordOverheadBytes
			return removedBytes > maxRemovedBytes
		case !isRead && !local.covers(key):
			skippedBytes += len(key) + recordOverheadBytes
			return skippedBytes > maxSkippedBytes
		}
		return false
	})
}
