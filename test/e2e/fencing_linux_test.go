//go:build release

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// powerStrip is a fence device that cuts the power of lab nodes. Its fence agent is a script that implements
// the protocol of the fence-agents package. The script writes the requested state to NODE.want and waits for
// it to appear in NODE.is.
type powerStrip struct {
	f    *fixture
	dir  string
	stop chan struct{}
	done sync.WaitGroup

	mu        sync.Mutex
	cuts      []string // Nodes that were powered off, in order.
	poweredOn []string // Nodes that have power again, but no agent yet.
}

const fenceAgentScript = `#!/bin/sh
while IFS= read -r line; do
	case $line in
	action=*) action=${line#*=} ;;
	plug=*) plug=${line#*=} ;;
	dir=*) dir=${line#*=} ;;
	esac
done
case $action in
metadata) cat <<'XML'
<?xml version="1.0" ?>
<resource-agent name="fence_strip" shortdesc="The power strip of the lab">
<parameters>
	<parameter name="action" unique="0" required="1"><content type="string" default="reboot" /></parameter>
	<parameter name="dir" unique="0" required="1"><content type="string" /></parameter>
	<parameter name="plug" unique="0" required="1"><content type="string" /></parameter>
</parameters>
<actions>
	<action name="on" automatic="0"/><action name="off" /><action name="reboot" />
	<action name="status" /><action name="monitor" /><action name="metadata" />
</actions>
</resource-agent>
XML
	exit 0 ;;
monitor) exit 0 ;;
esac
[ -e "$dir/broken" ] && { echo "ERROR: unable to connect to the strip" >&2; exit 1; }
switch() {
	echo $1 >"$dir/$plug.tmp" && mv "$dir/$plug.tmp" "$dir/$plug.want"
	while [ "$(cat "$dir/$plug.is" 2>/dev/null)" != $1 ]; do sleep 0.01; done
	echo "Success: switched $1"
}
case $action in
on|off) switch $action ;;
reboot) switch off && switch on ;;
status) [ -e "$dir/lies" ] || [ "$(cat "$dir/$plug.is" 2>/dev/null)" = off ] && { echo "Status: OFF"; exit 2; }
	echo "Status: ON" ;;
*) exit 1 ;;
esac
`

// jobScript implements a script resource that cannot be stopped while the file refuse-NODE exists.
const jobScript = `#!/bin/sh
cd %q
case $1 in
start) touch run-$HAD_NODE ;;
stop) [ ! -e refuse-$HAD_NODE ] && rm -f run-$HAD_NODE ;;
status) [ -e run-$HAD_NODE ] || exit 3 ;;
esac
`

func (f *fixture) startPowerStrip() *powerStrip {
	f.t.Helper()
	return f.startPowerStripIn(filepath.Join(f.Lab.Dir(), "strip"))
}

// startPowerStripIn starts a power strip that executes the requests in a directory.
func (f *fixture) startPowerStripIn(dir string) *powerStrip {
	f.t.Helper()
	s := &powerStrip{f: f, dir: dir, stop: make(chan struct{})}
	f.must(os.MkdirAll(s.dir, 0o755))
	f.must(os.WriteFile(s.path("fence_strip"), []byte(fenceAgentScript), 0o755))
	f.must(os.WriteFile(s.path("job"), fmt.Appendf(nil, jobScript, s.dir), 0o755))
	s.done.Go(s.serveRequests)
	f.t.Cleanup(func() {
		close(s.stop)
		s.done.Wait()
	})
	return s
}

func (s *powerStrip) path(name string) string { return filepath.Join(s.dir, name) }

// serveRequests executes the fence agent's requests until s.stop is closed.
func (s *powerStrip) serveRequests() {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-tick.C:
		}
		for _, node := range Nodes {
			want, _ := os.ReadFile(s.path(node + ".want"))
			is, _ := os.ReadFile(s.path(node + ".is"))
			if len(want) > 0 && string(want) != string(is) {
				s.setPower(node, strings.TrimSpace(string(want)))
			}
		}
	}
}

