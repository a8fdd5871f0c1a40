package lease

import (
	"math"
	"slices"
	"testing"
	"time"
)

var origin = time.Unix(1_000_000, 0).UTC()

func at(ms int) time.Time { return origin.Add(time.Duration(ms) * time.Millisecond) }

// stateOf returns a state with the voters n1, n2 and n3. loss is the Raft index of the latest takeover.
func stateOf(applied, loss uint64) State {
	return State{Applied: applied, Ready: true, Voters: Voters{Index: 1, Names: []string{"n1", "n2", "n3"}},
		Takeovers: map[string]uint64{"n1": loss, "n2": 1, "n3": 1}}
}

func heartbeatOf(process string, number, applied uint64) Heartbeat {
	return Heartbeat{Process: process, Number: number, Bound: 300 * time.Millisecond, Applied: applied, Voters: 1}
}

// This test covers rules 2 and 7 of DESIGN.md.
func TestVoterAnswersOnlyValidHeartbeats(t *testing.T) {
	for name, c := range map[string]struct {
		change func(s *State, h *Heartbeat, from *string)
		ok     bool
	}{
		"sender is up to date": {func(*State, *Heartbeat, *string) {}, true},
		"sender lags but has applied its takeover": {func(s *State, h *Heartbeat, _ *string) {
			s.Applied, h.Applied = 9, 5
		}, true},
		"sender has not applied its takeover": {func(_ *State, h *Heartbeat, _ *string) { h.Applied = 4 }, false},
		"sender uses other voters":            {func(_ *State, h *Heartbeat, _ *string) { h.Voters = 2 }, false},
		"voter is replaying its log":          {func(s *State, _ *Heartbeat, _ *string) { s.Ready = false }, false},
		"unknown sender":                      {func(_ *State, _ *Heartbeat, from *string) { *from = "n9" }, false},
		"bound is too long": {func(_ *State, h *Heartbeat, _ *string) {
			h.Bound = 2*time.Second + 1
		}, false},
		"bound is zero": {func(_ *State, h *Heartbeat, _ *string) { h.Bound = 0 }, false},
	} {
		s, h, from := stateOf(7, 5), heartbeatOf("a", 1, 7), "n1"
		c.change(&s, &h, &from)
		v := NewVoter("n2", 2*time.Second, at(0))
		v.Apply(s, at(1))
		if a, ok := v.HandleHeartbeat(from, h, at(2)); ok != c.ok || ok && (a.Process != "a" || a.Number != 1) {
			t.Errorf("%s: answered %v %+v, want %v", name, ok, a, c.ok)
		}
	}
}

func TestVoterClearsTakeoverAfterPromisesExpire(t *testing.T) {
	v := NewVoter("n2", 2*time.Second, at(-10_000))
	v.Apply(stateOf(5, 5), at(0))
	v.HandleHeartbeat("n1", heartbeatOf("a", 1, 5), at(0)) // The promise lasts until 301.5 ms.
	v.Apply(stateOf(9, 7), at(100))                        // Entries 6 to 9 arrive together, with a takeover at 7.
	cleared := func(ms int) uint64 {
		a, ok := v.HandleHeartbeat("n3", heartbeatOf("c", uint64(ms), 9), at(ms))
		if !ok {
			t.Fatal("n3 is not answered")
		}
		return a.Cleared
	}
	if got := cleared(301); got != 5 {
		t.Errorf("cleared up to %d while the promise lasts, want 5", got)
	}
	// n1 has applied the takeover, so this promise does not block it.
	v.HandleHeartbeat("n1", heartbeatOf("a", 2, 9), at(200))
	if got := cleared(302); got != 9 {
		t.Errorf("cleared up to %d when the promise has expired, want 9", got)
	}
	young := NewVoter("n2", 2*time.Second, at(0))
	young.Apply(stateOf(9, 7), at(1))
	for ms, want := range map[int]uint64{2009: 0, 2010: 9} {
		if a, _ := young.HandleHeartbeat("n3", heartbeatOf("c", 1, 9), at(ms)); a.Cleared != want {
			t.Errorf("%d ms after its start a process has cleared up to %d, want %d: "+
				"it does not know what the one before had promised", ms, a.Cleared, want)
		}
	}
}

