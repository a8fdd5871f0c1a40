package votes

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
)

// witnessRefreshInterval is the longest time between two writes of a member. Reading alone would not reveal that the
// member has lost the permission to write.
const witnessRefreshInterval = 6 * time.Hour

// WitnessVote decides when one member acquires, casts and releases the vote of one witness store. The rules are in
// raft/DESIGN.md, "Witness vote", and test/model checks them. Each agent process creates its own WitnessVote, and a new
// one when the store is replaced. It is not safe for concurrent use.
type WitnessVote struct {
	self  string // the name of this member
	store cluster.WitnessStore

	phase   witnessPhase
	release releaseWait
	// heldRecord is the write by which this process last acquired the vote.
	heldRecord WitnessRecord

	// record and version are what this process last read or wrote. After a failed request they are not current.
	record    WitnessRecord
	version   string
	isCurrent bool
	// generation is the highest one that this process has seen or tried to write.
	generation uint64

	pending            *WitnessRequest // the request whose response is awaited
	pendingFingerprint uint64          // stateFingerprint when the pending write was sent
	lastRequest        time.Time
	hadConflict        bool // a write from the current version has met a conflict
	retryNow           bool // the record must be read again without delay

	lastWriteAt        time.Time // when this process last wrote successfully
	writtenFingerprint uint64    // stateFingerprint at that time

	// readFailure and writeFailure are separate, so that successful reads do not hide a store that refuses writes.
	readFailure, writeFailure string

	// expectAnswersSince is when this process started or last withheld its heartbeats. The other member cannot be
	// blamed for silence before that time.
	expectAnswersSince time.Time
	lastStep           time.Time
	resumedAt          time.Time // the end of the latest pause of this machine
	votingSince        time.Time // since when this member is known to have been a voter

	neededSince time.Time // since when isNeeded has been true, or zero
	linkDownAt  time.Time // when WitnessInput.ClientLinkDown was last set
}

type witnessPhase int

const (
	witnessIdle witnessPhase = iota // this process has no right to the vote
	witnessInUse
	// witnessStopping lasts until the caller has stopped casting the vote, which it confirms with its next call of Step.
	witnessStopping
	// witnessReleasing waits until the other member may have the vote. This process can still resume without a write.
	witnessReleasing
)

// releaseWait holds what must have passed before the vote is released.
type releaseWait struct {
	barrier uint64    // the other member must apply an entry after this Raft index
	until   time.Time // when every lease that the witness vote has granted has expired
}

// WitnessInput is what a member knows about itself and the other member. All times are on its boot-time clock.
type WitnessInput struct {
	// State includes the whole stored log while this process has not caught up, because catching up needs a leader.
	State cluster.State
	// Voters is the latest Raft configuration on this member, committed or not.
	Voters []string
	// LastIndex is the end of this member's log, and Applied is the latest committed entry that it has applied.
	LastIndex, Applied uint64

	Timing         lease.Timing
	LongestPromise time.Duration // see lease.Machine.LongestPromise
	LeaderlessFor  time.Duration // how long this member has known no leader that can commit, or 0

	Leaving     bool // this member is shutting down gracefully
	Yielding    bool // this member withholds its heartbeats, so that its groups are taken over
	DiskFailing bool // this member's disk hangs or refuses writes
	// ClientLinkDown means that this member could not serve any group, because the interfaces of the VIPs have no carrier.
	ClientLinkDown bool

	Peer WitnessPeer
}

// WitnessPeer describes the other member.
type WitnessPeer struct {
	LastHeartbeat   time.Time // when its latest heartbeat arrived, or zero
	RespondingSince time.Time // since when its heartbeats have arrived without a gap
	LastAnswer      time.Time // see lease.Machine.LastAnswer
	Expired         bool      // whether this member's promise to it has expired
	Applied         uint64    // from its latest heartbeat
	Report          cluster.Report
}

// WitnessRequest is one request to the store: a read, or a compare-and-swap if Write is set.
type WitnessRequest struct {
	Write   *WitnessRecord
	Version string // the version that Write replaces
}

