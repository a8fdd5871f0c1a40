package heartbeat

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// fakeProcess is an agent process of node b that sends heartbeats to one voter.
type fakeProcess struct {
	id           string
	number, echo uint64
}

// next returns the next heartbeat without delivering it.
func (p *fakeProcess) next() Heartbeat {
	p.number++
	hb := Heartbeat{Echo: p.echo, Machine: p.id}
	hb.Process, hb.Number = p.id, p.number
	return hb
}

type fakeVoter struct {
	now time.Time
	Reports
}

func newFakeVoter() *fakeVoter {
	v := &fakeVoter{now: time.Unix(1000, 0)}
	v.clock = func() time.Time { return v.now }
	return v
}

// run lets each process send a heartbeat every 100 ms and receive its answer.
func (v *fakeVoter) run(d time.Duration, processes ...*fakeProcess) {
	for end := v.now.Add(d); v.now.Before(end); v.now = v.now.Add(100 * time.Millisecond) {
		for _, p := range processes {
			v.store("b", p.next(), 0, time.Second)
			p.echo = v.challenge("b", p.id)
		}
	}
}

func (v *fakeVoter) expect(t *testing.T, when, process string, duplicated bool) {
	t.Helper()
	r := v.Get("b")
	if r.Process != process || v.now.Sub(r.At) > time.Second || v.IsDuplicated("b") != duplicated {
		t.Errorf("%s: process %q, last seen %v ago, duplicated %t; want %q and %t", when, r.Process, v.now.Sub(r.At),
			v.IsDuplicated("b"), process, duplicated)
	}
}

func TestCloneIsDetectedAndDoesNotDisplaceOriginal(t *testing.T) {
	v, original, clone := newFakeVoter(), &fakeProcess{id: "original"}, &fakeProcess{id: "clone"}
	v.run(time.Second, original)
	v.run(time.Second, original, clone)
	v.expect(t, "both run", "original", true)
	if c := v.Conditions(); len(c) != 1 || c[0].Code != catalog.DuplicateNode || c[0].Subject.Node != "b" ||
		c[0].Args["machines"] != "clone and original" {
		t.Errorf("conditions %+v", c)
	}
	v.run(duplicateHoldTime, original)
	v.expect(t, "the clone has gone", "original", false)
}

// The administrator may switch off either machine.
func TestRemainingProcessTakesOverFromSilentOne(t *testing.T) {
	v, original, clone := newFakeVoter(), &fakeProcess{id: "original"}, &fakeProcess{id: "clone"}
	v.run(time.Second, original, clone)
	v.run(2*duplicateHoldTime, clone)
	v.expect(t, "the original has gone", "clone", false)
}

func TestRestartIsNotDuplicate(t *testing.T) {
	for _, voterKnewPrevious := range []bool{true, false} {
		v, previous, next := newFakeVoter(), &fakeProcess{id: "previous"}, &fakeProcess{id: "next"}
		if voterKnewPrevious {
			v.run(time.Second, previous)
		}
		delayed := []Heartbeat{previous.next(), previous.next(), previous.next()}
		for _, hb := range delayed {
			v.run(2*time.Second, next)
			v.expect(t, "between delayed heartbeats", "next", false)
			v.store("b", hb, 0, time.Second)
		}
		v.now = v.now.Add(time.Minute) // Even a silent successor is not displaced without a proof.
		v.store("b", previous.next(), 0, time.Second)
		if got := v.Get("b").Process; got != "next" {
			t.Errorf("a delayed heartbeat made %q the current process", got)
		}
	}
}
