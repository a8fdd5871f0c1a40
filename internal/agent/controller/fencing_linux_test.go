package controller

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/guard/fence"
)

// powerStripAgent is a fence agent that stores the state of each plug in a file. It blocks while DIR/hold
// exists, and fails while DIR/broken exists.
const powerStripAgent = `#!/bin/sh
while IFS= read -r line; do
	case $line in
	action=*) action=${line#*=} ;;
	plug=*) plug=${line#*=} ;;
	esac
done
dir=%q
case $action in
metadata) cat <<'XML'
<?xml version="1.0" ?>
<resource-agent name="fence_strip" shortdesc="for tests">
<parameters><parameter name="plug" unique="0" required="1"><content type="string" /></parameter></parameters>
<actions><action name="on" automatic="0"/><action name="off" /><action name="reboot" />
<action name="status" /><action name="metadata" /></actions>
</resource-agent>
XML
	exit 0 ;;
esac
echo "$action $plug" >>"$dir/calls"
while [ -e "$dir/hold" ]; do sleep 0.01; done
[ -e "$dir/broken" ] && { echo "no route to the strip" >&2; exit 1; }
case $action in
status) [ "$(cat "$dir/$plug" 2>/dev/null)" = off ] && { echo "Status: OFF"; exit 2; }; echo "Status: ON" ;;
*) echo "$action" >"$dir/$plug" ;;
esac
`

// fencingFixture is a fixture with a fence device.
type fencingFixture struct {
	*fixture
	dir string
}

func newFencingFixture(t *testing.T) *fencingFixture {
	t.Helper()
	s := &fencingFixture{dir: t.TempDir()}
	agent := filepath.Join(s.dir, "fence_strip")
	if err := os.WriteFile(agent, fmt.Appendf(nil, powerStripAgent, s.dir), 0o755); err != nil {
		t.Fatal(err)
	}
	s.fixture = newFixture(t, strings.Replace(testConfig, "timing =",
		"fence_action = \"off\"\ntiming =", 1)+
		fmt.Sprintf("\n[[fence]]\nname = \"strip\"\nagent = %q\nretries = 0\n"+
			"nodes = { a = { plug = \"a\" }, b = { plug = \"b\" }, c = { plug = \"c\" } }\n", agent))
	s.devices().Configure([]fence.Device{{Name: "strip", Agent: agent,
		Nodes: map[string]fence.Params{"b": {"plug": "b"}, "c": {"plug": "c"}}, Timeout: testTimeout}})
	return s
}

func (s *fencingFixture) devices() *Devices { return s.cfg.Devices }

func (s *fencingFixture) path(name string) string { return filepath.Join(s.dir, name) }

func (s *fencingFixture) write(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(s.path(name), []byte(text), 0o755); err != nil {
		s.t.Fatal(err)
	}
}

func (s *fencingFixture) remove(name string) {
	s.t.Helper()
	if err := os.Remove(s.path(name)); err != nil {
		s.t.Fatal(err)
	}
}

// blockAndFailDevice makes the device block until "hold" is removed, then fail, and retry once.
func (s *fencingFixture) blockAndFailDevice() {
	s.devices().Configure([]fence.Device{{Name: "strip", Agent: s.path("fence_strip"), Retries: 1,
		RetryDelay: time.Millisecond, Nodes: map[string]fence.Params{"b": {"plug": "b"}}, Timeout: testTimeout}})
	s.write("hold", "")
	s.write("broken", "")
}

// triggerFencing withholds b's heartbeats until the leader starts to fence it, and returns the group's epoch.
func (s *fencingFixture) triggerFencing() uint64 {
	s.t.Helper()
	epoch, _ := s.assignToB()
	s.advanceWithoutB(promiseDuration(s.timing.Longest))
	if f := s.view("b"); !f.Running {
		s.t.Fatalf("b is not fenced: %+v, %v", f, s.notes)
	}
	return epoch
}

func (s *fencingFixture) view(node string) scheduler.FenceStatus {
	s.Controller.mu.Lock()
	defer s.Controller.mu.Unlock()
	return s.leader.FenceStatuses()[node]
}

// awaitFencing waits for all fence operations and returns the fencing status of b.
func (s *fencingFixture) awaitFencing() scheduler.FenceStatus {
	s.t.Helper()
	s.background.Wait()
	return s.view("b")
}

func (s *fencingFixture) awaitAgentCall() {
	s.t.Helper()
	testutil.EventuallySucceeds(s.t, "the agent is at work", func() error { _, err := os.Stat(s.path("calls")); return err })
}