func TestLeaseStartsWhenHeartbeatIsSent(t *testing.T) {
	h := NewHolder("a")
	h.Apply(stateOf(5, 5))
	b := h.NextHeartbeat(300*time.Millisecond, at(0))
	answer := func(voter string, process string, number uint64, ms int) {
		h.HandleAnswer(voter, Answer{Process: process, Number: number, Cleared: 5}, at(ms))
	}
	answer("n1", "a", b.Number, 1)
	if !h.Until().IsZero() {
		t.Error("one of three voters makes a lease")
	}
	answer("n2", "b", b.Number, 2) // This answer is for another process.
	answer("n2", "a", b.Number+1, 2)
	answer("n9", "a", b.Number, 2)
	if !h.Until().IsZero() {
		t.Error("an answer to another process, to nothing, or of a stranger counts")
	}
	answer("n2", "a", b.Number, 290)
	if !h.Until().Equal(at(300)) {
		t.Errorf("the lease ends at %v, want %v, whenever the answer came", h.Until(), at(300))
	}
	if since, ok := h.Cleared(5); !ok || !since.Equal(at(290)) {
		t.Errorf("cleared of 5: %v since %v", ok, since)
	}
	if _, ok := h.Cleared(6); ok {
		t.Error("cleared of what nobody has applied")
	}
	if _, ok := h.Cleared(0); !ok {
		t.Error("there is always nothing to clear at 0")
	}
	next := stateOf(6, 5)
	next.Voters = Voters{6, []string{"n1", "n2", "n4"}}
	h.Apply(next)
	if answer("n3", "a", b.Number, 291); !h.Until().Equal(at(300)) {
		t.Error("a change of the voters ends the lease")
	}
	c := h.NextHeartbeat(300*time.Millisecond, at(400))
	answer("n1", "a", c.Number, 401)
	answer("n3", "a", c.Number, 401) // n3 is no longer a voter.
	if !h.Until().Equal(at(300)) {
		t.Error("a former voter counts")
	}
	if h.Drop(); !h.Until().IsZero() {
		t.Error("a lease that was dropped lasts")
	}
}

func TestHalfOfVotersIsNoQuorum(t *testing.T) {
	for n, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 3, 5: 3, 7: 4} {
		h, s := NewHolder("a"), stateOf(5, 5)
		s.Voters.Names = []string{"n1", "n2", "n3", "n4", "n5", "n6", "n7"}[:n]
		h.Apply(s)
		b, needed := h.NextHeartbeat(time.Second, at(0)), 0
		for _, v := range s.Voters.Names {
			needed++
			h.HandleAnswer(v, Answer{Process: "a", Number: b.Number}, at(1))
			if !h.Until().IsZero() {
				break
			}
		}
		if needed != want {
			t.Errorf("%d of %d voters make a lease, want %d", needed, n, want)
		}
	}
}

func TestHeartbeatFollowsLogReplay(t *testing.T) {
	timing, err := Derive(LAN, Filter, adaptive)
	if err != nil {
		t.Fatal(err)
	}
	m, replaying := NewMachine("n1", "a", timing, 0, at(0)), stateOf(5, 1)
	replaying.Ready = false
	m.Step(Applied{replaying}, at(0))
	if m.Step(Applied{stateOf(7, 1)}, at(1)).Heartbeat == nil {
		t.Error("it waits for its next heartbeat")
	}
	if m.Step(Applied{stateOf(8, 1)}, at(2)).Heartbeat != nil {
		t.Error("each entry has a heartbeat sent")
	}
}

// The kernel would end the lease too late by the length of the suspend (S1).
func TestSuspendDropsLease(t *testing.T) {
	timing, err := Derive(LAN, Filter, adaptive)
	if err != nil {
		t.Fatal(err)
	}
	m := NewMachine("n1", "a", timing, timing.Longest, at(0))
	h := m.Step(Applied{stateOf(7, 1)}, at(0)).Heartbeat
	m.Step(Answered{From: "n2", Answer: Answer{Process: h.Process, Number: h.Number}}, at(1))
	if !m.Until().After(at(2)) {
		t.Fatal("two of three voters give no lease")
	}
	if out := m.Step(Suspended{}, at(2)); m.Until().After(at(2)) || !out.LeaseChanged || out.Heartbeat == nil {
		t.Errorf("the lease lasts until %v: %+v", m.Until(), out)
	}
}