func (s *powerStrip) setPower(node, to string) {
	var err error
	s.mu.Lock()
	defer s.mu.Unlock()
	if to == "off" {
		s.cuts = append(s.cuts, node)
		err = s.f.Lab.Node(node).PowerCut()
		os.Remove(s.path("run-" + node))
		os.Remove(s.path("refuse-" + node))
	} else {
		s.poweredOn = append(s.poweredOn, node)
		err = s.f.Lab.Node(node).PowerOn()
	}
	if err != nil {
		s.f.t.Errorf("turning %s %s: %v", node, to, err)
	}
	tmp := s.path(node + ".now")
	if os.WriteFile(tmp, []byte(to+"\n"), 0o644) == nil {
		os.Rename(tmp, s.path(node+".is"))
	}
}

func (s *powerStrip) fencedNodes() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.cuts)
}

// bootAfterPowerOn waits until a node has power again, starts its agent, and waits until the cluster is
// ready.
func (s *powerStrip) bootAfterPowerOn(node string) {
	s.f.t.Helper()
	s.f.eventually(node+" has power again", func() (bool, string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return slices.Contains(s.poweredOn, node), fmt.Sprint(s.poweredOn)
	})
	s.mu.Lock()
	s.poweredOn = nil
	s.mu.Unlock()
	s.f.must(s.f.StartAgent(node))
	s.f.mustBeReady()
}

// applyConfig applies a configuration with the power strip and the group "job".
func (s *powerStrip) applyConfig() {
	s.f.t.Helper()
	text, err := s.f.Config()
	s.f.must(err)
	text += fmt.Sprintf(`
[[fence]]
name = "strip"
agent = %[1]q
params = { dir = %[2]q }
timeout = "5s"
retries = 0
nodes = { tomcat1 = { plug = "tomcat1" }, tomcat2 = { plug = "tomcat2" }, witness = { plug = "witness" } }

[[group]]
name = "job"

[[group.resource]]
name = "job"
type = "script"
exclusive = true
start = [%[3]q, "start"]
stop = [%[3]q, "stop"]
status = [%[3]q, "status"]
pending_timeout = "1s"
kill_timeout = "300ms"
looks_alive_interval = "50ms"
`, s.path("fence_strip"), s.dir, s.path("job"))
	if s.f.opts.WitnessStore {
		text = strings.Replace(text, `, witness = { plug = "witness" }`, "", 1)
	}
	s.f.must(s.f.Apply(s.f.ctx, text))
	s.f.mustBeReady()
}

func (f *fixture) jobOwner() (owner string, online bool) {
	st, err := f.Status(f.ctx)
	if err != nil {
		return "", false
	}
	for _, g := range st.Groups {
		if g.Name == "job" {
			return g.Owner, g.State == "online"
		}
	}
	return "", false
}

// waitJobMoved waits until the group "job" is online on the other member, and returns the events after since.
func (f *fixture) waitJobMoved(from string, since uint64) []cluster.Event {
	f.t.Helper()
	f.eventually("the job moves", func() (bool, string) {
		to, online := f.jobOwner()
		return online && to == OtherMember(from), to
	})
	return f.eventsSince(since)
}

// TestFencing checks S1, S2 and E1 with a fence agent that really cuts the power of lab nodes.
func TestFencing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	s := f.startPowerStrip()
	start := time.Now()
	s.applyConfig()
	for range 3 {
		s.checkGracefulExitIsNotFenced(t)
	}
	s.checkFailedFenceFallsBackToLease(t)
	for range 2 {
		s.checkTakeoverWaitsForFencing(t)
	}
	s.checkBlockedOwnerIsFenced(t)
	s.checkManualFenceCommands(t)
	f.expectNoSplitBrain(start)
}

// With a witness store, the leader receives no heartbeats at all after the loss of the owner.
func TestFencingOfHungOwnerWithWitnessStore(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{WitnessStore: true})
	s := f.startPowerStrip()
	s.applyConfig()
	owner, _ := f.jobOwner()
	agent, err := f.AgentPID(owner)
	f.must(err)

	f.must(f.Supervisor(owner).Signal(unix.SIGSTOP))
	f.must(unix.Kill(agent, unix.SIGSTOP))
	f.eventually("the job starts on the other member", func() (bool, string) {
		_, err := os.Stat(s.path("run-" + OtherMember(owner)))
		return err == nil, fmt.Sprint(err)
	})
	if _, err := os.Stat(s.path("run-" + owner)); err == nil {
		t.Error("the job runs on both members")
	}
}

