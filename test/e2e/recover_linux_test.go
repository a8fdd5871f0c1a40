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

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/test/lab"
)

// fixture is a Cluster that belongs to one test. Its helpers fail the test instead of returning errors.
type fixture struct {
	*Cluster
	t   *testing.T
	ctx context.Context
}

func newFixture(t *testing.T, o Options) *fixture {
	t.Helper()
	c, ctx := startTestCluster(t, o)
	return &fixture{c, t, ctx}
}

func (r *fixture) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *fixture) eventually(what string, ok func() (bool, string)) {
	r.t.Helper()
	r.must(r.waitUntil(r.ctx, what, ok))
}

// hactlWithNodeConfig runs hactl with the node's had.toml, which commands need when the agent is not running.
func (r *fixture) hactlWithNodeConfig(node string, args ...string) (string, error) {
	return r.Hactl(r.ctx, node, append([]string{"--config", r.Lab.Node(node).Path("etc", "had", "had.toml")}, args...)...)
}

// expectRefusal checks that hactl fails with an error that contains text.
func (r *fixture) expectRefusal(text, node string, args ...string) {
	r.t.Helper()
	_, err := r.hactlWithNodeConfig(node, args...)
	if err == nil || !strings.Contains(err.Error(), text) {
		r.t.Fatalf("hactl %v on %s: got %v, want %q", args, node, err, text)
	}
}

func (r *fixture) dataPath(node string, parts ...string) string {
	return r.Lab.Node(node).Path(append([]string{"var", "lib", "had"}, parts...)...)
}

func (r *fixture) addr(node string) string { return r.Lab.Node(node).Addr(0).String() }

func (r *fixture) agentLog(node string) string {
	text, err := os.ReadFile(r.Supervisor(node).Log)
	r.must(err)
	return string(text)
}

func (r *fixture) waitAgentExit(node string) {
	r.t.Helper()
	select {
	case <-r.Supervisor(node).Done():
	case <-time.After(20 * time.Second):
		r.t.Fatalf("had on %s goes on", node)
	}
}

func (r *fixture) rejoinToken(by, node string) string {
	r.t.Helper()
	out, err := r.hactlWithNodeConfig(by, "-o", "json", "token", "--rejoin", node)
	r.must(err)
	var reply api.Reply
	r.must(json.Unmarshal([]byte(out), &reply))
	return reply.Token
}

// waitVoters waits until the cluster has n voters and all are alive. It returns how long that took.
func (r *fixture) waitVoters(n int) time.Duration {
	r.t.Helper()
	since := time.Now()
	r.eventually(fmt.Sprint(n, " voters"), func() (bool, string) {
		st, err := r.Status(r.ctx)
		if err != nil || st.Stale {
			return false, fmt.Sprint(err)
		}
		return st.Quorum.Voters == n && st.Quorum.Alive == n, fmt.Sprintf("%+v", st.Quorum)
	})
	return time.Since(since)
}

// waitDistinctOwnerAndLeader waits until the cluster is ready and its owner is not the leader. Both names
// come from the same status, because leadership can change between two queries.
func (r *fixture) waitDistinctOwnerAndLeader() (owner, leader string) {
	r.t.Helper()
	r.must(r.WaitReady(r.ctx))
	r.eventually("somebody else than the owner leads", func() (bool, string) {
		st, err := r.Status(r.ctx)
		owner, leader = MainGroup(st).Owner, st.Leader
		return err == nil && !st.Stale && owner != "" && leader != "" && owner != leader,
			fmt.Sprintf("%q owns, %q leads, %v", owner, leader, err)
	})
	return owner, leader
}

func (r *fixture) expectNoSplitBrain(since time.Time) {
	r.t.Helper()
	st, err := r.Status(r.ctx)
	r.must(err)
	out, err := r.MeasureSplitBrain(Outcome{Fault: r.t.Name()}, string(st.Timing.Layer), since)
	r.must(err)
	if b := out.Violation(); b != "" {
		r.t.Error(b)
	}
}

