package reconcile

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// This file decides what a node does with the mirrored directories of its groups. The leader decides who may use them, and
// says so with a cluster.MirrorPermit. See "Mirrored data" in the DESIGN.md of package cluster.

// A MirrorJob is what a node does with a mirrored directory.
type MirrorJob string

const (
	// MirrorIdle means to neither send nor receive. The caller still reads the record and watches the file system.
	MirrorIdle MirrorJob = "idle"
	// MirrorStore means to stop sending and receiving, finish any plan of the receiver, create the directory if it is missing,
	// and then flush MirrorTask.Record.
	MirrorStore MirrorJob = "store"
	// MirrorSend means to keep the copy on MirrorTask.Peer current.
	MirrorSend MirrorJob = "send"
	// MirrorFinalPass means to raise the stamp and send a cut that makes the peer's copy a head. The caller must end it with a
	// cluster.FinalPass of MirrorTask.Epoch, also if it fails, because the release waits for that.
	MirrorFinalPass MirrorJob = "final-pass"
	// MirrorReceive means to accept cuts from MirrorTask.Peer, if that member sends in MirrorTask.Epoch and with the cluster and the
	// declaration of MirrorTask.Record. That record replaces a stored one of another cluster or declaration.
	MirrorReceive MirrorJob = "receive"
)

// A MirrorTask says what must be going on in one mirrored directory, for as long as plans list it.
type MirrorTask struct {
	Group, Path string
	Job         MirrorJob
	Peer        string
	Epoch       uint64
	// Record always has the current cluster and declaration. Only MirrorStore and MirrorReceive use the rest.
	Record cluster.MirrorRecord
	// Compare is set for MirrorSend. If it is higher than cluster.DirectoryReport.Compared, the whole tree must be compared again.
	Compare uint64
}

// planMirrors sets Plan.Mirrors, and takes the starts and the releases that have to wait for a mirror out of the plan.
func (r *Reconciler) planMirrors(plan *Plan, in *Input) {
	for i := range in.State.Policy.Groups {
		g := &in.State.Policy.Groups[i]
		if !g.IsMirrored() || in.State.Nodes[r.node].Role != cluster.RoleMember || !in.State.OwnsOrMayOwn(r.node, *g) {
			continue
		}

		_, isStopped := plan.Released[g.Name]
		local := MirrorLocal{Node: r.node, BootID: in.BootID, Stale: in.Stale, Leaving: in.Leaving, Directories: in.Mirrors,
			HasStopped: isStopped && !r.hasLeftovers(g.Name), HasReleased: r.released[g.Name] >= in.State.Groups[g.Name].Epoch}
		report := plan.Report.Groups[g.Name]
		local.MayRunService = r.mayRunColdService(g.Name)
		mirror := PlanMirror(&in.State, g, local)
		plan.Mirrors = append(plan.Mirrors, mirror.Tasks...)
		report.Mirror = mirror.Report

		//safeguard:mirror-release-before-pass
		if isStopped && mirror.DelaysRelease {
			report.Released, report.Holding = r.released[g.Name], true
			delete(plan.Released, g.Name)
		}
		plan.Report.Groups[g.Name] = report

		//safeguard:mirror-start-without-permit
		if !mirror.MayStart {
			plan.Actions = slices.DeleteFunc(plan.Actions, func(a Action) bool {
				res, _ := g.Resource(a.Resource)
				isExempt := res.RunOn != cluster.RunOnOwner || res.Address && mirror.MayAddAddress
				return a.Group == g.Name && a.Kind == ActStart && !isExempt
			})
		}
	}
}

// mayRunColdService reports whether a cold service of a group may have a process on this node, even a frozen one.
func (r *Reconciler) mayRunColdService(group string) bool {
	return slices.ContainsFunc(r.Instances(), func(inst *Instance) bool {
		return inst.Key.Group == group && !inst.Policy.Address && isHeld(inst.Policy, inst.Observed.Resource)
	})
}

// MirrorLocal is what a node knows about itself, as far as the mirrored directories of one group depend on it.
type MirrorLocal struct {
	Node, BootID   string
	Stale, Leaving bool                               // see Local
	Directories    map[string]cluster.DirectoryReport // by path
	// MayRunService means that a cold service of the group may have a process.
	MayRunService bool
	// HasStopped means that the node is releasing the group, and that nothing of the group is left. HasReleased means that it has
	// reported that release.
	HasStopped, HasReleased bool
}

// MirrorPlan is the result of PlanMirror.
type MirrorPlan struct {
	Tasks  []MirrorTask
	Report cluster.MirrorReport
	// MayStart allows the start of the resources that run only on the owner. MayAddAddress allows it for the virtual IPs.
	MayStart, MayAddAddress bool
	// DelaysRelease means that a final pass has not ended yet.
	DelaysRelease bool
}

