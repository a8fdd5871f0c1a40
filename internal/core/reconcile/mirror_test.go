package reconcile

import (
	"testing"

	"hacluster/internal/core/cluster"
)

// newMirrorFixture returns the owner n1 of a running group with the mirrored directory /a, and its permit.
func newMirrorFixture() *finishFixture {
	f := newFinishFixture()
	f.in.State.ID, f.in.BootID, f.in.UsesFilter = "c", "boot", false
	f.in.State.Nodes = map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}
	f.in.State.Policy.Groups[0].MirroredData = []string{"/a"}
	f.editGroup(func(gs *cluster.GroupState) {
		gs.Mirror = cluster.MirrorState{Permit: cluster.MirrorPermit{Node: "n1", Epoch: 3, BootID: "boot"},
			Directories: map[string]cluster.MirrorDeclaration{"/a": {Index: 1, IsSeeded: true}}}
	})
	f.in.Mirrors = map[string]cluster.DirectoryReport{"/a": {
		Record: cluster.MirrorRecord{Cluster: "c", Declaration: 1, Kind: cluster.CopyHead, Position: cluster.MirrorPosition{Epoch: 3}}}}
	return f
}

func (f *finishFixture) planMirror() Plan {
	f.pass()
	return f.reconciler.Reconcile(f.in, f.now).Plan
}

func (f *finishFixture) setOffline(resources ...string) {
	for _, name := range resources {
		*f.snapshots[name] = Resource{State: cluster.StateOffline}
	}
}

func TestMirrorAllowsAStartOnlyWithPermitAndRecord(t *testing.T) {
	for name, edit := range map[string]func(f *finishFixture){
		"":          func(*finishFixture) {},
		"rebooted":  func(f *finishFixture) { f.in.BootID = "next" },
		"unread":    func(f *finishFixture) { f.in.Mirrors = nil },
		"recreated": func(f *finishFixture) { f.in.Mirrors["/a"] = cluster.DirectoryReport{} },
		"unmounted": func(f *finishFixture) { f.in.Mirrors["/a"] = cluster.DirectoryReport{Fault: cluster.DiskUnmounted} },
	} {
		f := newMirrorFixture()
		edit(f)

		// A service that runs keeps its address, unless it was started by hand after a boot.
		f.setOffline("ip")
		if plan := f.planMirror(); (len(plan.Actions) == 0) != (name == "rebooted") {
			t.Errorf("%s, without the address: %s", name, formatActions(plan))
		}
		f.setOffline("tomcat", "apache")
		if plan := f.planMirror(); (len(plan.Actions) > 0) != (name == "") || (plan.Mirrors[0].Job == MirrorSend) != (name == "") {
			t.Errorf("%s: %s, %+v", name, formatActions(plan), plan.Mirrors)
		}
	}
}

func TestMirrorFinalPassComesBetweenStopAndRelease(t *testing.T) {
	for _, isConfirmed := range []bool{true, false} {
		f := newMirrorFixture()
		expect := func(job MirrorJob, released uint64) cluster.GroupReport {
			t.Helper()
			plan := f.planMirror()
			if got := plan.Report.Groups["web"].Released; plan.Mirrors[0].Job != job || got != released {
				t.Fatalf("job %s and released epoch %d, want %s and %d", plan.Mirrors[0].Job, got, job, released)
			}
			return plan.Report.Groups["web"]
		}
		f.release(cluster.TriggerMove)
		expect(MirrorSend, 0)
		f.setOffline("tomcat", "apache", "ip")
		expect(MirrorFinalPass, 0)

		dir := f.in.Mirrors["/a"]
		dir.FinalPass = cluster.FinalPass{Epoch: 3, IsConfirmed: isConfirmed}
		f.in.Mirrors["/a"] = dir
		if exact := expect(MirrorIdle, 3).Mirror.MadeExact; (exact == "n2") != isConfirmed {
			t.Errorf("the release names %q", exact)
		}
	}
}

func TestMirrorReceivesNothingUnderAFrozenService(t *testing.T) {
	f := newMirrorFixture()
	f.editGroup(func(gs *cluster.GroupState) {
		gs.Owner, gs.Epoch, gs.Mirror.Permit = "n2", 4, cluster.MirrorPermit{Node: "n2", Epoch: 4}
	})
	f.setOffline("apache", "ip")
	f.snapshots["tomcat"].State = cluster.StateFrozen
	if task := f.planMirror().Mirrors[0]; task.Job != MirrorIdle {
		t.Errorf("beside a frozen service: %+v", task)
	}
	f.setOffline("tomcat")
	if task := f.planMirror().Mirrors[0]; task.Job != MirrorReceive || task.Peer != "n2" || task.Epoch != 4 {
		t.Errorf("after the kill: %+v", task)
	}
}

func TestMirrorClaimsAnEpochOnlyBeforeItsPermit(t *testing.T) {
	for permitted, job := range map[uint64]MirrorJob{2: MirrorStore, 3: MirrorIdle} {
		f := newMirrorFixture()
		f.in.BootID = "next"
		f.editGroup(func(gs *cluster.GroupState) { gs.Mirror.Permit.Epoch = permitted })
		dir := f.in.Mirrors["/a"]
		dir.Record.Position.Epoch = 2
		f.in.Mirrors["/a"] = dir
		if task := f.planMirror().Mirrors[0]; task.Job != job || job == MirrorStore && task.Record.Claim != 3 {
			t.Errorf("after the permit of epoch %d: %+v", permitted, task)
		}
	}
}
