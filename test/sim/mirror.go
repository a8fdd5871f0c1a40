package sim

import (
	"strconv"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// Packages scheduler and reconcile make all decisions about a mirrored directory. The code below carries out the tasks, as
// package mirror does in production. A cut is atomic here, because the engine has a judge of its own.

const (
	mirroredGroup = "g1"
	mirroredPath  = "/srv/data"

	cutInterval = 400 * time.Millisecond
	// finalPassTimeout is how long a final pass waits for a receiver.
	finalPassTimeout = 10 * time.Second
)

// A version is the content of a directory: the last of a series of writes. The empty directory is nil.
type version struct {
	previous *version
	number   int // how many writes it holds
	at       time.Duration
}

// contains reports whether v holds all writes of other.
func (v *version) contains(other *version) bool {
	for other != nil && v != nil && v.number > other.number {
		v = v.previous
	}
	return other == nil || v == other
}

// dataDisk is the part of a mirrored directory that a snapshot of the disk holds.
type dataDisk struct {
	content *version
	record  cluster.MirrorRecord
	// commonCut is the last cut that the other member has confirmed, or that this one has published.
	commonCut *version
}

// directory is the mirrored directory of one machine.
type directory struct {
	dataDisk
	setAside []*version

	kernel    *actor // the boot to which the next two fields belong
	bootID    int
	currentAt time.Time

	unmountedAt time.Time     // zero while the file system is mounted
	isFull      bool          // nothing can be received
	isRebooting bool          // a shutdown ends in a boot
	troubledAt  time.Duration // when the machine last had a fault or no lease

	snapshot *dataSnapshot
	// revertedTo is the record of the snapshot to which the directory was reverted, until the directory is used or replaced.
	revertedTo *cluster.MirrorRecord
}

// mirrorHelper is the state of the copying, which ends with its agent.
type mirrorHelper struct {
	task      reconcile.MirrorTask
	taskSince time.Duration
	report    cluster.DirectoryReport
	isRead    bool

	receiver  *agentProcess // nil without a connection
	followsAt time.Duration // when the first copy or the comparison of that connection is finished
	stampAt   time.Duration
}

// addMirrorInput completes the input of the reconciler.
func (p *agentProcess) addMirrorInput(in *reconcile.Input) {
	dir := &p.machine.directory
	if dir.kernel != p.machine.kernel {
		dir.kernel, dir.currentAt = p.machine.kernel, time.Time{}
		dir.bootID++
	}
	in.BootID = strconv.Itoa(dir.bootID)
	if p.mirror.isRead {
		in.Mirrors = map[string]cluster.DirectoryReport{mirroredPath: p.mirror.report}
	}
}

// setMirrorTask takes the task from a plan.
func (p *agentProcess) setMirrorTask(tasks []reconcile.MirrorTask) {
	h := &p.mirror
	var task reconcile.MirrorTask
	if len(tasks) > 0 {
		task = tasks[0]
	}
	if task.Job != h.task.Job {
		p.world.log("%s: its mirror has the job %s", p.machine.name, task.Job)
		h.taskSince = p.world.now
		p.world.after(p.world.upTo(20*time.Millisecond), &p.actor, p.stepMirror)
	}
	h.task = task
}

func (p *agentProcess) stepMirrorRepeatedly() {
	p.stepMirror()
	p.world.after(cutInterval, &p.actor, p.stepMirrorRepeatedly)
}

// stepMirror works on the current task, and reports the result.
func (p *agentProcess) stepMirror() {
	h, dir := &p.mirror, &p.machine.directory
	isSender := h.task.Job == reconcile.MirrorSend || h.task.Job == reconcile.MirrorFinalPass
	switch {
	case !dir.unmountedAt.IsZero():
		h.receiver = nil
	case h.task.Job == reconcile.MirrorStore:
		dir.store(h.task.Record)
		h.receiver = nil
	case isSender && dir.record.Kind != "":
		p.send()
	default:
		h.receiver = nil
	}
	p.reportDirectory()
}

// store replaces the record. Nothing of an earlier declaration applies to a later one.
func (dir *directory) store(record cluster.MirrorRecord) {
	if record.Declaration != dir.record.Declaration {
		dir.commonCut = nil
	}
	dir.record = record
}

// reportDirectory wakes the reconciler if the condition of the directory has changed.
func (p *agentProcess) reportDirectory() {
	w, h, dir := p.world, &p.mirror, &p.machine.directory
	report := cluster.DirectoryReport{Record: dir.record, Compared: h.report.Compared, FinalPass: h.report.FinalPass}
	if dir.kernel == p.machine.kernel {
		report.CurrentAt = dir.currentAt.Truncate(time.Second)
	}
	if !dir.unmountedAt.IsZero() {
		report = cluster.DirectoryReport{Fault: cluster.DiskUnmounted, FaultSince: dir.unmountedAt}
	}
	if h.receiver != nil {
		report.IsFollowed, report.Remaining = w.now >= h.followsAt, max(0, h.followsAt-w.now).Round(time.Second)
		report.Backlog, report.ForeignWriter = w.mirror.backlog, w.mirror.foreignWriter
	}
	if report.IsFollowed {
		report.Compared = max(report.Compared, h.task.Compare)
	}
	if !h.isRead || !report.Equal(h.report) {
		h.report, h.isRead = report, true
		p.wakeReconciler()
	}
}

// send publishes one cut on the receiver, if that is possible now.
func (p *agentProcess) send() {
	w, h, dir := p.world, &p.mirror, &p.machine.directory
	isFinal := h.task.Job == reconcile.MirrorFinalPass
	if isFinal && h.report.FinalPass.Epoch == h.task.Epoch {
		return
	}
	if w.now >= h.stampAt+cluster.MirrorStampInterval || isFinal && h.stampAt < h.taskSince {
		dir.record.Position.Stamp++
		h.stampAt = w.now
	}

	p.connectReceiver()
	isReady := h.receiver != nil && w.now >= h.followsAt
	isSilent := h.receiver == nil || w.mirror.losesConfirmations
	if isFinal && (w.mirror.failsFinalPass || isSilent && w.now > h.taskSince+finalPassTimeout) {
		w.log("%s: its final pass fails", p.machine.name)
		w.Stats.FailedPasses++
		p.endFinalPass(false)
		return
	}
	if !isReady || w.mirror.isBusy && !isFinal {
		return
	}

	record := dir.record
	record.Kind, record.Claim = cluster.CopyComplete, 0
	if isFinal {
		record.Kind = cluster.CopyHead
	}
	w.checkLiveContent(p.machine)
	h.receiver.publish(dir.dataDisk, record)
	if w.mirror.losesConfirmations {
		return
	}
	dir.commonCut, dir.currentAt = dir.content, p.machine.clock()
	if isFinal {
		p.endFinalPass(true)
	}
}

func (p *agentProcess) endFinalPass(isConfirmed bool) {
	p.mirror.report.FinalPass = cluster.FinalPass{Epoch: p.mirror.task.Epoch, IsConfirmed: isConfirmed}
	p.wakeReconciler()
}

// connectReceiver keeps or makes the connection to the peer, for as long as that member accepts this sender.
func (p *agentProcess) connectReceiver() {
	w, h := p.world, &p.mirror
	peer := w.byName[h.task.Peer]
	isLinked := peer.isAgentRunning() && !w.isPartitioned(p.machine, peer) && !w.isPartitioned(peer, p.machine) && !w.mirror.isStalled
	if !isLinked || peer.directory.isFull || !peer.directory.unmountedAt.IsZero() {
		h.receiver = nil
		return
	}
	theirs, dir := peer.agent.mirror.task, &peer.directory
	if theirs.Job != reconcile.MirrorReceive || theirs.Peer != p.machine.name || theirs.Epoch != h.task.Epoch || theirs.Record != h.task.Record {
		h.receiver = nil
		return
	}

	isFirstCopy := dir.record.Declaration != theirs.Record.Declaration
	if isFirstCopy {
		theirs.Record.Position = p.machine.directory.record.Position
		dir.store(theirs.Record)
	}
	if h.receiver != peer.agent || isFirstCopy {
		h.receiver, h.followsAt = peer.agent, w.now+w.upTo(time.Second)
		if !dir.record.IsComplete() {
			h.followsAt += w.mirror.firstCopyTime
		}
	}
}

// publish makes the directory equal to that of a sender. As in the engine, what the receiver has had unchanged since the last
// common cut is simply replaced, and everything else is set aside.
func (p *agentProcess) publish(sender dataDisk, record cluster.MirrorRecord) {
	dir := &p.machine.directory
	isUnchanged := dir.commonCut.contains(dir.content) && sender.commonCut.contains(dir.content)
	if !isUnchanged && !sender.content.contains(dir.content) {
		p.world.log("%s sets its files aside", p.machine.name)
		dir.setAside = append(dir.setAside, dir.content)
	}
	p.world.checkPublish(p.machine, sender.content)
	dir.dataDisk = dataDisk{content: sender.content, record: record, commonCut: sender.content}
	dir.currentAt, dir.revertedTo = p.machine.clock(), nil
	p.reportDirectory()
}