// checkGracefulExitIsNotFenced keeps the owner's agent down, after a graceful exit, for longer than a crashed
// agent may be unreachable.
func (s *powerStrip) checkGracefulExitIsNotFenced(t *testing.T) {
	f := s.f
	owner, _ := f.jobOwner()
	before := f.lastEventSeq()
	st, err := f.Status(f.ctx)
	f.must(err)
	agent := f.Supervisor(owner)
	f.must(agent.Signal(unix.SIGUSR1))
	<-agent.Done()
	ended := time.Now()
	time.Sleep(2 * st.Timing.Suspect)
	if cuts := s.fencedNodes(); len(cuts) > 0 {
		t.Fatalf("its agent is gracefully stopped for %s and its power was cut: %v", time.Since(ended), cuts)
	}
	f.must(f.StartAgent(owner))
	away := time.Since(ended)
	f.mustBeReady()
	events := f.eventsSince(before)
	if cuts := s.fencedNodes(); len(cuts) > 0 || findEvent(events, "fence", cluster.RuleFence) != nil {
		t.Errorf("its agent was gracefully stopped for %s and it is fenced: %v, %+v", away, cuts, events)
	}
	now, _ := f.jobOwner()
	t.Logf("gracefully stopped for %s, suspect is %s: not fenced, the job is on %s and was on %s", away.Round(time.Millisecond),
		st.Timing.Suspect, now, owner)
}

// checkFailedFenceFallsBackToLease checks that a failed fence operation is recorded, and that the takeover
// waits for the lease.
func (s *powerStrip) checkFailedFenceFallsBackToLease(t *testing.T) {
	f := s.f
	f.must(os.WriteFile(s.path("broken"), nil, 0o644))
	owner, _ := f.jobOwner()
	before := f.lastEventSeq()
	f.must(f.Lab.IsolateFromPeers(owner))
	events := f.waitJobMoved(owner, before)
	f.eventually("the failure is recorded", func() (bool, string) {
		events = f.eventsSince(before)
		return findEvent(events, "fence", cluster.RuleFenceFailed) != nil, ""
	})
	if findEvent(events, "fence", cluster.RuleFence) == nil || findEvent(events, "takeover", cluster.RuleNodeLost) == nil ||
		findEvent(events, "takeover", cluster.RuleFenced) != nil {
		t.Errorf("unexpected events: %+v", events)
	}
	failed := findEvent(events, "fence", cluster.RuleFenceFailed)
	if text := strings.Join(catalog.Strings(failed.Reason.Evidence), "\n"); failed.Node != owner ||
		!strings.Contains(text, "strip (fence_strip, level 1) off, attempt 1") ||
		!strings.Contains(text, "unable to connect to the strip") {
		t.Errorf("it is recorded as %+v", failed)
	}
	if cuts := s.fencedNodes(); len(cuts) > 0 {
		t.Errorf("power was cut: %v", cuts)
	}
	f.must(os.Remove(s.path("broken")))
	f.must(f.Lab.Reconnect(owner))
	f.mustBeReady()
}

// checkTakeoverWaitsForFencing checks that the group of an isolated owner moves only after the owner is fenced.
func (s *powerStrip) checkTakeoverWaitsForFencing(t *testing.T) {
	f := s.f
	f.eventually("the backoff between fence operations has passed", func() (bool, string) {
		st, err := f.Status(f.ctx)
		return err == nil && time.Since(f.lastFenceEventTime()) > 6*time.Second, fmt.Sprint(st.Health, err)
	})
	owner, _ := f.jobOwner()
	before := f.lastEventSeq()
	f.must(f.Lab.IsolateFromPeers(owner))
	events := f.waitJobMoved(owner, before)
	isJobFenced := func(e cluster.Event) bool {
		return e.Group == "job" && e.ChangesOwner() && e.Reason.Rule == cluster.RuleFenced
	}
	if !slices.ContainsFunc(events, isJobFenced) || findEvent(events, "fence", cluster.RuleFenced) == nil {
		t.Fatalf("unexpected events: %+v", events)
	}
	if cuts := s.fencedNodes(); cuts[len(cuts)-1] != owner {
		t.Errorf("power was cut: %v", cuts)
	}
	f.must(f.Lab.Reconnect(owner))
	s.bootAfterPowerOn(owner)
}

