package raft

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/incident"
	"hacluster/test/frozen"
)

func TestFrozenSnapshot(t *testing.T) {
	current := snapshotFile{Format: snapshotFormat(cluster.LatestFormat), State: frozen.Sample[cluster.State](),
		Chain: frozen.Sample[hashChain]()}
	frozen.Value(t, "raft-snapshot", current, func(data []byte) (any, error) {
		return decodeSnapshot(bytes.NewReader(data))
	})
}

func TestFrozenHello(t *testing.T) {
	frozen.JSON[hello](t, "raft-hello")
}

// The sample is a data directory with a log that has every kind of command, and a snapshot from the middle of that
// log. If the current code computed another state from it, nodes of two versions would diverge.
func TestFrozenDataDirectory(t *testing.T) {
	frozen.Files(t, "raft-data", func(dir string) { writeSampleData(t, dir) }, func(t *testing.T, dir string, isLatest bool) {
		disk, err := ReadDiskState(dir)
		if err != nil {
			t.Fatal(err)
		}
		if want := []Server{{Name: "n1", Voter: true}}; !slices.Equal(disk.Servers, want) {
			t.Errorf("the servers are %+v, want %+v", disk.Servers, want)
		}
		replayed, kinds := replayWholeLog(t, dir)
		for _, state := range []cluster.State{disk.State, replayed} {
			frozen.CheckNothingLost(t, filepath.Join(dir, "state.want.json"), state)
			frozen.CheckNothingNew(t, filepath.Join(dir, "state.want.json"), state)
		}
		for _, kind := range cluster.CommandKinds() {
			if isLatest && !kinds[kind] {
				t.Errorf("the log has no command %q. Add it to sampleHistory, and run ./scripts/freeze", kind)
			}
		}
	})
}

// replayWholeLog applies all commands of a store without using a snapshot. It also returns their kinds.
func replayWholeLog(t *testing.T, dir string) (cluster.State, map[cluster.CommandKind]bool) {
	t.Helper()
	s, err := openReadOnly(filepath.Join(dir, StoreFile))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	f, kinds := newFSM(), map[cluster.CommandKind]bool{}
	for i := s.first.Load(); i <= s.last.Load(); i++ {
		var entry hraft.Log
		if err := s.GetLog(i, &entry); err != nil {
			t.Fatal(err)
		}
		if entry.Type == hraft.LogCommand {
			kinds[mustApplyEntry(t, f, &entry)] = true
		}
	}
	return f.current(), kinds
}

func mustApplyEntry(t *testing.T, f *fsm, entry *hraft.Log) cluster.CommandKind {
	t.Helper()
	decoded, err := decodeCommand(entry.Data)
	if err := errors.Join(err, f.current().Check()); err != nil {
		t.Fatalf("entry %d: %v", entry.Index, err)
	}
	if result := f.Apply(entry).(applyResponse).result; !result.Applied {
		t.Fatalf("entry %d was not applied: %+v: %s", entry.Index, result, entry.Data)
	}
	return decoded.Proposal.Kind()
}

