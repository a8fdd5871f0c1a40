package lease

import (
	"testing"
	"time"
)

// newRetimingFixture returns the machine of the voter n1, and a short and a long timing to switch between.
func newRetimingFixture(t *testing.T) (m *Machine, short, long Timing) {
	t.Helper()
	short, _ = Derive(LAN, Filter, Overrides{})
	long, _ = Derive(Standard, Filter, Overrides{})
	m = NewMachine("n1", "a", short, 0, at(-10_000))
	m.Step(Applied{stateOf(5, 5)}, at(0))
	return m, short, long
}

// grantsPromise reports whether a voter answers a heartbeat that asks for a lease of that length.
func grantsPromise(m *Machine, bound time.Duration, now time.Time) bool {
	h := heartbeatOf("b", 1, 5)
	h.Bound = bound
	return m.Step(Received{From: "n2", Heartbeat: h}, now).Answer != nil
}

// After a restart, the voter would otherwise clear a takeover while its promise is still valid (S1). This
// includes its promises to itself.
func TestPromiseIsLimitedByRecordedTiming(t *testing.T) {
	m, short, long := newRetimingFixture(t)
	for _, recorded := range []time.Duration{0, long.Longest} {
		beat := m.Step(TimingChanged{Timing: long, Recorded: recorded}, at(10)).Heartbeat
		m.Step(Answered{From: "n2", Answer: Answer{Process: "a", Number: beat.Number}}, at(11))
		if got, own := grantsPromise(m, long.Lease, at(12)), m.Until().After(at(5000)); got != (recorded > 0) || own != got {
			t.Errorf("the disk has %v: it promises %v to others: %t, to itself: %t", recorded, long.Lease, got, own)
		}
		if !m.Until().After(at(2000)) {
			t.Errorf("the disk has %v: with one other voter its lease ends at %v", recorded, m.Until().Sub(origin))
		}
		if !grantsPromise(m, short.Longest, at(12)) {
			t.Errorf("the disk has %v: it no longer promises what it did", recorded)
		}
	}
}

// The timing becomes shorter, and another node keeps the old one (S1). The simulator found that promises were
// forgotten too early when the timing changed back and forth.
func TestLongestPromiseIsKeptUntilExpiry(t *testing.T) {
	m, short, long := newRetimingFixture(t)
	for _, ms := range []int{0, 8000} {
		m.Step(TimingChanged{Timing: long, Recorded: long.Longest}, at(ms))
		m.Step(TimingChanged{Timing: short, Recorded: long.Longest}, at(ms))
	}
	var expires time.Time
	for ms := 8000; ms < 35_000; ms += 100 {
		m.Step(TimingChanged{Timing: short}, at(ms)) // The write fails again.
		if grantsPromise(m, long.Longest, at(ms)) {
			expires = at(ms).Add(long.Longest + drift(long.Longest))
		}
		if m.LongestPromise() < long.Longest && expires.After(at(ms)) {
			t.Fatalf("at %d ms it has forgotten a promise that lasts %v longer", ms, expires.Sub(at(ms)))
		}
	}
	if expires.Before(at(33_000)) {
		t.Errorf("the other nodes had no time to follow: its last long promise ended at %v", expires.Sub(origin))
	}
	if m.LongestPromise() != short.Longest {
		t.Errorf("the next process would wait %v for ever, want %v", m.LongestPromise(), short.Longest)
	}
}

// The long promises expire while their record is still being written to disk (S1).
func TestLateRecordDoesNotRaiseLimit(t *testing.T) {
	m, short, long := newRetimingFixture(t)
	m.Step(TimingChanged{Timing: long, Recorded: long.Longest}, at(0))
	m.Step(TimingChanged{Timing: short, Recorded: long.Longest}, at(0))
	m.Step(TimingChanged{Timing: short, Recorded: m.LongestPromise()}, at(21_000))
	if grantsPromise(m, long.Longest, at(60_000)) {
		t.Errorf("it promises %v, and has its disk say %v", long.Longest, m.LongestPromise())
	}
}

// The voters learn of a slower timing a moment after the owner.
func TestLeaseSurvivesChangeToSlowerTiming(t *testing.T) {
	m, _, long := newRetimingFixture(t)
	answer := func(h *Heartbeat, now time.Time) {
		for _, voter := range []string{"n2", "n3"} {
			m.Step(Answered{From: voter, Answer: Answer{Process: "a", Number: h.Number}}, now)
		}
	}
	answer(m.Step(HeartbeatRequested{}, at(0)).Heartbeat, at(1))
	answer(m.Step(HeartbeatRequested{}, at(2000)).Heartbeat, at(2001))
	answer(m.Step(HeartbeatRequested{}, at(2950)).Heartbeat, at(2951))
	until := m.Until()
	out := m.Step(TimingChanged{Timing: long, Recorded: long.Longest}, at(3000)) // This heartbeat is refused.
	var now time.Time
	for out.Heartbeat = nil; out.Heartbeat == nil; out = m.Step(Tick{}, now) {
		now = out.Wake
	}
	if left := until.Sub(now); left < 2*Filter.earlyMargin() {
		t.Errorf("the next heartbeat is sent with %v of the lease left", left)
	}
}