// WitnessResponse is the result of a WitnessRequest.
type WitnessResponse struct {
	Record   WitnessRecord // what a read has found
	Version  string        // the version that was read or written
	Conflict bool          // nothing was written, because the version was not current
	Failure  string        // why the request failed or timed out; a write may still take effect
}

// NewWitnessVote returns the WitnessVote of a member. It does not hold the vote, whatever the record says.
func NewWitnessVote(self string, store cluster.WitnessStore, now time.Time) *WitnessVote {
	return &WitnessVote{self: self, store: store, expectAnswersSince: now, votingSince: now}
}

// Voter returns the voter for which this member may answer now, or "". After each Step, the caller must apply the
// result to Raft and to the lease. Only then may it send the request, or gather the input of the next Step.
func (w *WitnessVote) Voter() string {
	if w.phase != witnessInUse {
		return ""
	}
	return w.store.Voter()
}

// LeaseEvent returns the event that applies the result of Voter to the lease.
func (w *WitnessVote) LeaseEvent() lease.WitnessVoteChanged {
	return lease.WitnessVoteChanged{Voter: w.Voter(), MinApplied: w.heldRecord.Index}
}

// Step returns the next request to the store, or nil. It must be called about once per heartbeat interval, and after
// each response. There is at most one request at a time. The caller passes its result to HandleResponse, at the latest
// after lease.Timing.WitnessTimeout.
func (w *WitnessVote) Step(in WitnessInput, now time.Time) *WitnessRequest {
	if in.Yielding {
		w.expectAnswersSince = now
	}
	if !w.lastStep.IsZero() && now.Sub(w.lastStep) > in.Timing.Suspect {
		w.resumedAt = now
	}
	w.lastStep = now
	if !slices.Contains(in.Voters, w.self) {
		w.votingSince = now
	}
	if in.ClientLinkDown {
		w.linkDownAt = now
	}
	needed := w.isNeeded(in, now)
	if !needed {
		w.neededSince = time.Time{}
	} else if w.neededSince.IsZero() {
		w.neededSince = now
	}

	// After a pause of this machine, the other member gets one heartbeat interval to respond. Acquiring the vote without
	// need would leave that member unable to take over until the vote is released.
	hasJustResumed := now.Sub(w.resumedAt) < in.Timing.Heartbeat
	needed = needed && !hasJustResumed && !w.defersToPeer(in, now)
	w.advancePhase(in, needed, now)
	if w.pending != nil {
		return nil
	}
	w.pending = w.nextRequest(in, needed, now)
	if w.pending != nil {
		w.lastRequest, w.retryNow = now, false
		w.pendingFingerprint = stateFingerprint(in.State)
	}
	return w.pending
}

// isNeeded reports whether the quorum depends on the witness vote, and it is this member's turn to acquire it.
func (w *WitnessVote) isNeeded(in WitnessInput, now time.Time) bool {
	canUseVote := slices.Contains(in.Voters, w.self) && slices.Contains(in.Voters, w.store.Voter())
	isOwner := in.State.OwnsAnyGroup(w.self)
	switch {
	case !canUseVote, in.Yielding:
		return false
	case !slices.Contains(in.Voters, in.State.OtherMember(w.self)):
		return true
	case in.Leaving && !isOwner:
		return false // A member that stops while it holds the vote leaves the other one without quorum.
	case in.Peer.Expired && !w.awaitsFirstLeaseRequest(in, now):
		return true
	case in.Peer.Report.Leaving && !in.Leaving:
		return true
	}
	delay, observed := w.acquireDelay(in), now.Sub(w.expectAnswersSince)
	if isOwner && min(now.Sub(in.Peer.LastAnswer), observed) > delay {
		return true
	}
	// Leases need no leader, so there is time to wait for two elections.
	return min(in.LeaderlessFor, observed) > delay+2*in.Timing.Election() && !in.DiskFailing
}