// recordedRules returns the rules of the fence events about b.
func (s *fencingFixture) recordedRules() (out []cluster.Rule) {
	for _, e := range s.replica.State().Events {
		if e.Kind == string(cluster.CmdFence) && e.Node == "b" {
			out = append(out, e.Reason.Rule)
		}
	}
	return out
}

// A confirmation allows the takeover (S1, S2, E1).
func TestConfirmedFencingAllowsTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t)
		epoch := s.triggerFencing()
		if f := s.awaitFencing(); f.ConfirmedAt.IsZero() || f.Failures != 0 {
			t.Fatalf("not confirmed: %+v", f)
		}
		s.replica.term += 999 // This makes the proposal stale.
		s.decide(t.Context())
		s.replica.term -= 999
		testutil.EventuallySucceeds(t, "somebody owns the group under a new epoch", func() error {
			s.decide(t.Context())
			if gs := s.replica.State().Groups["web"]; gs.Epoch <= epoch {
				return fmt.Errorf("%+v", gs)
			}
			return nil
		})
		if got := s.recordedRules(); !slices.Equal(got, []cluster.Rule{cluster.RuleFence, cluster.RuleFenced}) {
			t.Errorf("the history says %v", got)
		}
	})
}

func TestTakeoverReasonNamesFencing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t)
		s.triggerFencing()
		s.awaitFencing()
		if got := s.decideOwner(); got != "c" {
			t.Fatalf("owner is %s", got)
		}
		why := s.replica.State().Groups["web"].Why
		if why.Rule != cluster.RuleFenced || !strings.Contains(strings.Join(catalog.Strings(why.Evidence), "\n"),
			"confirmed by strip (level 1)") {
			t.Errorf("taken because %+v", why)
		}
	})
}

// Any heartbeat from the node after the confirmation voids it (S1, S2).
func TestHeartbeatVoidsFencing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t)
		s.triggerFencing()
		s.awaitFencing()
		s.advance(1)
		s.sendHeartbeat("b")
		if got := s.decideOwner(); got != "b" {
			t.Errorf("%s took the group from b, which speaks", got)
		}
	})
}

// If b keeps running after the device has confirmed, another machine was switched off, and the administrator
// must be notified.
func TestManualFencingReportsSurvivingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, survives := range []bool{false, true} {
			s := newFencingFixture(t)
			s.assignToB()
			result := make(chan fence.Report, 1)
			if _, refusal, err := s.Fence(t.Context(), "b", cluster.FenceOff, result); refusal != nil || err != nil {
				t.Fatal(refusal, err)
			}
			testutil.EventuallySucceeds(t, "it has ended", func() error {
				s.advance(s.timing.Suspect)
				if survives {
					s.sendHeartbeat("b")
				}
				if len(result) == 0 {
					return errors.New("not yet")
				}
				return nil
			})
			if r := <-result; r.Confirmed == survives || slices.Contains(s.recordedRules(), cluster.RuleFenceFailed) != survives {
				t.Errorf("it survives: %v; confirmed: %v, %s; history: %v", survives, r.Confirmed, r.Reason, s.recordedRules())
			}
		}
	})
}

// A process that appears during the operation may have started after the power cycle, so nothing is proven
// (S1, S2).
func TestNewProcessVoidsFencing(t *testing.T) {
	s := newFencingFixture(t)
	s.write("hold", "")
	s.triggerFencing()
	s.awaitAgentCall()
	s.sendHeartbeat("b", func(b *heartbeat.Heartbeat) { b.Process = "another" })
	s.remove("hold")
	if f := s.awaitFencing(); !f.ConfirmedAt.IsZero() || f.Failures != 1 || f.Why.Code != catalog.FenceVoided {
		t.Errorf("it is taken for a proof: %+v", f)
	}
	if got := s.decideOwner(); got != "b" {
		t.Errorf("%s took the group", got)
	}
}

// A node that sends a heartbeat before any device is used is not fenced.
func TestReturningNodeIsNotFenced(t *testing.T) {
	s := newFencingFixture(t)
	current := s.devices().current
	<-current.done
	late := &deviceLoad{cancel: current.cancel, done: make(chan struct{}), fencer: current.fencer}
	s.devices().mu.Lock()
	s.devices().current = late
	s.devices().mu.Unlock()
	s.triggerFencing()
	s.sendHeartbeat("b")
	close(late.done)
	if f := s.awaitFencing(); !f.ConfirmedAt.IsZero() || f.Failures != 0 {
		t.Errorf("%+v", f)
	}
	if _, err := os.Stat(s.path("calls")); err == nil {
		t.Error("the agent was run")
	}
	if got := s.recordedRules(); !slices.Equal(got, []cluster.Rule{cluster.RuleFence, cluster.RuleFenceFailed}) {
		t.Errorf("the history says %v", got)
	}
}