// writeSampleData writes the log of sampleHistory, a snapshot and the resulting state.
func writeSampleData(t *testing.T, dir string) {
	t.Helper()
	const term = 2
	servers := hraft.Configuration{Servers: []hraft.Server{{Suffrage: hraft.Voter, ID: "n1", Address: "n1"}}}
	log := []*hraft.Log{{Index: 1, Term: 1, Type: hraft.LogConfiguration, Data: hraft.EncodeConfiguration(servers)}}
	f, history := newFSM(), sampleHistory()
	for i, p := range history {
		p.At, p.By, p.Term = clustertest.Wall.Add(time.Duration(i)*time.Minute), "n1", term
		data, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		entry := &hraft.Log{Index: uint64(len(log)) + 1, Term: term, Type: hraft.LogCommand, Data: data, AppendedAt: p.At}
		log = append(log, entry)
		mustApplyEntry(t, f, entry)
		if i == len(history)/2 {
			writeSampleSnapshot(t, dir, f.current(), term, servers)
		}
	}
	s, err := openStore(filepath.Join(dir, StoreFile), true, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(s.SetUint64([]byte("CurrentTerm"), term), s.StoreLogs(log), s.Close(),
		os.Remove(filepath.Join(dir, reserveFile)))
	if err != nil {
		t.Fatal(err)
	}
	frozen.WriteJSON(t, filepath.Join(dir, "state.want.json"), f.current())
}

func writeSampleSnapshot(t *testing.T, dir string, state cluster.State, term uint64, servers hraft.Configuration) {
	t.Helper()
	snapshots, err := openSnapshots(dir, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	_, transport := hraft.NewInmemTransport("n1")
	sink, err := chainedSnapshots{snapshots, newChainAt}.Create(hraft.SnapshotVersionMax, state.Index, term, servers, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	if err := (&snapshot{state: &state}).Persist(sink); err != nil {
		t.Fatal(err)
	}
}

// sampleHistory returns proposals of every kind, in an order in which each of them is applied.
func sampleHistory() (history []cluster.Proposal) {
	add := func(reason cluster.Reason, commands ...cluster.Command) {
		for _, c := range commands {
			history = append(history, cluster.Proposal{Command: c, Reason: reason})
		}
	}
	node := func(id string, role cluster.Role) *cluster.NodeState {
		return &cluster.NodeState{ID: id, Role: role, Addresses: []string{"192.0.2.1:7400"}}
	}
	policy := func(groups ...string) *cluster.Policy {
		p := &cluster.Policy{Receivers: []string{"mail"}}
		for _, name := range groups {
			p.Groups = append(p.Groups, clustertest.Group(name, clustertest.Resource("tomcat"), clustertest.Resource("ip")))
		}
		return p
	}
	tomorrow := clustertest.Wall.Add(24 * time.Hour)
	token := &cluster.Token{Hash: "00ff", Role: cluster.RoleMember, Created: clustertest.Wall, Expires: tomorrow}
	plan := &cluster.Plan{At: tomorrow, To: "n1"}
	rollingRun := &cluster.RollingRun{Command: []string{"true"}, Turns: []cluster.RollingTurn{{Node: "n2"}}}
	nodeDown := incident.Incident{ID: 1}
	nodeDown.Code = "node-down"

	// The cluster is set up.
	add(cluster.Reason{},
		cluster.InitCluster{Cluster: "shop", ID: "c0ffee"},
		cluster.UpsertNode{Node: "n1", Info: node("i1", cluster.RoleMember)},
		cluster.CreateToken{ID: "t1", Token: token},
		cluster.UseToken{ID: "t1", Node: "n2"},
		cluster.CreateToken{ID: "t2", Token: token},
		cluster.RevokeToken{ID: "t2"},
		cluster.UpsertNode{Node: "n2", Info: node("i2", cluster.RoleMember)},
		cluster.UpsertNode{Node: "n3", Info: node("i3", cluster.RoleMember)},
		cluster.UpsertNode{Node: "w", Info: node("iw", cluster.RoleWitness)},
		cluster.RemoveNode{Node: "n3"},
		cluster.RotateKeys{CAFingerprint: "fingerprint"},
		cluster.UpsertUser{Name: "anna", User: &cluster.User{ID: "k1", Role: "operator"}},
		cluster.UpsertUser{Name: "bert", User: &cluster.User{ID: "k2", Role: "viewer"}},
		cluster.RemoveUser{Name: "bert"},
		cluster.ApplyConfig{Text: "first", Policy: policy("shop", "web"), LeaseEnforcement: "gate"},
		cluster.Assign{Group: "web", To: "n1"},
		cluster.RecordDurations{Moves: []cluster.MeasuredMove{{Seq: 16, Took: cluster.MoveDurations{Start: time.Second}}}},
		cluster.MarkDown{Groups: map[string]bool{"web": true}},
		cluster.RequestConfirmation{Group: "web"},
		cluster.RecordData{Group: "web", Nodes: []string{"n2"}},
		cluster.RecordProven{Group: "web", Resource: "tomcat", Marks: []string{"http"}},
		cluster.RecordRecovery{Group: "web", Epoch: 1, Recovery: cluster.Recovery{HasRun: true}})
	// The group moves to n2 in a drain.
	add(cluster.Reason{Rule: cluster.RuleDrain},
		cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminDrain},
		cluster.RequestConfirmation{Group: "web"},
		cluster.Release{Group: "web", Epoch: 1, To: "n2", Trial: cluster.Trial{From: "n1"},
			Drain: &cluster.Drain{Timeout: time.Minute, Node: "n1", To: "n2", Epoch: 1}},
		cluster.Kill{Group: "web", Epoch: 1},
		cluster.ConfirmRelease{Group: "web", Epoch: 1, To: "n2"},
		cluster.EndDrain{Group: "web", Epoch: 2},
		cluster.RecordRecovery{Group: "web", Epoch: 2},
		cluster.SetNodeAdmin{Node: "n1", Admin: cluster.AdminUp})
	// The owner is lost, and the group then fails on n1.
	add(cluster.Reason{},
		cluster.SetPlan{Group: "web", Plan: plan},
		cluster.ResolvePlan{Group: "web", Epoch: 2, Plan: plan},
		cluster.SetNodeLost{Node: "n2", Lost: true},
		cluster.Takeover{Group: "web", Epoch: 2, To: "n1"},
		cluster.Settle{Group: "web", Index: 1000},
		cluster.UpdateIncidents{Changes: []incident.Change{{Incident: nodeDown, Transition: "opened", Notify: true}}},
		cluster.SetNodeLost{Node: "n2"},
		cluster.InjectFailure{Group: "web", Epoch: 3, Resource: "tomcat", Node: "n1"},
		cluster.OrderRestart{Group: "web", Epoch: 3, Node: "n1", Resources: []string{"tomcat"}})
	failed := cluster.Recovery{Since: clustertest.Wall, Retries: 1}.
		WithFailure("n1", cluster.Failure{Kind: cluster.FailedToStart, Resource: "tomcat", At: clustertest.Wall})
	add(cluster.Reason{Cause: cluster.CauseDead},
		cluster.Release{Group: "web", Epoch: 3, To: "n2", Counted: true, Recovery: &failed},
		cluster.ConfirmRelease{Group: "web", Epoch: 3, To: "n2"},
		cluster.ClearFailure{Group: "web", Node: "n1"})
	// Administrators maintain and repair the cluster.
	add(cluster.Reason{},
		cluster.RecordEvent{Group: "web"},
		cluster.SetManualRestart{Group: "web", Epoch: 4,
			Restart: cluster.ManualRestart{Resource: "tomcat", Node: "n2", Epoch: 4, Step: cluster.RestartStopping}},
		cluster.MarkBlocked{Group: "web", Epoch: 4},
		cluster.RecordFence{Node: "n2", Stage: cluster.FenceStarted},
		cluster.AdvanceReceiver{Receiver: "mail", Seq: 20},
		cluster.StartMaintenance{Maintenance: &cluster.Maintenance{Scope: cluster.Scope{Group: "shop"}, Reason: "Java 21"}},
		cluster.StartMaintenance{Maintenance: &cluster.Maintenance{Scope: cluster.Scope{Group: "web"}}},
		cluster.EndMaintenance{Scope: cluster.Scope{Group: "web"}},
		cluster.StartRollingRun{Run: rollingRun},
		cluster.AdvanceRollingRun{Turn: cluster.RollingTurn{Node: "n2", Step: cluster.RollingDraining}},
		cluster.SetNodeAdmin{Node: "n2", Admin: cluster.AdminDrain, OutlastsRun: true},
		cluster.EndRollingRun{},
		cluster.StartRollingRun{Run: &cluster.RollingRun{Patch: &cluster.Patch{ID: "p"}, Turns: rollingRun.Turns}},
		cluster.EndPatch{ID: "p"},
		cluster.StartRollingRun{Run: &cluster.RollingRun{Deployment: &cluster.Deployment{Group: "web", Resource: "ip"}, Turns: rollingRun.Turns}},
		cluster.FailDeployment{Number: 1, Cause: catalog.New(catalog.DeployCanceled)},
		cluster.AllowOlderVersions{Group: "web"},
		cluster.SetBalancerRequest{Node: "n2", Request: cluster.BalancerDrain},
		cluster.RecordBalancerMembers{Node: "n2", Disabled: true,
			Members: []cluster.BalancerMember{{Node: "n2", Server: "http://192.0.2.3/jk", Balancer: "shop", Name: "n2"}}},
		cluster.SetGroupAdmin{Group: "shop", Resource: "ip", Offline: true},
		cluster.ApplyConfig{BaseVersion: 1, Text: "second", Policy: policy("store", "web"), LeaseEnforcement: "gate",
			Renames: []cluster.Rename{{Group: "shop", To: "store"}}},
		cluster.ApplyConfig{BaseVersion: 2, Text: "restored", Policy: policy("store", "web"), LeaseEnforcement: "gate",
			Restore: &cluster.Restoration{Offline: []cluster.OfflineItem{{Group: "store"}},
				Users: cluster.Users{"carl": {ID: "k3", Role: "viewer"}}}})
	// A directory is mirrored, and an administrator later chooses a copy.
	mirrored := policy("store", "web")
	mirrored.Groups[1].MirroredData, mirrored.Groups[1].MirrorMaxAge = []string{"/srv/uploads"}, time.Minute
	claim := cluster.MirrorRecord{Cluster: "c0ffee", Declaration: uint64(len(history)) + 2, Kind: cluster.CopyIncomplete, Claim: 4}
	add(cluster.Reason{},
		cluster.ApplyConfig{BaseVersion: 3, Text: "mirrored", Policy: mirrored, LeaseEnforcement: "gate"},
		cluster.PermitWrites{Group: "web", Epoch: 4, BootID: "b1", Records: map[string]cluster.MirrorRecord{"/srv/uploads": claim}},
		cluster.MarkRefused{Group: "web", Epoch: 4, IsRefused: true},
		cluster.AcceptCopy{Group: "web", Epoch: 4, Node: "n2", Paths: []string{"/srv/uploads"}})
	// The nodes change.
	add(cluster.Reason{},
		cluster.ReplaceNode{Node: "n1", OldID: "i1", Info: node("i4", cluster.RoleMember)},
		cluster.RemoveNode{Node: "w"},
		cluster.SetWitnessStore{Store: &cluster.WitnessStore{ID: "s1", Location: cluster.WitnessLocation{Path: "/mnt/w"}}},
		cluster.WitnessBarrier{},
		cluster.SignOut{SignIn: cluster.SignIn{Account: "k1", ID: "s1", Expires: tomorrow}},
		cluster.ForceQuorum{Node: "n2", Incarnation: "second"})
	return history
}
