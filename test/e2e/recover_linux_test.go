//go:build integration

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

func (f *fixture) rejoinToken(by, node string) string {
	f.t.Helper()
	out, err := f.hactlWithNodeConfig(by, "-o", "json", "token", "--rejoin", node)
	f.must(err)
	var reply api.Reply
	f.must(json.Unmarshal([]byte(out), &reply))
	return reply.Token
}

// Two of three nodes are lost. The third continues after a forced quorum, and the others rejoin with new
// identities (S1, S4).
func TestForceQuorumAndRejoin(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	start := time.Now()
	owner, err := f.Owner(f.ctx)
	f.must(err)
	last := OtherMember(owner)
	lost := []string{owner, "witness"}
	f.expectRefusal("had is running", last, "cluster", "force-quorum", "--lost", strings.Join(lost, ","), "--yes")
	for _, n := range lost {
		f.must(f.Lab.Node(n).PowerCut())
	}
	f.must(f.Supervisor(last).Stop(20 * time.Second))
	f.expectRefusal("witness is not listed as lost", last, "cluster", "force-quorum", "--lost", owner, "--yes")
	f.expectRefusal("is this node", last, "cluster", "force-quorum", "--lost", last, "--yes")
	f.expectRefusal("not a node of this cluster", last, "cluster", "force-quorum", "--lost", owner+",nobody", "--yes")
	f.expectRefusal("--yes", last, "cluster", "force-quorum")
	out, err := f.hactlWithNodeConfig(last, "cluster", "force-quorum", "--lost", strings.Join(lost, ","), "--yes")
	f.must(err)
	t.Logf("hactl cluster force-quorum\n%s", out)
	since := f.Client.Mark()
	f.must(f.StartAgent(last))
	f.eventually(last+" answers", func() (bool, string) { return f.Client.AnsweredBy(last, since), f.describeGroup(f.ctx) })
	t.Logf("FIGURE online %s after the start of had on the forced node", time.Since(since).Round(time.Millisecond))
	if !slices.ContainsFunc(f.events(last),
		func(e cluster.Event) bool { return e.Reason.Rule == cluster.RuleQuorumForce }) {
		t.Error("no event records the forced quorum")
	}
	// The lost owner comes back with its old disk.
	f.must(f.PowerOn(owner))
	f.eventually("the lost node sees why it is alone", func() (bool, string) {
		return strings.Contains(f.agentLog(owner), "node rejoin") || strings.Contains(f.agentLog(owner), "bad certificate"),
			"its log says nothing"
	})
	st, err := f.Status(f.ctx)
	f.must(err)
	if st.Leader != last || st.Quorum.Voters != 1 || MainGroup(st).Owner != last {
		t.Errorf("the lost node was let in: %+v, %s on %s", st.Quorum, st.Leader, MainGroup(st).Owner)
	}
	f.must(f.Lab.Node(owner).KillAll())
	f.waitAgentExit(owner)
	f.expectRefusal("hactl token --rejoin "+owner, owner, "node", "rejoin", f.addr(last), "--yes")
	out, err = f.hactlWithNodeConfig(owner, "node", "rejoin", f.addr(last), "--token", f.rejoinToken(last, owner), "--yes")
	f.must(err)
	t.Logf("hactl node rejoin\n%s", out)
	f.must(f.StartAgent(owner))
	f.eventually("the rejoined member responds, and has no vote while the witness is down", func() (bool, string) {
		st, err := f.Status(f.ctx)
		return err == nil && st.Quorum.OnlyVoter == last && st.HasOtherMember(last), f.describeGroup(f.ctx)
	})
	// The witness lost its disk and its certificate.
	f.must(f.Lab.Node("witness").PowerOn())
	f.must(os.RemoveAll(f.dataPath("witness")))
	f.must(os.RemoveAll(f.Lab.Node("witness").Path("etc", "had", "tls")))
	f.expectRefusal("cannot be read", "witness", "node", "rejoin", f.addr(last), "--yes")
	f.expectRefusal("only valid for rejoining node", "witness", "node", "rejoin", f.addr(last), "--token", f.rejoinToken(last, owner), "--yes")
	_, err = f.hactlWithNodeConfig("witness", "node", "rejoin", f.addr(last), "--token", f.rejoinToken(last, "witness"), "--yes")
	f.must(err)
	f.must(f.StartAgent("witness"))
	f.waitVoters(3)
	f.mustBeReady()
	// Restart all nodes, because the snapshot of the forced node still has the previous identities.
	for _, n := range Nodes {
		f.must(f.Supervisor(n).Stop(20 * time.Second))
	}
	for _, n := range Nodes {
		f.must(f.StartAgent(n))
	}
	t.Logf("FIGURE all three vote %s after all were started again", f.waitVoters(3).Round(time.Millisecond))
	f.mustBeReady()
	f.expectNoSplitBrain(start)
}