func (r *fixture) events(node string) (out []cluster.Event) {
	r.t.Helper()
	r.eventually(node+" tells its history", func() (bool, string) { // A new agent may not be listening yet.
		client := api.NewSocketClient(r.socketPath(node))
		defer client.Close()
		e, err := client.Events(r.ctx, 0)
		out = e
		return err == nil, fmt.Sprint(err)
	})
	return out
}

// Two of three nodes are lost. The third continues after a forced quorum, and the others rejoin with new
// identities (S1, S4).
func TestForceQuorumAndRejoin(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	start := time.Now()
	owner, err := r.Owner(r.ctx)
	r.must(err)
	last := OtherMember(owner)
	lost := []string{owner, "witness"}
	r.expectRefusal("had is running", last, "quorum", "force", "--lost", strings.Join(lost, ","), "--yes-i-know")
	for _, n := range lost {
		r.must(r.Lab.Node(n).PowerCut())
	}
	r.must(r.Supervisor(last).Stop(20 * time.Second))
	r.expectRefusal("witness is not named as lost", last, "quorum", "force", "--lost", owner, "--yes-i-know")
	r.expectRefusal("is this node", last, "quorum", "force", "--lost", last, "--yes-i-know")
	r.expectRefusal("not a node of this cluster", last, "quorum", "force", "--lost", owner+",nobody", "--yes-i-know")
	r.expectRefusal("nobody is here to answer", last, "quorum", "force")
	out, err := r.hactlWithNodeConfig(last, "quorum", "force", "--lost", strings.Join(lost, ","), "--yes-i-know")
	r.must(err)
	t.Logf("hactl quorum force\n%s", out)
	since := r.Client.Mark()
	r.must(r.StartAgent(last))
	r.eventually(last+" answers", func() (bool, string) { return r.Client.AnsweredBy(last, since), r.describeGroup(r.ctx) })
	t.Logf("FIGURE online %s after the start of had on the forced node", time.Since(since).Round(time.Millisecond))
	if !slices.ContainsFunc(r.events(last),
		func(e cluster.Event) bool { return e.Reason.Rule == cluster.RuleQuorumForce }) {
		t.Error("no event tells of it")
	}
	// The lost owner comes back with its old disk.
	r.must(r.PowerOn(owner))
	r.eventually("the lost node sees why it is alone", func() (bool, string) {
		return strings.Contains(r.agentLog(owner), "node rejoin") || strings.Contains(r.agentLog(owner), "bad certificate"),
			"its log says nothing"
	})
	st, err := r.Status(r.ctx)
	r.must(err)
	if st.Leader != last || st.Quorum.Voters != 1 || MainGroup(st).Owner != last {
		t.Errorf("the lost node was let in: %+v, %s on %s", st.Quorum, st.Leader, MainGroup(st).Owner)
	}
	r.must(r.Lab.Node(owner).KillAll())
	r.waitAgentExit(owner)
	r.expectRefusal("hactl token --rejoin "+owner, owner, "node", "rejoin", r.addr(last), "--yes")
	out, err = r.hactlWithNodeConfig(owner, "node", "rejoin", r.addr(last), "--token", r.rejoinToken(last, owner), "--yes")
	r.must(err)
	t.Logf("hactl node rejoin\n%s", out)
	r.must(r.StartAgent(owner))
	r.eventually("the rejoined member responds, and has no vote while the witness is down", func() (bool, string) {
		st, err := r.Status(r.ctx)
		return err == nil && st.Quorum.OnlyVoter == last && st.HasOtherMember(last), r.describeGroup(r.ctx)
	})
	// The witness lost its disk and its certificate.
	r.must(r.Lab.Node("witness").PowerOn())
	r.must(os.RemoveAll(r.dataPath("witness")))
	r.must(os.RemoveAll(r.Lab.Node("witness").Path("etc", "had", "tls")))
	r.expectRefusal("cannot be read", "witness", "node", "rejoin", r.addr(last), "--yes")
	r.expectRefusal("and nobody else", "witness", "node", "rejoin", r.addr(last), "--token", r.rejoinToken(last, owner), "--yes")
	_, err = r.hactlWithNodeConfig("witness", "node", "rejoin", r.addr(last), "--token", r.rejoinToken(last, "witness"), "--yes")
	r.must(err)
	r.must(r.StartAgent("witness"))
	r.waitVoters(3)
	r.must(r.WaitReady(r.ctx))
	// Restart all nodes, because the snapshot of the forced node still has the previous identities.
	for _, n := range Nodes {
		r.must(r.Supervisor(n).Stop(20 * time.Second))
	}
	for _, n := range Nodes {
		r.must(r.StartAgent(n))
	}
	t.Logf("FIGURE all three vote %s after all were started again", r.waitVoters(3).Round(time.Millisecond))
	r.must(r.WaitReady(r.ctx))
	r.expectNoSplitBrain(start)
}