// awaitsFirstLeaseRequest reports whether this member has just become a voter, and the other member responds. Only voters
// are asked for promises, so an expired promise is no sign of a failure yet.
func (w *WitnessVote) awaitsFirstLeaseRequest(in WitnessInput, now time.Time) bool {
	return now.Sub(w.votingSince) < in.Timing.Suspect && now.Sub(in.Peer.LastAnswer) < in.Timing.Suspect
}

// defersToPeer reports whether this member leaves a vote that it needs to the other member, because it cannot reach
// its clients. It may still reach the store over another network.
func (w *WitnessVote) defersToPeer(in WitnessInput, now time.Time) bool {
	peerCompetes := slices.Contains(in.Voters, in.State.OtherMember(w.self)) && !in.Peer.Report.Leaving
	if w.phase != witnessIdle || !peerCompetes {
		return false
	}

	// The other member's turn lasts until its promise has expired and a request has had time to finish. The turn is added
	// to the usual delay, so the owner still comes first if both links are down.
	turn := withDrift(in.LongestPromise) + in.Timing.WitnessTimeout()
	if now.Sub(w.neededSince) > turn {
		return false
	}

	// The ports of a switch do not all return together, so a standby whose link returns first lets the owner follow.
	hasJustReturned := now.Sub(w.linkDownAt) < in.Timing.Lease
	return in.ClientLinkDown || hasJustReturned && !in.State.OwnsAnyGroup(w.self)
}

// acquireDelay returns how long this member waits for the other one. An owner acquires the vote well before its lease
// expires, and a standby only afterwards. So in a partition the owner wins, and nothing moves.
func (w *WitnessVote) acquireDelay(in WitnessInput) time.Duration {
	switch {
	case MainOwner(in.State) == w.self:
		return in.Timing.ExtendedLease / 3
	case in.State.OwnsAnyGroup(w.self):
		return in.Timing.ExtendedLease / 2
	}
	return withDrift(in.LongestPromise)
}

// advancePhase stops and resumes the use of the vote. Neither needs the store.
func (w *WitnessVote) advancePhase(in WitnessInput, needed bool, now time.Time) {
	peerResponds := now.Sub(in.Peer.LastHeartbeat) <= in.Timing.Suspect
	switch w.phase {
	case witnessInUse:
		if !needed && peerResponds && w.isPeerBack(in, now) {
			w.phase = witnessStopping
		}
	case witnessStopping:
		w.phase = witnessReleasing
		w.release = releaseWait{barrier: in.LastIndex, until: now.Add(withDrift(in.LongestPromise))}
	case witnessReleasing:
		if needed || !peerResponds {
			w.phase = witnessInUse
		}
	}
}

// isPeerBack reports whether the other member could form the quorum together with this one.
func (w *WitnessVote) isPeerBack(in WitnessInput, now time.Time) bool {
	name := in.State.OtherMember(w.self)
	isVoter := slices.Contains(in.Voters, name) && in.Peer.Report.ID == in.State.Nodes[name].ID
	isSteady := now.Sub(in.Peer.RespondingSince) >= in.Timing.Suspect && !in.Peer.Report.DiskFailing
	return isVoter && isSteady && in.Peer.Applied >= in.Applied && in.LeaderlessFor == 0
}

// mayRelease reports whether the other member has everything that the witness vote has acknowledged, and no promise of
// the witness vote is still valid.
func (w *WitnessVote) mayRelease(in WitnessInput, now time.Time) bool {
	//safeguard:witness-released-before-barrier
	if in.Peer.Applied <= w.release.barrier {
		return false
	}
	//safeguard:witness-released-during-lease
	if now.Before(w.release.until) {
		return false
	}
	return w.isPeerBack(in, now)
}

// nextRequest chooses the request to send when none is pending.
func (w *WitnessVote) nextRequest(in WitnessInput, needed bool, now time.Time) *WitnessRequest {
	if w.isCurrent && !w.mayWrite(in) {
		w.writeFailure = "" // No write can show that the failure has ended.
	} else if w.isCurrent {
		if write := w.nextWrite(in, needed, now); write != nil {
			return write
		}
	}
	interval := in.Timing.WitnessPoll()
	if needed && w.phase == witnessIdle {
		interval = min(interval, max(in.Timing.Heartbeat, 100*time.Millisecond))
	}
	if w.retryNow || w.lastRequest.IsZero() || now.Sub(w.lastRequest) >= interval {
		return &WitnessRequest{}
	}
	return nil
}

