package controller

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/agent/heartbeat"
	"hacluster/internal/cluster"
	"hacluster/internal/fence"
	"hacluster/internal/lease"
	"hacluster/internal/scheduler"
	"hacluster/internal/testutil"
)

// stripAgent is a fence agent that keeps its plugs as files. It waits while DIR/hold exists, and fails while
// DIR/broken does.
const stripAgent = `#!/bin/sh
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

// strip is a desk with a fence device for b.
type strip struct {
	*desk
	dir string
}

func newStrip(t *testing.T, policy string) *strip {
	t.Helper()
	s := &strip{dir: t.TempDir()}
	agent := filepath.Join(s.dir, "fence_strip")
	if err := os.WriteFile(agent, fmt.Appendf(nil, stripAgent, s.dir), 0o755); err != nil {
		t.Fatal(err)
	}
	s.desk = newDesk(t, strings.Replace(text, "timing =",
		"fence_policy = \""+policy+"\"\nfence_action = \"off\"\ntiming =", 1)+
		fmt.Sprintf("\n[[fence]]\nname = \"strip\"\nagent = %q\nretries = 0\n"+
			"nodes = { a = { plug = \"a\" }, b = { plug = \"b\" }, c = { plug = \"c\" } }\n", agent))
	s.devices().Configure([]fence.Device{{Name: "strip", Agent: agent,
		Nodes: map[string]fence.Params{"b": {"plug": "b"}, "c": {"plug": "c"}}, Timeout: patience}})
	return s
}

func (s *strip) devices() *Devices { return s.cfg.Devices }

func (s *strip) path(name string) string { return filepath.Join(s.dir, name) }

func (s *strip) write(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(s.path(name), []byte(text), 0o755); err != nil {
		s.t.Fatal(err)
	}
}

func (s *strip) remove(name string) {
	s.t.Helper()
	if err := os.Remove(s.path(name)); err != nil {
		s.t.Fatal(err)
	}
}

// triesTwice makes the device wait, fail, and try once more.
func (s *strip) triesTwice() {
	s.devices().Configure([]fence.Device{{Name: "strip", Agent: s.path("fence_strip"), Retries: 1,
		RetryDelay: time.Millisecond, Nodes: map[string]fence.Params{"b": {"plug": "b"}}, Timeout: patience}})
	s.write("hold", "")
	s.write("broken", "")
}

// ordered lets b fall silent until the leader has it fenced, and returns b's epoch.
func (s *strip) ordered() uint64 {
	s.t.Helper()
	epoch, _ := s.owned()
	s.pass(s.timing.Suspect / 2) // in steps, or the leader takes itself for deaf
	s.beats("c")
	s.pass(s.timing.Suspect/2 + 1)
	s.beats("c")
	s.decide(s.t.Context())
	if f := s.view("b"); !f.Running {
		s.t.Fatalf("b is not fenced: %+v, %v", f, s.notes)
	}
	return epoch
}

func (s *strip) view(node string) scheduler.ViewOfFenced {
	s.Controller.mu.Lock()
	defer s.Controller.mu.Unlock()
	return s.leader.Fenced()[node]
}

// over waits until no attempt is under way.
func (s *strip) over() scheduler.ViewOfFenced {
	s.t.Helper()
	s.flight.Wait()
	return s.view("b")
}

func (s *strip) called() {
	s.t.Helper()
	testutil.EventuallySucceeds(s.t, "the agent is at work", func() error { _, err := os.Stat(s.path("calls")); return err })
}

// rules are those of the notes in the history.
func (s *strip) rules() (out []cluster.Rule) {
	for _, e := range s.log.State().Events {
		if e.Kind == string(cluster.CmdNote) && e.Node == "b" {
			out = append(out, e.Reason.Rule)
		}
	}
	return out
}

// A confirmed fencing is a proof at once (S1, S2, E1).
func TestAConfirmedFencingIsAProof(t *testing.T) {
	s := newStrip(t, "always")
	epoch := s.ordered()
	if f := s.over(); f.Off.IsZero() || f.Failed != 0 {
		t.Fatalf("not confirmed: %+v", f)
	}
	s.log.term += 999 // the proposal is refused
	s.decide(t.Context())
	s.log.term -= 999
	testutil.EventuallySucceeds(t, "somebody owns the group under a new epoch", func() error {
		s.decide(t.Context())
		if gs := s.log.State().Groups["web"]; gs.Epoch <= epoch {
			return fmt.Errorf("%+v", gs)
		}
		return nil
	})
	if got := s.rules(); !slices.Equal(got, []cluster.Rule{cluster.RuleFence, cluster.RuleFenced}) {
		t.Errorf("the history says %v", got)
	}
}

// And what it allows is explained by it.
func TestATakeoverAfterFencingSaysWhy(t *testing.T) {
	s := newStrip(t, "always")
	s.ordered()
	s.over()
	if got := s.owner(); got != "c" {
		t.Fatalf("owner is %s", got)
	}
	why := s.log.State().Groups["web"].Why
	if why.Rule != cluster.RuleFenced || !strings.Contains(strings.Join(why.Evidence, "\n"),
		"confirmed by strip (level 1)") {
		t.Errorf("taken because %+v", why)
	}
}

// A heartbeat after the fencing voids it, whoever sent it (S1, S2).
func TestAHeartbeatAfterTheFencingVoidsIt(t *testing.T) {
	s := newStrip(t, "always")
	s.ordered()
	s.over()
	s.pass(1)
	s.beats("b")
	if got := s.owner(); got != "b" {
		t.Errorf("%s took the group from b, which speaks", got)
	}
}

// The device says that b is off. If b goes on, it was another machine, and the administrator must learn that.
func TestAnAdministratorIsToldOfANodeThatSurvivesItsFencing(t *testing.T) {
	for _, survives := range []bool{false, true} {
		s := newStrip(t, "never")
		s.owned()
		result := make(chan fence.Report, 1)
		if _, refusal, err := s.Fence(t.Context(), "b", cluster.FenceOff, result); refusal != nil || err != nil {
			t.Fatal(refusal, err)
		}
		testutil.EventuallySucceeds(t, "it has ended", func() error {
			if s.pass(s.timing.Suspect); survives {
				s.beats("b")
			}
			if len(result) == 0 {
				return errors.New("not yet")
			}
			return nil
		})
		if r := <-result; r.Confirmed == survives || slices.Contains(s.rules(), cluster.RuleFenceFailed) != survives {
			t.Errorf("it survives: %v; confirmed: %v, %s; history: %v", survives, r.Confirmed, r.Reason, s.rules())
		}
	}
}

// A process that begins to speak while the node is fenced may have been started after it: nothing is proven (S1, S2).
func TestAFencingProvesNothingAboutAnotherProcess(t *testing.T) {
	s := newStrip(t, "always")
	s.write("hold", "")
	s.ordered()
	s.called()
	s.beats("b", func(b *heartbeat.Heartbeat) { b.Process = "another" })
	s.remove("hold")
	if f := s.over(); !f.Off.IsZero() || f.Failed != 1 || !strings.Contains(f.Why, "another process") {
		t.Errorf("it is taken for a proof: %+v", f)
	}
	if got := s.owner(); got != "b" {
		t.Errorf("%s took the group", got)
	}
}

// A node that speaks before it is touched is left alone.
func TestANodeThatComesBackInTimeIsNotFenced(t *testing.T) {
	s := newStrip(t, "always")
	current := s.devices().current
	<-current.done
	late := &loaded{cancel: current.cancel, done: make(chan struct{}), fencer: current.fencer}
	s.devices().mu.Lock()
	s.devices().current = late
	s.devices().mu.Unlock()
	s.ordered()
	s.beats("b")
	close(late.done)
	if f := s.over(); !f.Off.IsZero() || f.Failed != 0 {
		t.Errorf("%+v", f)
	}
	if _, err := os.Stat(s.path("calls")); err == nil {
		t.Error("the agent was run")
	}
	if got := s.rules(); !slices.Equal(got, []cluster.Rule{cluster.RuleFence, cluster.RuleFenceFailed}) {
		t.Errorf("the history says %v", got)
	}
}

// What fails changes nothing and is recorded with what the device said (E1).
func TestAFencingThatFailsChangesNothing(t *testing.T) {
	s := newStrip(t, "always")
	s.write("broken", "")
	s.ordered()
	if f := s.over(); !f.Off.IsZero() || f.Failed != 1 {
		t.Fatalf("%+v", f)
	}
	if got := s.owner(); got != "b" {
		t.Fatalf("%s took the group", got)
	}
	events := s.log.State().Events
	last := events[len(events)-1]
	if last.Reason.Rule != cluster.RuleFenceFailed ||
		!strings.Contains(strings.Join(last.Reason.Evidence, "\n"), "no route to the strip") {
		t.Errorf("recorded as %+v", last)
	}
}

// A leader that begins anew ends what is under way, and what came of it proves nothing to the next (S1, S2).
func TestTheNextLeaderFencesAnew(t *testing.T) {
	s := newStrip(t, "always")
	s.write("hold", "")
	s.ordered()
	s.called()
	begun := time.Now()
	s.step(scheduler.Doubt{}) // as after a proposal whose fate is unknown
	if !s.lead(t.Context()) {
		t.Fatal("it does not lead again")
	}
	if f := s.over(); f != (scheduler.ViewOfFenced{}) {
		t.Errorf("it knows of the fencing: %+v", f)
	}
	if took := time.Since(begun); took > patience/2 {
		t.Errorf("the agent was not ended: %v", took)
	}
	s.remove("hold")
	if got := s.owner(); got != "b" {
		t.Errorf("%s took the group", got)
	}
}

// Nothing is touched by a leader that no majority follows: the first step is an entry in the log.
func TestNobodyIsFencedWithoutTheLog(t *testing.T) {
	s := newStrip(t, "always")
	s.owned()
	s.Controller.mu.Lock()
	o := s.take(scheduler.Ordered{Order: scheduler.Order{Node: "b", Action: cluster.FenceOff,
		Why: cluster.Reason{Rule: cluster.RuleFence}}}).Record
	o.Term++
	s.Controller.fence(o, nil)
	s.Controller.mu.Unlock()
	s.over()
	if _, err := os.Stat(s.path("calls")); err == nil {
		t.Error("the agent was run for an entry of another term")
	}
}

func TestANodeWarnsThatItCouldNotFence(t *testing.T) {
	d := newDesk(t, text)
	d.cfg.Devices.Configure([]fence.Device{{Name: "strip", Agent: "fence_nowhere",
		Nodes: map[string]fence.Params{"b": nil}}})
	testutil.EventuallySucceeds(t, "the node warns", func() error {
		if w := d.cfg.Devices.Warnings(); len(w) != 1 || !strings.Contains(w[0],
			"this node could not fence: fence strip: agent fence_nowhere is not installed") {
			return fmt.Errorf("%q", w)
		}
		return nil
	})
}

// A device may take minutes until its next try. The cluster of then is not that of the order (L1).
func TestAFencingIsCalledOffBeforeItsNextTry(t *testing.T) {
	for why, meanwhile := range map[string]func(*strip){
		"it spoke meanwhile": func(s *strip) { s.pass(time.Millisecond); s.beats("b") },
		"1 of 3 voters would be up": func(s *strip) {
			s.pass(s.timing.Suspect + 1) // c falls silent
			s.log.mu.Lock()
			defer s.log.mu.Unlock()
			s.log.st = s.log.st.SetVoters(lease.Voters{Index: 2, Names: []string{"a", "b", "c"}})
		},
	} {
		t.Run(why, func(t *testing.T) {
			s := newStrip(t, "always")
			s.triesTwice()
			s.ordered()
			s.called()
			meanwhile(s)
			s.remove("hold")
			s.over()
			if calls, _ := os.ReadFile(s.path("calls")); string(calls) != "off b\n" {
				t.Errorf("the device was told %q", calls)
			}
			if !slices.ContainsFunc(s.log.State().Events, func(e cluster.Event) bool {
				return e.Reason.Rule == cluster.RuleFenceFailed && strings.Contains(e.Reason.Text, why) &&
					(e.Reason.Cause == cluster.CauseCanceled) == strings.Contains(why, "spoke")
			}) {
				t.Errorf("the history does not say why: %v", s.rules())
			}
		})
	}
}

// Its second silence gets no order of its own, and its exclusive service may run on (S2).
func TestANodeThatSpokeAndIsSilentAgainIsFenced(t *testing.T) {
	s := newStrip(t, "always")
	s.triesTwice()
	s.ordered()
	s.called()
	s.pass(time.Millisecond)
	s.beats("b")
	s.pass(s.timing.Suspect + 1)
	s.beats("c")
	s.remove("hold")
	s.over()
	if calls, _ := os.ReadFile(s.path("calls")); strings.Count(string(calls), "off b\n") != 2 {
		t.Errorf("the device was told %q", calls)
	}
}

// A device that confirms in vain must not keep the next level from its work, nor be asked every 5 s for ever (L1).
func TestANodeThatSurvivesOneLevelGetsTheNext(t *testing.T) {
	s := newStrip(t, "never")
	level := func(n int, plug string) fence.Device {
		return fence.Device{Name: plug, Agent: s.path("fence_strip"), Level: n, Timeout: patience,
			Nodes: map[string]fence.Params{"b": {"plug": plug}}}
	}
	s.owned()
	run := func(devices ...fence.Device) fence.Report {
		s.devices().Configure(devices)
		result := make(chan fence.Report, 1)
		if _, refusal, err := s.Fence(t.Context(), "b", cluster.FenceOff, result); refusal != nil || err != nil {
			t.Fatal(refusal, err)
		}
		testutil.EventuallySucceeds(t, "it has ended", func() error {
			s.pass(s.timing.Suspect / 2)
			s.beats("c")
			if _, err := os.Stat(s.path("right")); err != nil {
				s.beats("b")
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
	if f := s.over(); f.Failed != 2 {
		t.Errorf("the pause does not grow: %+v", f)
	}
	if r := run(level(1, "wrong"), level(2, "right")); !r.Confirmed || r.Level != 2 ||
		!strings.Contains(r.Reason, "by wrong (level 1), but the node still ran") || s.over().Failed != 0 {
		t.Errorf("confirmed: %v, %s; %+v", r.Confirmed, r.Reason, s.over())
	}
}

// The alarm tells a human to end what is left. The node may serve other groups (L1).
func TestAFencingIsCalledOffWhenTheStopIsNoLongerBlocked(t *testing.T) {
	const ended, unknown = "it has ended", "its agent is new"
	for blocked, want := range map[string]string{ended: "off b\n", unknown: "off b\noff b\n",
		"app: it does not end": "off b\noff b\n"} {
		s := newStrip(t, "when-unsure")
		s.triesTwice()
		epoch, _ := s.owned()
		s.commit(cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: epoch}})
		says := func(blocked string) {
			var r cluster.GroupReport
			if blocked == ended {
				r.Released = epoch
			} else if blocked != unknown {
				r.Holding, r.Blocked = true, blocked
			}
			s.pass(time.Millisecond)
			s.beats("b", func(b *heartbeat.Heartbeat) { b.Report.Groups = map[string]cluster.GroupReport{"web": r} })
		}
		says("app: it does not end")
		s.decide(t.Context())
		s.called()
		says(blocked)
		s.remove("hold")
		s.over()
		if calls, _ := os.ReadFile(s.path("calls")); string(calls) != want {
			t.Errorf("blocked by %q, the device was told %q", blocked, calls)
		}
	}
}

func TestAFencingIsCalledOffByThePolicy(t *testing.T) {
	s := newStrip(t, "always")
	s.triesTwice()
	s.ordered()
	s.called()
	s.log.mu.Lock()
	s.log.st.Policy.Fencing.When = cluster.FenceNever
	s.log.mu.Unlock()
	s.remove("hold")
	s.over()
	if calls, _ := os.ReadFile(s.path("calls")); string(calls) != "off b\n" {
		t.Errorf("the device was told %q", calls)
	}
}

// Somebody has seen that the plug is wrong, and has corrected it.
func TestAFencingIsCalledOffByOtherDevices(t *testing.T) {
	s := newStrip(t, "always")
	s.triesTwice()
	s.ordered()
	s.called()
	s.devices().Configure(nil)
	s.remove("hold")
	s.over()
	if calls, _ := os.ReadFile(s.path("calls")); string(calls) != "off b\n" {
		t.Errorf("the device was told %q", calls)
	}
}