// This test covers the section "Choosing the bound" of DESIGN.md.
func TestChooseBound(t *testing.T) {
	timing, err := Derive(LAN, Filter, adaptive)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		play func(m *Machine)
		want time.Duration
	}{
		"all voters answer":          {func(*Machine) {}, timing.Lease},
		"a service would be killed":  {func(m *Machine) { m.Step(NeedsChanged{Needs{Exclusive: true}}, at(50)) }, timing.ExtendedLease},
		"the agent exits gracefully": {func(m *Machine) { m.Step(NeedsChanged{Needs{Exiting: true}}, at(50)) }, timing.Longest},
		"an answer was late by 195 ms": {func(m *Machine) {
			out := m.Step(HeartbeatRequested{}, at(5))
			m.Step(Answered{From: "n2", Answer: Answer{Process: "a", Number: out.Heartbeat.Number}}, at(200))
		}, timing.ExtendedLease / 2},
	} {
		m := NewMachine("n1", "a", timing, 4*timing.Longest, at(0)) // Inherited promises do not affect the bound.
		m.Step(Applied{stateOf(5, 5)}, at(0))
		m.Step(HeartbeatRequested{}, at(0))
		for _, v := range []string{"n2", "n3"} {
			m.Step(Answered{From: v, Answer: Answer{Process: "a", Number: 1}}, at(1))
		}
		c.play(m)
		if out := m.Step(HeartbeatRequested{}, at(201)); out.Heartbeat == nil || out.Heartbeat.Bound != c.want {
			t.Errorf("%s: %+v, want a lease of %s", name, out.Heartbeat, c.want)
		}
	}
	m := NewMachine("n1", "a", timing, 0, at(0))
	m.Step(Applied{stateOf(5, 5)}, at(0))
	m.Step(HeartbeatRequested{}, at(0))
	m.Step(Answered{From: "n2", Answer: Answer{Process: "a", Number: 1}}, at(1))
	if out := m.Step(HeartbeatRequested{}, at(50)); out.Heartbeat.Bound != timing.ExtendedLease {
		t.Errorf("no voter may fail: a lease of %s, want %s", out.Heartbeat.Bound, timing.ExtendedLease)
	}
}

// A voter that was disconnected answers the queued heartbeats late. That must not slow down the next
// takeover.
func TestReturningVoterDoesNotLengthenLease(t *testing.T) {
	timing, _ := Derive(LAN, Filter, adaptive)
	m := NewMachine("n1", "a", timing, 0, at(0))
	m.Step(Applied{stateOf(5, 5)}, at(0))
	for _, ms := range []int{0, 2000} {
		answer := Answer{Process: "a", Number: m.Step(HeartbeatRequested{}, at(ms)).Heartbeat.Number}
		m.Step(Answered{From: "n2", Answer: answer}, at(ms+1))
		m.Step(Answered{From: "n3", Answer: answer}, at(ms+200))
	}
	if out := m.Step(HeartbeatRequested{}, at(2201)); out.Heartbeat.Bound != timing.Lease {
		t.Errorf("a lease of %s, want %s", out.Heartbeat.Bound, timing.Lease)
	}
}