// PlanMirror returns what a node has to do with the mirrored directories of a group.
func PlanMirror(st *cluster.State, g *cluster.GroupPolicy, local MirrorLocal) MirrorPlan {
	gs := st.Groups[g.Name]
	plan := MirrorPlan{MayStart: true,
		Report: cluster.MirrorReport{BootID: local.BootID, Directories: make(map[string]cluster.DirectoryReport, len(g.MirroredData))}}
	peer := st.MirrorPeer(*g, local.Node)

	isPeerExact := true
	for _, path := range g.MirroredData {
		dir, isRead := local.Directories[path]
		task := MirrorTask{Group: g.Name, Path: path, Job: MirrorIdle, Epoch: gs.Epoch, Record: cluster.MirrorRecord{
			Cluster: st.ID, Declaration: gs.Mirror.Directories[path].Index, Kind: cluster.CopyIncomplete}}
		mayWrite := false

		switch {
		case !isRead || local.Stale:
			plan.DelaysRelease = plan.DelaysRelease || gs.HasMirrorPermit(local.Node, local.BootID)
		case dir.Fault != "":
		case gs.Owner == local.Node:
			mayWrite = planOwnersTask(&task, st, local, peer)
		case mayReceive(st, g, path, local):
			task.Job, task.Peer = MirrorReceive, gs.Owner
		}

		plan.Tasks = append(plan.Tasks, task)
		plan.MayStart = plan.MayStart && mayWrite
		plan.DelaysRelease = plan.DelaysRelease || task.Job == MirrorFinalPass || task.Job == MirrorStore
		isPeerExact = isPeerExact && dir.FinalPass == cluster.FinalPass{Epoch: gs.Epoch, IsConfirmed: true}
		if isRead {
			// An idle owner sends empty cuts, which must not change the report more than once a second.
			dir.CurrentAt = dir.CurrentAt.Truncate(time.Second)
			plan.Report.Directories[path] = dir
		}
	}
	if isPeerExact {
		plan.Report.MadeExact = peer
	}

	// The mirror never takes a running service away from its clients. One that somebody has started by hand on files that the
	// leader refuses gets none.
	permit := gs.Mirror.Permit
	ranBefore := permit.Node == "" || permit.Node == local.Node && permit.BootID == local.BootID
	plan.MayAddAddress = plan.MayStart || local.MayRunService && ranBefore
	return plan
}

// planOwnersTask completes the task for a readable directory of the owner, and reports whether the service may write there.
func planOwnersTask(task *MirrorTask, st *cluster.State, local MirrorLocal, peer string) (mayWrite bool) {
	gs, dir := st.Groups[task.Group], local.Directories[task.Path]
	isSeeded := gs.Mirror.Directories[task.Path].IsSeeded
	record := st.ReadMirrorRecord(task.Group, task.Path, local.Node, dir.Record)

	// Without a permit, the owner only claims the epoch. The leader then knows a record that no receiver changes any more. Only
	// the source may begin a new record, because a missing directory may yet come back.
	if !isSeeded || !gs.HasMirrorPermit(local.Node, local.BootID) {
		if !isSeeded && record.Kind == "" && gs.MirrorSource(task.Path) == local.Node {
			record = task.Record
		}

		// If the epoch has had a permit, the record has had a claim. Without one, it was reverted.
		//safeguard:mirror-claims-again
		mayClaim := !isSeeded || gs.Mirror.Permit.Epoch != gs.Epoch
		if mayClaim && record.Kind != "" && record.Claim != gs.Epoch && gs.Phase == cluster.PhaseOwned {
			record.Claim = gs.Epoch
			task.Job, task.Record = MirrorStore, record
		}
		return false
	}

	//safeguard:mirror-writes-to-replaced
	if !gs.Mirror.IsLatestHead(record) {
		return false
	}
	if record != dir.Record {
		task.Job, task.Record = MirrorStore, record
		return false
	}

	// Users wait for a final pass. It is not tried if it cannot succeed, or would take longer than a restart in place.
	isHopeless := st.Nodes[peer].Lost || dir.Remaining > cluster.MaxRecoveryBacklog || dir.Backlog > cluster.MaxRecoveryBacklog
	switch {
	case peer == "", local.HasReleased, dir.FinalPass.Epoch == gs.Epoch:
	//safeguard:mirror-pass-before-stop
	case !local.HasStopped:
		task.Job, task.Peer = MirrorSend, peer
		if !local.Leaving { // A shutdown has no time for a comparison.
			task.Compare = gs.ConfirmationRequest.Number
		}
	case !isHopeless || gs.Mirror.AllowsDataLoss:
		task.Job, task.Peer = MirrorFinalPass, peer
	}
	return true
}

// mayReceive reports whether a node that does not own a group may let the owner change its copy of a directory.
func mayReceive(st *cluster.State, g *cluster.GroupPolicy, path string, local MirrorLocal) bool {
	gs := st.Groups[g.Name]
	isPermitted := gs.Owner != "" && gs.HasMirrorPermit(gs.Owner, gs.Mirror.Permit.BootID) && gs.Mirror.Directories[path].IsSeeded
	//safeguard:mirror-receives-under-service
	return isPermitted && !local.MayRunService && st.MirrorPeer(*g, gs.Owner) == local.Node
}