// A storeDamage destroys data in the data directory of a node. The agent's message must contain the finding.
type storeDamage struct {
	name, finding string
	damage        func(data string) error
}

func TestNodeWithTruncatedStoreRejoins(t *testing.T) {
	t.Parallel()
	checkRejoinAfter(t, storeDamage{"truncated", "raft.db", func(data string) error { return os.Truncate(filepath.Join(data, "raft.db"), 9000) }})
}

// checkRejoinAfter checks that had refuses to start after each damage, and prints instructions that work (S4).
func checkRejoinAfter(t *testing.T, damages ...storeDamage) {
	f := newFixture(t, Options{})
	start := time.Now()
	for _, tc := range damages {
		owner, leader := f.waitDistinctOwnerAndLeader()
		victim := OtherMember(owner)
		if tc.name == "truncated" {
			victim = leader
		}
		f.must(f.Supervisor(victim).Stop(20 * time.Second))
		f.waitAgentExit(victim)
		// After a disk replacement, no process from the previous agent would be running.
		if tc.name == "everything gone" {
			if err := f.signalService(victim, (*lab.Node).Kill9); err != nil {
				t.Log(err)
			}
		}
		f.must(tc.damage(f.dataPath(victim)))
		f.must(f.StartAgent(victim))
		f.waitAgentExit(victim)
		if text := f.agentLog(victim); !strings.Contains(text, "hactl node rejoin") || !strings.Contains(text, tc.finding) {
			t.Fatalf("%s: had says:\n%s", tc.name, text[max(0, len(text)-600):])
		}
		if end, _ := f.Supervisor(victim).State(); !strings.Contains(end, "78") {
			t.Errorf("%s: had ended with %s: systemd would start it again and again", tc.name, end)
		}
		since := time.Now()
		var out string
		// Rejoining is refused until the node has been unreachable for a moment.
		f.eventually("rejoin", func() (bool, string) {
			var err error
			out, err = f.hactlWithNodeConfig(victim, "node", "rejoin", f.addr(owner), "--yes")
			return err == nil, fmt.Sprint(err)
		})
		t.Logf("%s\n%s", tc.name, out)
		f.must(f.StartAgent(victim))
		f.waitVoters(3)
		t.Logf("FIGURE %s: votes again %s after hactl node rejoin", tc.name, time.Since(since).Round(time.Millisecond))
		kept, err := filepath.Glob(f.dataPath(victim, "before-rejoin-*"))
		f.must(err)
		if len(kept) == 0 {
			t.Errorf("%s: nothing was kept", tc.name)
		}
		f.expectRefusal("had is running", victim, "node", "rejoin", f.addr(owner), "--yes")
	}
	f.mustBeReady()
	f.expectNoSplitBrain(start)
	report, err := f.Client.Report(start)
	f.must(err)
	if report.Failed > 0 {
		t.Errorf("clients noticed: %s (L2)", report.String())
	}
}