// A failed operation is recorded with the device's output (E1).
func TestFailedFencingFallsBackToLease(t *testing.T) {
	s := newFencingFixture(t)
	s.write("broken", "")
	s.triggerFencing()
	if f := s.awaitFencing(); !f.ConfirmedAt.IsZero() || f.Failures != 1 {
		t.Fatalf("%+v", f)
	}
	if got := s.decideOwner(); got != "c" {
		t.Fatalf("the owner is %s", got)
	}
	last := s.lastEvent(cluster.RuleFenceFailed)
	if !strings.Contains(strings.Join(catalog.Strings(last.Reason.Evidence), "\n"), "no route to the strip") {
		t.Errorf("recorded as %+v", last)
	}
}

// A new period of leadership aborts running operations and does not trust their results (S1, S2).
func TestNewLeadershipAbortsFencing(t *testing.T) {
	s := newFencingFixture(t)
	s.write("hold", "")
	s.triggerFencing()
	s.awaitAgentCall()
	begun := time.Now()
	s.step(scheduler.OutcomeUnknown{}) // This is what follows a proposal with an unknown outcome.
	if !s.establishLeadership(t.Context()) {
		t.Fatal("it does not lead again")
	}
	if f := s.awaitFencing(); !reflect.DeepEqual(f, scheduler.FenceStatus{}) {
		t.Errorf("it knows of the fencing: %+v", f)
	}
	if took := time.Since(begun); took > testTimeout/2 {
		t.Errorf("the agent was not ended: %v", took)
	}
	s.remove("hold")
	if got := s.decideOwner(); got != "b" {
		t.Errorf("%s took the group", got)
	}
}

// A leader without quorum cannot commit the initial event, and therefore never fences.
func TestFencingRequiresCommittedEvent(t *testing.T) {
	s := newFencingFixture(t)
	s.assignToB()
	s.Controller.mu.Lock()
	o := s.stepLocked(scheduler.FenceRequested{Request: scheduler.FenceRequest{Node: "b", Action: cluster.FenceOff,
		Why: cluster.Reason{Rule: cluster.RuleFence}}}).Record
	o.Term++
	s.Controller.startFencing(o, nil)
	s.Controller.mu.Unlock()
	s.awaitFencing()
	if _, err := os.Stat(s.path("calls")); err == nil {
		t.Error("the agent was run for an entry of another term")
	}
}

func TestMissingFenceAgentCausesWarning(t *testing.T) {
	d := newFixture(t, testConfig)
	d.cfg.Devices.Configure([]fence.Device{{Name: "strip", Agent: "fence_nowhere",
		Nodes: map[string]fence.Params{"b": nil}}})
	testutil.EventuallySucceeds(t, "the node warns", func() error {
		if w := incidenttest.Lines(t, d.cfg.Devices.Conditions()); len(w) != 1 || !strings.Contains(w[0],
			"fence_nowhere is not installed") {
			return fmt.Errorf("%q", w)
		}
		return nil
	})
}

// A retry may come minutes later, when the reason for the request no longer holds (L1).
func TestFencingIsCanceledBeforeRetry(t *testing.T) {
	for why, meanwhile := range map[string]func(*fencingFixture){
		"the node sent a heartbeat in the meantime": func(s *fencingFixture) { s.advance(time.Millisecond); s.sendHeartbeat("b") },
		"1 of 3 voters would remain": func(s *fencingFixture) {
			s.advance(s.timing.Suspect + 1) // c becomes unreachable.
			s.replica.mu.Lock()
			defer s.replica.mu.Unlock()
			s.replica.st = s.replica.st.SetVoters(lease.Voters{Index: 2, Names: []string{"a", "b", "c"}})
		},
	} {
		t.Run(why, func(t *testing.T) {
			s := newFencingFixture(t)
			s.blockAndFailDevice()
			s.triggerFencing()
			s.awaitAgentCall()
			meanwhile(s)
			s.remove("hold")
			s.awaitFencing()
			if calls, _ := os.ReadFile(s.path("calls")); string(calls) != "off b\n" {
				t.Errorf("the device was told %q", calls)
			}
			if !slices.ContainsFunc(s.replica.State().Events, func(e cluster.Event) bool {
				return e.Reason.Rule == cluster.RuleFenceFailed && strings.Contains(e.Reason.Message.String(), why) &&
					(e.Reason.Cause == cluster.CauseCanceled) == strings.Contains(why, "heartbeat")
			}) {
				t.Errorf("the history does not say why: %v", s.recordedRules())
			}
		})
	}
}