// With any kind of damage to its store, had must refuse to start and print instructions that work (S4).
func TestNodeWithDamagedStoreRejoins(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	start := time.Now()
	for _, tc := range []struct {
		name, finding string
		hurt          func(data string) error
	}{
		{"truncated", "raft.db", func(data string) error { return os.Truncate(filepath.Join(data, "raft.db"), 9000) }},
		{"bits flipped", "raft.db", func(data string) error { return flipBits(filepath.Join(data, "raft.db")) }},
		{"raft.db gone", "raft.db", func(data string) error { return os.Remove(filepath.Join(data, "raft.db")) }},
		{"everything gone", "data directory", os.RemoveAll},
	} {
		owner, leader := r.waitDistinctOwnerAndLeader()
		victim := OtherMember(owner)
		if tc.name == "truncated" {
			victim = leader
		}
		r.must(r.Supervisor(victim).Stop(20 * time.Second))
		r.waitAgentExit(victim)
		// After a disk replacement, no process from the previous agent would be running.
		if tc.name == "everything gone" {
			if err := r.signalService(victim, (*lab.Node).Kill9); err != nil {
				t.Log(err)
			}
		}
		r.must(tc.hurt(r.dataPath(victim)))
		r.must(r.StartAgent(victim))
		r.waitAgentExit(victim)
		if text := r.agentLog(victim); !strings.Contains(text, "hactl node rejoin") || !strings.Contains(text, tc.finding) {
			t.Fatalf("%s: had says:\n%s", tc.name, text[max(0, len(text)-600):])
		}
		if end, _ := r.Supervisor(victim).State(); !strings.Contains(end, "78") {
			t.Errorf("%s: had ended with %s: systemd would start it again and again", tc.name, end)
		}
		since := time.Now()
		var out string
		// Rejoining is refused until the node has been unreachable for a moment.
		r.eventually("rejoin", func() (bool, string) {
			var err error
			out, err = r.hactlWithNodeConfig(victim, "node", "rejoin", r.addr(owner), "--yes")
			return err == nil, fmt.Sprint(err)
		})
		t.Logf("%s\n%s", tc.name, out)
		r.must(r.StartAgent(victim))
		r.waitVoters(3)
		t.Logf("FIGURE %s: votes again %s after hactl node rejoin", tc.name, time.Since(since).Round(time.Millisecond))
		kept, err := filepath.Glob(r.dataPath(victim, "before-rejoin-*"))
		r.must(err)
		if len(kept) == 0 {
			t.Errorf("%s: nothing was kept", tc.name)
		}
		r.expectRefusal("had is running", victim, "node", "rejoin", r.addr(owner), "--yes")
	}
	r.must(r.WaitReady(r.ctx))
	r.expectNoSplitBrain(start)
	report, err := r.Client.Report(start)
	r.must(err)
	if report.Failed > 0 {
		t.Errorf("clients noticed: %s (L2)", report.String())
	}
}

// flipBits flips one bit in each page after the two meta pages, so that it certainly damages a page in use.
func flipBits(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for at := 2*4096 + 40; at < len(b); at += 4096 {
		b[at] ^= 0x10
	}
	return os.WriteFile(path, b, 0o600)
}

