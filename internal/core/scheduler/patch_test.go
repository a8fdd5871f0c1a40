package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// requestPatch changes what the `hactl node patch` on a node reports. A word is an option, a step or "killed".
func (w *fakeCluster) requestPatch(node string, words []string) {
	p := &w.nodes[node].patch
	p.Patch, p.Defers = cluster.Patch{ID: "on " + node, ReadyTimeout: 3 * time.Minute}, false
	for _, word := range words {
		switch word {
		case "reboot":
			p.Reboot = true
		case "defers":
			p.Defers = true
		case "killed":
			*p = cluster.PatchReport{}
		case "failed":
			p.Step, p.Error = cluster.RollingFailed, "exit status 100"
		default:
			p.Step = cluster.RollingStep(word)
		}
	}
}

const hotJobPair = "nodes n1 n2 w:witness\ngroup job hot preferred=n1\nresource job app every-node\n" +
	"resource job ip address after=app\nconfig\nrun 2s\n"

func TestPatch(t *testing.T) {
	const (
		free     = "patch n2 reboot; run 1s; "
		running  = free + "patch n2 running; run 1s; "
		ran      = running + "patch n2 ran; run 1s; "
		rebooted = ran + "power n2 off; run 20s; power n2 on; run 2s; "
		night    = "patch n1 reboot; " + rebooted + "run 15s; patch n1 running; run 1s; patch n1 ran; run 1s; power n1 off; run 20s; power n1 on"
	)
	for name, c := range map[string]struct {
		hot           bool
		script        string
		turn, drained string // at the end
		moves         uint64
		alert         catalog.Code
	}{
		"both timers fire":            {script: night, moves: 1},
		"both timers fire, hot":       {hot: true, script: night, moves: 1},
		"the owner's timer is early":  {script: "patch n1 defers; run 5s; patch n2", turn: "n2 free", drained: "n2"},
		"only the owner has updates":  {script: "patch n1 defers; run 5s; patch n1", turn: "n1 free", drained: "n1", moves: 1},
		"a witness requests a turn":   {script: "patch w"},
		"the witness is down":         {script: "power w off; run 2s; patch n2"},
		"the witness stays down":      {script: "power w off; run 2s; patch n2; wait 62m", alert: catalog.PatchStalled},
		"the witness returns":         {script: "power w off; run 2s; patch n2; run 9s; power w on", turn: "n2 free", drained: "n2"},
		"the standby is paused":       {script: "pause n2; patch n1"},
		"the node itself is paused":   {script: "pause n2; patch n2"},
		"maintenance mode is on":      {script: "maintenance on group:job; patch n2"},
		"a rolling run is under way":  {script: "rolling w; patch n2", turn: "w free"},
		"hactl dies in the queue":     {script: "patch n1; " + ran + "patch n1 killed; power n2 on"},
		"hactl dies after the drain":  {script: free + "patch n2 killed"},
		"the owner dies at the start": {script: free + "power n1 off; run 1s; patch n2 running", moves: 1},
		"the agent restarts":          {script: running + "patch n2 killed; run 30s; patch n2 ran", turn: "n2 ran", drained: "n2"},
		"the witness dies during the command": {script: running + "power w off; run 2s; patch n2 ran",
			turn: "n2 running", drained: "n2"},
		"the owner dies during the command": {script: running + "power n1 off; run 2s; patch n2 ran",
			turn: "n2 failed", moves: 1, alert: catalog.PatchFailed},
		"the command fails": {script: "patch n1; " + running + "patch n2 failed",
			turn: "n2 failed", drained: "n2", alert: catalog.PatchFailed},
		"a resume does not allow more turns": {script: "patch n1; " + running + "patch n2 failed; run 1s; resume n2",
			turn: "n2 failed", alert: catalog.PatchFailed},
		"an administrator allows more turns": {script: "patch n1; " + running + "patch n2 failed; run 15s; resume n2; rolling end",
			turn: "n1 free", drained: "n1", moves: 1, alert: catalog.PatchFailed},
		"the command hangs": {script: running + "wait 62m", turn: "n2 running", drained: "n2", alert: catalog.PatchStalled},
		"hactl dies during the command": {script: running + "patch n2 killed; wait 1m",
			turn: "n2 failed", drained: "n2", alert: catalog.PatchFailed},
		"the node resets during the command": {script: running + "power n2 on; wait 1m",
			turn: "n2 failed", drained: "n2", alert: catalog.PatchFailed},
		"the node dies during the command": {script: running + "power n2 off; wait 3m",
			turn: "n2 failed", drained: "n2", alert: catalog.PatchFailed},
		"the node never returns": {script: ran + "power n2 off; wait 3m", turn: "n2 failed", alert: catalog.PatchFailed},
		"the node never gets ready": {hot: true, script: "patch n1; " + ran + "broken n2 job app; power n2 on; wait 3m",
			turn: "n2 failed", alert: catalog.PatchFailed},
		"the update breaks a cold standby": {script: "broken n2 job app; patch n1; " + rebooted,
			turn: "n1 ", moves: 2, alert: catalog.MoveRolledBack},
		"no reboot": {hot: true, script: "patch n2; run 1s; patch n2 running; run 1s; patch n2 ran"},
		"the update breaks the next start of a hot service": {hot: true,
			script: "patch n2; run 1s; patch n2 running; run 1s; broken n2 job app; patch n2 ran; wait 3m",
			turn:   "n2 failed", alert: catalog.PatchFailed},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFakeCluster(t)
			setup := coldPair
			if c.hot {
				setup = hotJobPair
			}
			w.play(setup + strings.ReplaceAll(c.script, ";", "\n") + "\nrun 30s")

			var turn, drained string
			if r := w.state.Rolling; r != nil {
				turn = r.Turns[0].Node + " " + string(r.Turns[0].Step)
			}
			for _, node := range w.names() {
				if w.state.Nodes[node].Admin == cluster.AdminDrain {
					drained += node
				}
			}
			sent, moves := notifications(w.state), w.state.Groups["job"].Epoch-1
			isAlertRight := strings.Contains(sent, "+"+string(c.alert))
			if c.alert == "" {
				isAlertRight = sent == "" || c.script != night && !strings.Contains(sent, "patch")
			}
			if turn != c.turn || drained != c.drained || moves != c.moves || !isAlertRight {
				t.Errorf("turn %q, drained %q, %d moves, alerts %q:\n%s", turn, drained, moves, sent, strings.Join(w.out, "\n"))
			}
		})
	}
}