// nextWrite returns the write that the current record calls for, or nil. The record must allow this member to write.
func (w *WitnessVote) nextWrite(in WitnessInput, needed bool, now time.Time) *WitnessRequest {
	id := in.State.Nodes[w.self].ID
	namesSelf := w.record.Holder == id
	switch {
	case w.phase == witnessIdle:
		// A record that names this member or is out of date is repaired by acquiring the vote and releasing it.
		if needed || namesSelf || w.isOutdated(in.State) {
			return w.write(in, id)
		}
	case !namesSelf: // The read was stale, which ends in a conflict, or the store was restored from a backup.
		return w.write(in, id)
	case w.phase == witnessReleasing && w.writeFailure == "" && w.mayRelease(in, now):
		// From here on, only another successful write gives this process the vote, because the release may take effect
		// at any later time.
		w.phase = witnessIdle
		return w.write(in, "")
	}
	if w.isRefreshDue(in, now) {
		return w.write(in, w.record.Holder)
	}
	return nil
}

// isRefreshDue reports whether the record should be written again with the latest index. That also tests the permission
// to write.
func (w *WitnessVote) isRefreshDue(in WitnessInput, now time.Time) bool {
	// While the store votes without the other member, that member lacks committed entries. A store that does not vote is
	// written too: that shows when it works again, and locks out a member that is restored to a time when it voted.
	votesWithoutPeer := len(in.Voters) < 3 && slices.Contains(in.Voters, w.store.Voter())
	if votesWithoutPeer || in.LeaderlessFor > 0 {
		return false
	}
	if w.lastWriteAt.IsZero() || w.writeFailure != "" {
		return true
	}
	return stateFingerprint(in.State) != w.writtenFingerprint || now.Sub(w.lastWriteAt) >= witnessRefreshInterval
}

// stateFingerprint returns a number that changes when a group gets a new owner, the voters change, or a configuration is
// applied. After such a change, the Raft index in the record must be updated.
func stateFingerprint(st cluster.State) uint64 {
	count := st.Voters.Index + st.ConfigVersion
	// order-free: a sum
	for _, gs := range st.Groups {
		count += gs.Epoch
	}
	return count
}

// write returns a request that replaces the current record.
func (w *WitnessVote) write(in WitnessInput, holder string) *WitnessRequest {
	w.generation++
	next := NewWitnessRecord(in.State, w.store)
	next.Generation, next.Holder, next.Index = w.generation, holder, in.Applied
	if !w.isSuperseded(in.State) {
		next.Index = max(next.Index, w.record.Index)
	}
	return &WitnessRequest{Write: &next, Version: w.version}
}

// mayWrite reports whether the record allows this member to replace it.
func (w *WitnessVote) mayWrite(in WitnessInput) bool {
	if w.isSuperseded(in.State) {
		return true
	}
	//safeguard:witness-acquired-with-old-log
	if w.isForeign(in.State) || in.LastIndex < w.record.Index {
		return false
	}
	id := in.State.Nodes[w.self].ID
	//safeguard:witness-taken-from-holder
	if !w.mayBeHeldBy(id) {
		return false
	}
	return slices.Contains(w.record.Members, id)
}

// isSuperseded reports whether the record belongs to an incarnation that a forced quorum has ended.
func (w *WitnessVote) isSuperseded(st cluster.State) bool {
	return w.record.Store == w.store.ID && st.WitnessStore != nil &&
		slices.Contains(st.WitnessStore.Superseded, w.record.Incarnation)
}

// isForeign reports whether the record belongs to another cluster, or quorum was forced without this member.
func (w *WitnessVote) isForeign(st cluster.State) bool {
	return w.record.Store != w.store.ID || w.record.Incarnation != st.Incarnation && !w.isSuperseded(st)
}