// An expiry is reported immediately, unless the machine was paused and has not read its receive buffers yet.
func TestExpiryIsDeferredAfterPause(t *testing.T) {
	timing, _ := Derive(LAN, Filter, adaptive)
	play := func(ring func(wake time.Time) time.Time) (when time.Duration) {
		m := NewMachine("n2", "b", timing, 0, at(0))
		m.Step(Applied{stateOf(5, 5)}, at(0))
		out := m.Step(Received{From: "n1", Heartbeat: heartbeatOf("a", 1, 5)}, at(3000))
		m.Step(Received{From: "n3", Heartbeat: heartbeatOf("c", 1, 5)}, at(3000))
		for range 1000 {
			now := ring(out.Wake)
			if out = m.Step(Tick{}, now); slices.Contains(m.Expired(), "n1") {
				if out.Heartbeat == nil {
					t.Error("the others are not told at once")
				}
				return now.Sub(at(3000))
			}
		}
		return 0
	}
	if got := play(func(wake time.Time) time.Time { return wake }); got != 301500*time.Microsecond {
		t.Errorf("expired after %s, want 301.5ms", got)
	}
	paused := func(wake time.Time) time.Time {
		if wake.After(at(3100)) && wake.Before(at(3400)) {
			return at(3400)
		}
		return wake
	}
	if got := play(paused); got != 475*time.Millisecond {
		t.Errorf("after a pause until 400ms: %s, want 475ms", got)
	}
	always := func(wake time.Time) time.Time { return wake.Add(20 * time.Millisecond) }
	if got := play(always); got == 0 || got > 500*time.Millisecond {
		t.Errorf("a machine that is always late never says it: %s", got)
	}
}

// A disk that hung for a few seconds while the service started must not cost the lease afterwards.
func TestHeartbeatsResumeAfterStall(t *testing.T) {
	timing, _ := Derive(Standard, Filter, Overrides{})
	m := NewMachine("n1", "a", timing, 0, at(-100_000))
	m.Step(Applied{stateOf(5, 1)}, at(0))
	h := m.Step(NeedsChanged{Needs{GroupUnavailable: true}}, at(0)).Heartbeat
	m.Step(Answered{From: "n2", Answer: Answer{Process: "a", Number: h.Number, Cleared: 6}}, at(1))
	if m.Step(HeartbeatRequested{}, at(12_000)).Heartbeat == nil {
		t.Error("it gives up its lease after a tolerated pause and an election")
	}
	if m.Step(HeartbeatRequested{}, at(13_000)).Heartbeat != nil || m.Step(HeartbeatRequested{}, at(13_500)).Heartbeat != nil {
		t.Error("it is deaf and serves nothing, and sends a heartbeat")
	}
	if m.Step(Applied{stateOf(6, 1)}, at(14_000)).Heartbeat == nil {
		t.Error("it has caught up, and stays silent")
	}
}

// A node that applies no log entries and whose service is down must not keep its lease indefinitely (L1).
func TestStalledNodeYieldsUnavailableGroup(t *testing.T) {
	timing, _ := Derive(LAN, Filter, adaptive)
	for name, c := range map[string]struct {
		vain, behind bool
		lies         bool // whether the witness reports a false index
		gives        bool
	}{
		"all is well":                   {},
		"service down, no stall":        {vain: true},
		"witness reports a false index": {vain: true, lies: true},
		"stall, service up":             {behind: true},
		"stall, service down":           {vain: true, behind: true, gives: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := NewMachine("n1", "a", timing, 0, at(-10_000))
			m.Step(Applied{stateOf(5, 1)}, at(0))
			m.Step(NeedsChanged{Needs{GroupUnavailable: c.vain}}, at(0))
			m.Step(Tick{}, at(0))
			last, wake := 0, at(0)
			for ms := 0; ms < 20_000; ms += 10 {
				if wake.After(at(ms)) {
					continue
				}
				out := m.Step(Tick{}, at(ms))
				if wake = out.Wake; out.Heartbeat == nil {
					continue
				}
				if ms-last > int(timing.Longest.Milliseconds()) {
					if !c.gives || m.Until().After(at(ms)) {
						t.Errorf("no heartbeat for %d ms; its lease is in force: %t", ms-last, m.Until().After(at(ms)))
					}
					return
				}
				last = ms
				a := Answer{Process: "a", Number: out.Heartbeat.Number, Cleared: 5}
				if c.behind {
					a.Cleared = 6
				}
				told := a
				if c.lies {
					told.Cleared = math.MaxUint64
				}
				m.Step(Answered{From: "n3", Answer: told, Witness: true}, at(ms+1))
				m.Step(Answered{From: "n2", Answer: a}, at(ms+1))
			}
			if c.gives {
				t.Error("it keeps its lease")
			}
		})
	}
}

// adaptive makes the three lease durations differ, so that a test can tell which one the machine has chosen.
var adaptive = Overrides{Heartbeat: 75 * time.Millisecond, Lease: 400 * time.Millisecond, ExtendedLease: time.Second}