// With one voter left, quorum alone would permit the turn.
func TestPatchWaitsForAWitnessWithoutAVote(t *testing.T) {
	w := newFakeCluster(t)
	w.play(coldPair + "leader n1")
	w.state.Voters.Names = []string{"n1"}
	w.play("patch n2\nrun 1s")
	if w.state.Rolling != nil {
		t.Error("the node has got a turn")
	}
}

func TestPatchNeedsTheWitnessStore(t *testing.T) {
	w := newFakeCluster(t)
	w.play("nodes n1 n2\ngroup job preferred=n1\nresource job app\nconfig\nrun 2s")
	w.state.WitnessStore = &cluster.WitnessStore{}
	for _, isUsable := range []bool{false, true} {
		owner := w.seen["n1"]
		owner.Report.Witness.Usable = isUsable
		w.seen["n1"] = owner
		if why := newSnapshot(w.policy, w.state, w.view(), w.clock()).missingVoteReason("n2"); why.IsZero() != isUsable {
			t.Errorf("usable = %t: the reason is %q", isUsable, why)
		}
	}
}

func TestAlertOutlastsAPatchThatGivesUp(t *testing.T) {
	blocked, stalled := groupNodeKey(catalog.MoveBlocked, "job", "n1"), groupNodeKey(catalog.PatchStalled, "", "n1")
	olderFiles := func(w *fakeCluster) { w.setBehind("n2", "n1") }
	patchAnyway := func(w *fakeCluster) {
		w.play("patch n1")
		w.nodes["n1"].patch.AllowOlder = true
		w.play("run 5s\npatch n1 running\nrun 1s\npatch n1 ran\nrun 20s\npatch n1 killed")
	}
	for name, c := range map[string]struct {
		block, repair func(*fakeCluster)
		alerts        []incident.Key
	}{
		"the files are synced": {olderFiles, func(w *fakeCluster) { w.syncFiles("n2") }, []incident.Key{blocked, stalled}},
		"the node is patched":  {olderFiles, patchAnyway, []incident.Key{blocked, stalled}},
		"the standby is resumed": {func(w *fakeCluster) { w.play("pause n2") }, func(w *fakeCluster) { w.play("resume n2") },
			[]incident.Key{stalled}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newComparingCluster(t, coldPair)
			expectOpen := func(want bool) {
				t.Helper()
				for _, key := range c.alerts {
					if slices.ContainsFunc(w.state.Incidents.Open, func(in incident.Incident) bool { return in.Key() == key }) != want {
						t.Errorf("%s: open = %t. Alerts: %s", key.Code, !want, notifications(w.state))
					}
				}
			}

			c.block(w)
			w.play("patch n1\nrun 3s\nwait 62m\npatch n1 killed\nrun 10m")
			expectOpen(true)
			c.repair(w)
			w.play("run 10m")
			expectOpen(false)
		})
	}
}
