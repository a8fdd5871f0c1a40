package main

import (
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// This is the model of a mirrored directory on two members. Unlike the other models, it has no rules of its own: it calls the
// scheduler, the state machine and the reconciler (mirror_cluster.go). Raft and the lease are taken as correct. A file is a bit,
// and one tick is longer than mirror_max_age and than the interval of the stamps.

// mirrorRules limits a search.
type mirrorRules struct {
	faults, commands uint8
	files            uint8
	ticks            int8
	tampers          bool // a directory may be reverted or recreated
	isNew            bool // the search begins with the declaration
	// recordsUnconfirmedCuts makes a sender count a cut as common before the receiver has published it.
	recordsUnconfirmedCuts bool

	// decisions is a cache. Most states differ only in their files, which the product does not see.
	decisions map[visibleState]*decisions
}

func mirrorChecks() []check {
	return []check{
		{name: "mirror: the first copy, a fault and a command", mirror: &mirrorRules{faults: 1, commands: 1, files: 1, tampers: true, isNew: true}},
		{name: "mirror: two faults", mirror: &mirrorRules{faults: 2, files: 2, ticks: 1}},
		{name: "mirror: two faults with a revert", mirror: &mirrorRules{faults: 2, files: 1, ticks: 1, tampers: true}},
		{name: "mirror: a command and a fault or a revert", mirror: &mirrorRules{faults: 1, commands: 1, files: 1, ticks: 1, tampers: true}},
		{name: "mirror: a command, two faults with a revert", mirror: &mirrorRules{faults: 2, commands: 1, files: 2, ticks: 1, tampers: true}, deep: true},
		{name: "mirror without: confirmed cuts", mirror: &mirrorRules{faults: 1, files: 1, recordsUnconfirmedCuts: true}, wantViolation: true},
	}
}

const (
	maxFiles, maxMirrorEpoch = 2, 4

	nobody = 2  // in place of a member
	never  = -1 // in place of a tick
)

// fileSet has a bit for each file that the service has written.
type fileSet uint8

// dataDisk is what the disk of a mirrored directory holds.
type dataDisk struct {
	files, lastCut fileSet
	record         smallRecord
}

type mirrorMember struct {
	dataDisk
	// A boot resets these fields.
	currentAt           int8
	isRunning           bool // the service has a process, which is frozen while the member is cut off
	released, passEpoch uint8
	isPassConfirmed     bool

	boot                uint8
	isOff, isCutOff     bool
	lostAt, unmountedAt int8
	revertedTo          smallRecord // of the snapshot, until the directory is used or replaced
}

func (m mirrorMember) isReachable() bool { return !m.isOff && !m.isCutOff }
func (m mirrorMember) isUsable() bool    { return m.isReachable() && m.unmountedAt == never }

type mirrorState struct {
	members [2]mirrorMember
	group   smallGroup
	now     int8

	snapshot   mirrorMember
	snapshotOf uint8
	snapshotAt int8
	// olderCut is the member whose lastCut is the common cut. With nobody, only what both cuts have counts.
	olderCut uint8

	// The remaining fields exist only for the limits and the checks.
	faults, commands, written uint8
	writtenAt                 [maxFiles]int8
	live                      fileSet // what users have had last
	mayLag                    bool    // the latest permit was given while the previous owner was lost
	isExcused                 bool    // an administrator has allowed data loss, or a documented exception applies
	isTampered                bool
	violation                 string
}

func (r *mirrorRules) model() model[mirrorState] {
	r.decisions = map[visibleState]*decisions{}
	member := mirrorMember{lostAt: never, unmountedAt: never, currentAt: never}
	start := mirrorState{members: [2]mirrorMember{member, member}, snapshotOf: nobody, olderCut: nobody,
		group: smallGroup{owner: A, lastOwner: nobody, moveTo: nobody, epoch: 1, declaration: 1, source: nobody, writer: nobody}}
	start.members[A].isRunning = true
	if !r.isNew {
		start.group.isSeeded, start.group.writer, start.group.writerEpoch = true, A, 1
		start.members[A].record = smallRecord{kind: cluster.CopyHead, declaration: 1, epoch: 1}
		start.members[B].record = smallRecord{kind: cluster.CopyComplete, declaration: 1, epoch: 1}
		start.members[A].currentAt, start.members[B].currentAt = 0, 0
	}
	return model[mirrorState]{start: start, next: r.emitSuccessors, check: func(s mirrorState) string { return s.violation }}
}

func (r *mirrorRules) emitSuccessors(s mirrorState, emit func(mirrorState, string)) {
	decided := r.decide(s)
	plans := decided.plans

	// What the cluster does by itself.
	canProgress := false
	progress := func(next mirrorState, step string) {
		canProgress = canProgress || next != s
		if next.group.epoch <= maxMirrorEpoch {
			emit(next, step)
		}
	}
	for i := range uint8(2) {
		if s.members[i].isReachable() {
			r.stepAgent(s, i, plans, progress, emit)
		}
	}
	for _, c := range decided.byLeader {
		progress(s.commit(c), c.step)
	}
	if !canProgress && s.hasGoodCopy() {
		stuck := s
		stuck.violation = "M3: a good copy is refused"
		emit(stuck, "nothing happens")
	}

	r.emitUsersAndTime(s, plans, emit)
	if s.commands < r.commands {
		for _, c := range decided.byAdmin {
			next := s.commit(c)
			next.commands++
			emit(next, c.step)
		}
	}
	if online := s; s.group.isOffline && s.group.owner == nobody {
		online.group.isOffline = false
		emit(online, "an administrator brings the group online")
	}
	for i := range uint8(2) {
		r.emitFaults(s, i, emit)
	}
}

// hasGoodCopy reports whether the group is down although a member could run it without an administrator.
func (s mirrorState) hasGoodCopy() bool {
	if s.group.isOffline || s.isTampered || !s.group.isSeeded {
		return false
	}
	if owner := s.group.owner; owner != nobody && s.members[owner].isRunning && s.members[owner].isReachable() {
		return false
	}
	writer, other := s.members[s.group.writer], s.members[1-s.group.writer]
	lostAt := writer.unmountedAt
	if !writer.isReachable() {
		lostAt = writer.lostAt
	}
	isExact := other.record.kind == cluster.CopyHead && other.record.epoch == s.group.writerEpoch
	isRecent := other.record.kind != cluster.CopyIncomplete && other.currentAt != never && other.currentAt == lostAt
	return writer.isUsable() || other.isUsable() && other.record.declaration == s.group.declaration && (isExact || isRecent)
}

// stepAgent emits what the agent of a member can do next. The steps for fail never count as progress.
func (r *mirrorRules) stepAgent(s mirrorState, i uint8, plans [2]smallPlan, emit, fail func(mirrorState, string)) {
	plan, name := plans[i], nodeNames[i]
	isOwner := s.group.owner == i

	switch next := s; {
	case s.members[i].isRunning && (!isOwner || s.group.isReleasing):
		next.members[i].isRunning = false
		emit(next, name+" stops the service")
	case !s.members[i].isRunning && isOwner && !s.group.isReleasing && plan.mayStart:
		next.members[i].isRunning = true
		emit(next.goLive(i), name+" starts the service")
	case s.hasStopped(i) && !plan.delaysRelease:
		next.members[i].released = s.group.epoch
		emit(next, name+" reports the release")
	}

	switch plan.job {
	case reconcile.MirrorStore:
		s.members[i].store(plan.record)
		emit(s, name+" stores its record")
	case reconcile.MirrorSend, reconcile.MirrorFinalPass:
		r.send(s, i, plan.job, plans[1-i].job, emit, fail)
	}
}

func (s mirrorState) hasStopped(i uint8) bool {
	return s.group.owner == i && s.group.isReleasing && !s.members[i].isRunning && s.members[i].released < s.group.epoch
}

func (m *mirrorMember) store(record smallRecord) {
	if record.declaration != m.record.declaration {
		m.lastCut = 0
	}
	m.record = record
}

// isConnected reports whether a member sends to a receiver that accepts it.
func (s mirrorState) isConnected(i uint8, own, theirs reconcile.MirrorJob) bool {
	isSender := own == reconcile.MirrorSend || own == reconcile.MirrorFinalPass
	return isSender && theirs == reconcile.MirrorReceive && s.members[i].isReachable() && s.members[1-i].isReachable()
}

// send emits each way in which one cut of a member can end.
func (r *mirrorRules) send(s mirrorState, i uint8, own, theirs reconcile.MirrorJob, emit, fail func(mirrorState, string)) {
	name, isFinal := nodeNames[i], own == reconcile.MirrorFinalPass
	sender, receiver := &s.members[i], &s.members[1-i]
	isConnected := s.isConnected(i, own, theirs)

	if isConnected && receiver.record.declaration != s.group.declaration {
		receiver.store(smallRecord{kind: cluster.CopyIncomplete, declaration: s.group.declaration, epoch: sender.record.epoch, stamp: sender.record.stamp})
		emit(s, name+" begins the first copy")
		return
	}
	if isFinal {
		sender.record.stamp++
		sender.passEpoch, sender.isPassConfirmed = s.group.epoch, false
		if !isConnected {
			emit(s, "the final pass of "+name+" finds no receiver")
			return
		}
		fail(s, "the final pass of "+name+" fails")
	}
	if !isConnected {
		return
	}
	if r.recordsUnconfirmedCuts {
		next := s
		next.members[i].lastCut, next.olderCut = sender.files, 1-i
		fail(next, name+" sends a cut that does not arrive")
	}

	s = s.goLive(i).publish(i, isFinal)
	if isFinal {
		s.olderCut = i
		fail(s, "the final pass of "+name+" is not confirmed")
		sender.isPassConfirmed = true
	}
	sender.lastCut, sender.currentAt, s.olderCut = sender.files, s.now, nobody
	emit(s, name+" completes a cut of the job "+string(own))
}

// publish gives the other member the files of a sender, and checks M2. The engine sets aside only the files that have changed
// since the common cut.
func (s mirrorState) publish(i uint8, isFinal bool) mirrorState {
	sender, receiver := s.members[i], &s.members[1-i]
	common := sender.lastCut & receiver.lastCut
	if s.olderCut != nobody {
		common = s.members[s.olderCut].lastCut
	}
	switch {
	case receiver.files&common&^sender.files != 0:
		s.violation = "M2: the only copy of a file is destroyed"
	case receiver.isRunning:
		s.violation = "M2: a directory is replaced under its service"
	}

	record := smallRecord{kind: cluster.CopyComplete, declaration: sender.record.declaration, epoch: sender.record.epoch, stamp: sender.record.stamp}
	if isFinal {
		record.kind = cluster.CopyHead
	}
	receiver.dataDisk = dataDisk{files: sender.files, lastCut: sender.files, record: record}
	receiver.currentAt, receiver.revertedTo = s.now, smallRecord{}
	return s
}

// goLive checks M1 when a member starts the service or sends its files.
func (s mirrorState) goLive(i uint8) mirrorState {
	m := &s.members[i]
	firstMissing, lastWrite := s.now, int8(0)
	for file := range s.written {
		if s.live&(1<<file) != 0 {
			lastWrite = s.writtenAt[file]
		}
		if s.live&^m.files&(1<<file) != 0 {
			firstMissing = min(firstMissing, s.writtenAt[file])
		}
	}

	switch {
	case s.isExcused, m.files == s.live:
	case !s.mayLag:
		s.violation = "M1: an inexact copy goes live although the owner was not lost"
	case firstMissing < lastWrite:
		s.violation = "M1: a copy goes live that is older than mirror_max_age"
	}
	s.live, s.mayLag, s.isExcused, m.revertedTo = m.files, false, false, smallRecord{}
	return s
}

// commit applies a command of the leader or an administrator.
func (s mirrorState) commit(c command) mirrorState {
	switch {
	case c.rejection != "":
		s.violation = "the state machine rejects a command: " + c.rejection
	case c.kind == cluster.CmdPermitWrites:
		s.notePermit(s.group.owner)
	case c.kind == cluster.CmdAcceptCopy:
		s.isExcused = true
	}
	s.group = c.result
	return s
}

// notePermit records which exceptions to M1 apply when a member gets a permit.
func (s *mirrorState) notePermit(i uint8) {
	m, other := s.members[i], s.members[1-i]
	s.mayLag = s.mayLag || s.group.writer == 1-i && !other.isUsable()

	// The cluster cannot see a revert within the latest epoch, unless the other member is there and is a stamp ahead.
	old := m.revertedTo
	isLatestEpoch := old.kind != "" && (old.epoch == s.group.writerEpoch && old.kind == cluster.CopyHead || old.claim == s.group.writerEpoch)
	isOtherAhead := other.record.declaration == old.declaration && other.record.epoch == s.group.writerEpoch && other.record.stamp > old.stamp
	s.isExcused = s.isExcused || isLatestEpoch && (!other.isUsable() || !isOtherAhead)
}

func (r *mirrorRules) emitUsersAndTime(s mirrorState, plans [2]smallPlan, emit func(mirrorState, string)) {
	if i := s.group.owner; i != nobody && s.members[i].isRunning && s.members[i].isUsable() && s.written < r.files {
		next := s
		next.members[i].files |= 1 << s.written
		next.live, next.writtenAt[s.written] = next.members[i].files, s.now
		next.written++
		emit(next, "a user writes a file on "+nodeNames[i])
	}
	if s.now < r.ticks {
		s.now++
		for i, plan := range plans {
			if plan.job == reconcile.MirrorSend && s.members[i].isReachable() {
				s.members[i].record.stamp++
			}
		}
		emit(s, "more than a minute passes")
	}
}

// emitFaults emits the faults of a member, and their repairs.
func (r *mirrorRules) emitFaults(s mirrorState, i uint8, emit func(mirrorState, string)) {
	m := s.members[i]
	change := func(step string, cost uint8, edit func(s *mirrorState, m *mirrorMember)) {
		if next := s; s.faults+cost <= r.faults {
			next.faults += cost
			edit(&next, &next.members[i])
			emit(next, nodeNames[i]+" "+step)
		}
	}
	boot := func(_ *mirrorState, m *mirrorMember) {
		*m = mirrorMember{dataDisk: m.dataDisk, boot: m.boot + 1, currentAt: never, lostAt: never, unmountedAt: never, revertedTo: m.revertedTo}
	}

	switch {
	case m.isOff:
		change("boots", 0, boot)
		return
	case m.isCutOff:
		change("is reachable again", 0, func(_ *mirrorState, m *mirrorMember) { m.isCutOff, m.lostAt = false, never })
		return
	case m.unmountedAt != never:
		change("mounts its disk", 0, func(_ *mirrorState, m *mirrorMember) { m.unmountedAt = never })
	default:
		change("loses its disk", 1, func(s *mirrorState, m *mirrorMember) { m.unmountedAt = s.now })
	}
	change("loses power", 1, func(s *mirrorState, m *mirrorMember) { m.isOff, m.lostAt = true, s.now })
	change("is cut off", 1, func(s *mirrorState, m *mirrorMember) { m.isCutOff, m.lostAt = true, s.now })
	if m.isRunning {
		change("has a crash of the service", 1, func(_ *mirrorState, m *mirrorMember) { m.isRunning = false })
	}
	if !r.tampers || s.isTampered {
		return
	}

	change("gets an empty directory", 1, func(s *mirrorState, m *mirrorMember) {
		m.dataDisk, s.isTampered = dataDisk{}, true
		s.isExcused = s.isExcused || !s.group.isSeeded
		s.snapshot, s.snapshotOf, s.snapshotAt = mirrorMember{}, nobody, 0
	})
	if s.snapshotOf == nobody && s.faults < r.faults && m.isUsable() {
		change("has a snapshot taken", 0, func(s *mirrorState, m *mirrorMember) { s.snapshot, s.snapshotOf, s.snapshotAt = *m, i, s.now })
	}
	if s.snapshotOf != i || s.snapshot.dataDisk == m.dataDisk {
		return
	}
	revert := func(s *mirrorState, m *mirrorMember) {
		m.dataDisk, m.revertedTo = s.snapshot.dataDisk, s.snapshot.record
		s.isExcused = s.isExcused || !s.group.isSeeded
		s.isTampered, s.olderCut = true, nobody
		s.snapshot, s.snapshotOf, s.snapshotAt = mirrorMember{}, nobody, 0
	}
	change("is reverted, and boots", 1, func(s *mirrorState, m *mirrorMember) {
		revert(s, m)
		boot(s, m)
	})

	// With its memory, a member keeps its permit, and its clock goes back too. Both are exceptions to M1.
	change("is reverted with its memory", 1, func(s *mirrorState, m *mirrorMember) {
		*m = s.snapshot
		if m.currentAt != never {
			m.currentAt += s.now - s.snapshotAt
		}
		revert(s, m)
		s.isExcused = true
	})
}