// The second loss causes no request of its own, and the node's exclusive service may still be running (S2).
func TestFencingContinuesIfNodeIsLostAgain(t *testing.T) {
	s := newFencingFixture(t)
	s.blockAndFailDevice()
	s.triggerFencing()
	s.awaitAgentCall()
	s.advance(time.Millisecond)
	s.sendHeartbeat("b")
	s.advance(s.timing.Suspect + 1)
	s.sendHeartbeat("c")
	s.remove("hold")
	s.awaitFencing()
	if calls, _ := os.ReadFile(s.path("calls")); strings.Count(string(calls), "off b\n") != 2 {
		t.Errorf("the device was told %q", calls)
	}
}

// A device whose confirmation is false must not block the next level, and must be retried with backoff (L1).
func TestSurvivingNodeEscalatesToNextLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFencingFixture(t)
		level := func(n int, plug string) fence.Device {
			return fence.Device{Name: plug, Agent: s.path("fence_strip"), Level: n, Timeout: testTimeout,
				Nodes: map[string]fence.Params{"b": {"plug": plug}}}
		}
		s.assignToB()
		run := func(devices ...fence.Device) fence.Report {
			s.devices().Configure(devices)
			result := make(chan fence.Report, 1)
			if _, refusal, err := s.Fence(t.Context(), "b", cluster.FenceOff, result); refusal != nil || err != nil {
				t.Fatal(refusal, err)
			}
			testutil.EventuallySucceeds(t, "it has ended", func() error {
				s.advance(s.timing.Suspect / 2)
				s.sendHeartbeat("c")
				if _, err := os.Stat(s.path("right")); err != nil {
					s.sendHeartbeat("b")
				}
				if len(result) == 0 {
					return errors.New("not yet")
				}
				return nil
			})
			return <-result
		}
		run(level(1, "wrong"))
		run(level(1, "wrong"))
		if f := s.awaitFencing(); f.Failures != 2 {
			t.Errorf("the pause does not grow: %+v", f)
		}
		if r := run(level(1, "wrong"), level(2, "right")); !r.Confirmed || r.Level != 2 ||
			!strings.Contains(r.Reason, "by wrong (level 1), but the node kept running") || s.awaitFencing().Failures != 0 {
			t.Errorf("confirmed: %v, %s; %+v", r.Confirmed, r.Reason, s.awaitFencing())
		}
	})
}

// An administrator may have ended the remaining processes after the alert, and the node may run other groups
// (L1).
func TestFencingIsCanceledWhenStopCompletes(t *testing.T) {
	const ended, unknown = "it has ended", "its agent is new"
	for blocked, want := range map[string]string{ended: "off b\n", unknown: "off b\noff b\n",
		"app: it does not end": "off b\noff b\n"} {
		s := newFencingFixture(t)
		s.blockAndFailDevice()
		epoch, _ := s.assignToB()
		s.commit(cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: epoch}})
		says := func(blocked string) {
			var r cluster.GroupReport
			if blocked == ended {
				r.Released = epoch
			} else if blocked != unknown {
				r.Holding, r.Blocked = true, cluster.Obstacle{}
				if blocked != "" {
					r.Blocked = cluster.Obstacle{Resource: "svc", Why: catalog.Quote(blocked)}
				}
			}
			s.advance(time.Millisecond)
			s.sendHeartbeat("b", func(b *heartbeat.Heartbeat) { b.Report.Groups = map[string]cluster.GroupReport{"web": r} })
		}
		says("app: it does not end")
		s.decide(t.Context())
		s.awaitAgentCall()
		says(blocked)
		s.remove("hold")
		s.awaitFencing()
		if calls, _ := os.ReadFile(s.path("calls")); string(calls) != want {
			t.Errorf("blocked by %q, the device was told %q", blocked, calls)
		}
	}
}

// An administrator may have corrected a wrong plug.
func TestFencingIsCanceledByDeviceChange(t *testing.T) {
	s := newFencingFixture(t)
	s.blockAndFailDevice()
	s.triggerFencing()
	s.awaitAgentCall()
	s.devices().Configure(nil)
	s.remove("hold")
	s.awaitFencing()
	if calls, _ := os.ReadFile(s.path("calls")); string(calls) != "off b\n" {
		t.Errorf("the device was told %q", calls)
	}
}