func (f *fixture) lastFenceEventTime() (at time.Time) {
	for _, e := range f.events("witness") {
		if slices.Contains([]cluster.Rule{cluster.RuleFence, cluster.RuleFenced, cluster.RuleFenceFailed},
			e.Reason.Rule) {
			at = e.Time
		}
	}
	return at
}

// checkBlockedOwnerIsFenced checks that a live owner that cannot stop its service is fenced, so that the
// group can move.
func (s *powerStrip) checkBlockedOwnerIsFenced(t *testing.T) {
	f := s.f
	owner, _ := f.jobOwner()
	before := f.lastEventSeq()
	f.must(os.WriteFile(s.path("refuse-"+owner), nil, 0o644))
	since := time.Now()
	_, err := f.Hactl(f.ctx, "witness", "group", "move", "job")
	f.must(err)
	events := f.waitJobMoved(owner, before)
	fence, takeover := findEvent(events, "fence", cluster.RuleFence), findEvent(events, "takeover", cluster.RuleFenced)
	if fence == nil || takeover == nil || !strings.Contains(strings.Join(catalog.Strings(fence.Reason.Evidence), "\n"),
		"may still be running on") {
		t.Fatalf("unexpected events: %+v", events)
	}
	if st, err := f.Status(f.ctx); err != nil || slices.ContainsFunc(st.Groups, func(g api.GroupStatus) bool { return len(g.Blocked) > 0 }) {
		t.Errorf("a node that is off is still reported as blocked: %+v, %v", st.Groups, err)
	}
	t.Logf("blocked: fenced %s and taken over %s after the move was ordered: %v",
		fence.Time.Sub(since).Round(time.Millisecond),
		takeover.Time.Sub(since).Round(time.Millisecond), fence.Reason.Evidence)
	s.bootAfterPowerOn(owner)
}

// checkManualFenceCommands exercises `hactl node fence`.
func (s *powerStrip) checkManualFenceCommands(t *testing.T) {
	f := s.f
	for _, node := range members {
		out, err := f.Hactl(f.ctx, node, "node", "fence", "--check")
		if err != nil || strings.Count(out, " ok\n") != 3 || !strings.Contains(out, "checked from node "+node) {
			t.Errorf("%v: %s", err, out)
		}
	}
	if out, err := f.hactlOn(f.ctx, "witness", "node", "fence", "--check"); err == nil ||
		!strings.Contains(err.Error(), "is a witness") {
		t.Errorf("on a witness: %v: %s", err, out)
	}
	owner, _ := f.jobOwner()
	f.must(os.WriteFile(s.path("lies"), nil, 0o644))
	if out, err := f.Hactl(f.ctx, owner, "node", "fence", "--check"); err == nil ||
		!strings.Contains(unwrapLines(out+err.Error()), "the power is off, but the node is running") {
		t.Errorf("with a device that says off of running nodes: %v: %s", err, out)
	}
	f.must(os.Remove(s.path("lies")))
	idle := OtherMember(owner)
	out, err := f.Hactl(f.ctx, owner, "node", "fence", idle, "--action", "off", "--yes")
	if err != nil || !strings.Contains(out, "node "+idle+" is fenced (off): confirmed by strip (level 1)") {
		t.Fatalf("%v: %s", err, out)
	}
	if _, err := f.Hactl(f.ctx, owner, "node", "fence", owner, "--yes"); err == nil ||
		!strings.Contains(err.Error(), "would lose quorum") {
		t.Errorf("the last but one voter is fenced: %v", err)
	}
	if out, err := f.Hactl(f.ctx, owner, "node", "fence", idle, "--action", "on", "--yes"); err != nil ||
		!strings.Contains(out, "powered on") {
		t.Fatalf("%v: %s", err, out)
	}
	s.bootAfterPowerOn(idle)
	if now, _ := f.jobOwner(); now != owner {
		t.Errorf("the job went from %s to %s", owner, now)
	}
}