// isOutdated reports whether the record allows other machines to acquire the vote than the current members.
func (w *WitnessVote) isOutdated(st cluster.State) bool {
	return w.isSuperseded(st) || !slices.Equal(w.record.Members, memberIDs(st))
}

// HandleResponse processes the result of the request that Step has returned.
func (w *WitnessVote) HandleResponse(r WitnessResponse, now time.Time) {
	write := w.pending.Write
	w.pending = nil
	w.isCurrent = r.Failure == "" && !r.Conflict
	switch {
	case r.Conflict:
		// Only the first of several conflicts is retried immediately, because a cached read repeats them.
		w.retryNow = !w.hadConflict
		w.hadConflict = true
	case write != nil:
		w.handleWrite(*write, r, now)
	case r.Failure != "":
		w.readFailure = r.Failure
	default:
		w.handleRead(r)
	}
}

func (w *WitnessVote) handleWrite(written WitnessRecord, r WitnessResponse, now time.Time) {
	w.writeFailure, w.hadConflict = r.Failure, false
	if r.Failure != "" {
		return
	}
	w.record, w.version = written, r.Version
	w.lastWriteAt, w.writtenFingerprint = now, w.pendingFingerprint
	if written.Holder != "" && w.phase == witnessIdle {
		w.phase, w.heldRecord = witnessInUse, written
	}
}

func (w *WitnessVote) handleRead(r WitnessResponse) {
	if r.Version != w.version {
		w.hadConflict = false
	}
	w.record, w.version, w.readFailure = r.Record, r.Version, ""
	w.generation = max(w.generation, r.Record.Generation)
	// No other member writes while this one holds the vote, unless quorum was forced there, or this machine was
	// restored from a snapshot that includes its memory.
	isLater := r.Record.Generation > w.heldRecord.Generation
	if isLater && r.Record.Holder != w.heldRecord.Holder {
		w.phase = witnessIdle
	}
}

// Report returns the value of cluster.Report.Witness.
func (w *WitnessVote) Report(in WitnessInput) cluster.WitnessReport {
	hasRecord, isFailing := w.record.Generation > 0, len(w.Conditions(in)) > 0
	report := cluster.WitnessReport{
		Reachable: hasRecord && !isFailing,
		Failing:   isFailing,
		InUse:     w.phase == witnessInUse,
	}
	report.Usable = w.phase != witnessIdle || report.Reachable && w.mayWrite(in)
	for _, name := range in.State.Members() {
		if w.record.Holder != "" && in.State.Nodes[name].ID == w.record.Holder {
			report.Holder = name
		}
	}
	if w.phase == witnessReleasing {
		report.Barrier = w.release.barrier
	}
	return report
}

// Conditions returns what keeps this member from using the store.
func (w *WitnessVote) Conditions(in WitnessInput) []incident.Condition {
	var cause catalog.Message
	failure := cmp.Or(w.readFailure, w.writeFailure)
	switch {
	case failure != "":
		cause = catalog.New(catalog.WitnessRequestFailed, "location", w.store.Location.String(), "error", failure)
	case w.record.Generation == 0, w.isSuperseded(in.State):
		return nil
	case w.isForeign(in.State):
		cause = catalog.New(catalog.WitnessRecordForeign, "node", w.self)
	case !slices.Contains(in.Voters, w.store.Voter()):
		return nil // It is normal for a member to lag behind an only voter.
	case in.LastIndex < w.record.Index && w.mayBeHeldBy(in.State.Nodes[w.self].ID):
		cause = catalog.New(catalog.WitnessLogTooOld, "node", w.self)
	default:
		return nil
	}
	condition := incident.New(catalog.WitnessStoreUnavailable, incident.Subject{Node: w.self})
	condition.Cause = cause
	return []incident.Condition{condition}
}

// mayBeHeldBy reports whether the vote is free or held by the member with an ID.
func (w *WitnessVote) mayBeHeldBy(id string) bool {
	return w.record.Holder == "" || w.record.Holder == id
}