// Nodes are killed one at a time during writes. Every acknowledged write must end up in the events of every
// node (S4).
func TestKilledMinorityLosesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Timing: "standard", DefaultProbe: true})
	ctx, cancel := context.WithTimeout(f.ctx, 3*time.Minute)
	defer cancel()
	var mu sync.Mutex
	confirmed := map[string]bool{}
	failed := 0
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 1; ctx.Err() == nil && i < 700; i++ {
			ttl := time.Hour + time.Duration(i)*time.Second // This makes the event's text unique.
			client := api.NewSocketClient(f.socketPath(Nodes[i%len(Nodes)]))
			one, done := context.WithTimeout(ctx, time.Second)
			_, err := client.Write(one, api.TokenRequest{TTL: ttl})
			done()
			client.Close()
			mu.Lock()
			if err == nil {
				confirmed["created a join token for one member, valid for "+timefmt.Setting(ttl)] = true
			} else {
				failed++
			}
			mu.Unlock()
			time.Sleep(5 * time.Millisecond)
			if err != nil {
				time.Sleep(100 * time.Millisecond) // A slow election must not use up the attempts.
			}
		}
	})
	seed := uint64(time.Now().UnixNano())
	rnd := rand.New(rand.NewPCG(seed, 1))
	kills := 0
	began := time.Now()
	isEnough := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(confirmed) >= 50 && kills >= 3 && time.Since(began) >= 20*time.Second
	}
	for ctx.Err() == nil && !isEnough() {
		victim := Nodes[rnd.IntN(len(Nodes))]
		time.Sleep(time.Duration(rnd.IntN(300)) * time.Millisecond)
		f.must(f.Lab.Node(victim).KillAll()) // This includes the supervisor.
		kills++
		time.Sleep(time.Duration(rnd.IntN(300)) * time.Millisecond)
		f.must(f.StartAgent(victim))
		f.eventually(victim+" is back", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return err == nil && !st.Stale && st.Quorum.Alive == len(Nodes), fmt.Sprint(err)
		})
	}
	cancel()
	writer.Wait()
	f.waitVoters(3)
	for _, node := range Nodes {
		var missing []string
		f.eventually(node+" has caught up", func() (bool, string) {
			have := map[string]bool{}
			for _, e := range f.events(node) {
				have[e.Reason.Message.String()] = true
			}
			missing = missing[:0]
			for text := range confirmed {
				if !have[text] {
					missing = append(missing, text)
				}
			}
			return len(missing) == 0, fmt.Sprintf("%d confirmed proposals are missing, like %v", len(missing),
				missing[:min(3, len(missing))])
		})
	}
	t.Logf("FIGURE seed %d: %d kills, %d proposals confirmed, %d not, none lost", seed, kills, len(confirmed), failed)
	if !isEnough() {
		t.Errorf("too little happened: %d confirmed, %d kills", len(confirmed), kills)
	}
}

// The owner's disk fills up. The owner must log a clear error and keep its VIP, and the other nodes must
// continue (S1, S4).
func TestFullDiskAffectsOnlyOneNode(t *testing.T) {
	t.Parallel()
	var mounts []string
	f := newFixture(t, Options{Prepare: func(l *lab.Lab) error {
		for _, node := range members {
			dir := l.Node(node).Path("var", "lib")
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			if err := unix.Mount("had-e2e", dir, "tmpfs", 0, "size=2m"); err != nil {
				return err
			}
			mounts = append(mounts, dir)
		}
		return nil
	}})
	t.Cleanup(func() {
		for _, dir := range mounts {
			if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
				t.Error(err)
			}
		}
	})
	start := time.Now()
	owner, err := f.Owner(f.ctx)
	f.must(err)
	since := f.Client.Mark()
	ballast := filepath.Join(filepath.Dir(f.dataPath(owner)), "ballast")
	file, err := os.Create(ballast)
	f.must(err)
	for n, page := 0, make([]byte, 4096); err == nil && n < 1024; n++ {
		_, err = file.Write(page)
	}
	f.must(file.Close())
	i := 0
	f.eventually("the disk is noticed", func() (bool, string) {
		i++
		_, err := f.Hactl(f.ctx, "witness", "token", "--ttl", fmt.Sprintf("%ds", 3600+i))
		return strings.Contains(f.agentLog(owner), "failed to store the cluster state"), fmt.Sprint(err)
	})
	f.eventually("the status shows the disk", func() (bool, string) {
		st, err := f.Status(f.ctx)
		return st.HasIncident(catalog.DiskFailing), fmt.Sprint(st.Incidents, err)
	})

	f.must(os.Remove(ballast))
	f.eventually("the owner recovers", func() (bool, string) {
		return strings.Contains(f.agentLog(owner), "the disk works again"), ""
	})
	f.waitVoters(3)
	f.mustBeReady()
	if f.Client.AnsweredBy(OtherMember(owner), since) {
		t.Error("the group has failed over")
	}
	f.expectNoSplitBrain(start)
}