// Nodes are killed one at a time during writes. Every acknowledged write must end up in the events of every
// node (S4).
func TestKilledMinorityLosesNothing(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{Timing: "standard", DefaultProbe: true})
	limit := 20 * time.Second
	if testing.Short() {
		limit = 8 * time.Second
	}
	ctx, cancel := context.WithTimeout(r.ctx, limit)
	defer cancel()
	var mu sync.Mutex
	confirmed, failed := map[string]bool{}, 0
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 1; ctx.Err() == nil && i < 700; i++ {
			ttl := time.Hour + time.Duration(i)*time.Second // This makes the event's text unique.
			client := api.NewSocketClient(r.socketPath(Nodes[i%len(Nodes)]))
			one, done := context.WithTimeout(ctx, time.Second)
			_, err := client.Write(one, api.TokenRequest{TTL: ttl})
			done()
			client.Close()
			mu.Lock()
			if err == nil {
				confirmed["a join token for one member, valid for "+ttl.String()] = true
			} else {
				failed++
			}
			mu.Unlock()
			time.Sleep(5 * time.Millisecond)
		}
	})
	seed := uint64(time.Now().UnixNano())
	rnd := rand.New(rand.NewPCG(seed, 1))
	kills := 0
	for ctx.Err() == nil {
		victim := Nodes[rnd.IntN(len(Nodes))]
		time.Sleep(time.Duration(rnd.IntN(300)) * time.Millisecond)
		r.must(r.Lab.Node(victim).KillAll()) // This includes the supervisor.
		kills++
		time.Sleep(time.Duration(rnd.IntN(300)) * time.Millisecond)
		r.must(r.StartAgent(victim))
		r.eventually(victim+" is back", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return err == nil && !st.Stale && st.Quorum.Alive == len(Nodes), fmt.Sprint(err)
		})
	}
	writer.Wait()
	r.waitVoters(3)
	for _, node := range Nodes {
		var missing []string
		r.eventually(node+" has caught up", func() (bool, string) {
			have := map[string]bool{}
			for _, e := range r.events(node) {
				have[e.Reason.Text] = true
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
	if len(confirmed) < 50 || kills < 3 {
		t.Errorf("too little happened: %d confirmed, %d kills", len(confirmed), kills)
	}
}

// The owner's disk fills up. The owner must log a clear error and release its VIP, and the other nodes must
// continue (S1, S4).
func TestFullDiskAffectsOnlyOneNode(t *testing.T) {
	beside(t)
	var mounts []string
	r := newFixture(t, Options{Prepare: func(l *lab.Lab) error {
		for _, node := range Nodes[:2] {
			dir := l.Node(node).Path("var", "lib")
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			if err := unix.Mount("had-drill", dir, "tmpfs", 0, "size=2m"); err != nil {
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
	owner, err := r.Owner(r.ctx)
	r.must(err)
	since := r.Client.Mark()
	ballast := filepath.Join(filepath.Dir(r.dataPath(owner)), "ballast")
	f, err := os.Create(ballast)
	r.must(err)
	for n, page := 0, make([]byte, 4096); err == nil && n < 1024; n++ {
		_, err = f.Write(page)
	}
	r.must(f.Close())
	i := 0
	r.eventually("the disk is noticed", func() (bool, string) {
		i++
		_, err := r.Hactl(r.ctx, "witness", "token", "--ttl", fmt.Sprintf("%ds", 3600+i))
		return strings.Contains(r.agentLog(owner), "disk is full"), fmt.Sprint(err)
	})
	r.eventually(OtherMember(owner)+" answers", func() (bool, string) {
		return r.Client.AnsweredBy(OtherMember(owner), since), r.describeGroup(r.ctx)
	})
	memoryBytes, err := r.Lab.Node(owner).Addrs()
	r.must(err)
	if slices.Contains(memoryBytes, r.VIP) {
		t.Error("the node with the full disk still has the address")
	}
	report, err := r.Client.Report(since)
	r.must(err)
	t.Logf("FIGURE full disk on the owner: outage %s", report.Gap.Round(time.Millisecond))
	// With free space, the node recovers by itself unless had has exited.
	r.must(os.Remove(ballast))
	if !r.isRunning(owner) {
		r.must(r.StartAgent(owner))
	}
	r.waitVoters(3)
	r.must(r.WaitReady(r.ctx))
	r.expectNoSplitBrain(start)
}
