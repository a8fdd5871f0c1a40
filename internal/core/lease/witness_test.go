package lease

import "testing"

func newMachineWithWitnessStore(t *testing.T) *Machine {
	timing, err := Derive(Standard, Filter, Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	m := NewMachine("n1", "a", timing, 0, at(0))
	state := stateOf(5, 1)
	state.Voters.Names = []string{"n1", "n2", WitnessStoreVoter("s1")}
	m.Step(Applied{state}, at(0))
	return m
}

func TestWitnessVoteGrantsLease(t *testing.T) {
	m := newMachineWithWitnessStore(t)
	m.Step(WitnessVoteChanged{Voter: WitnessStoreVoter("s0")}, at(1000))
	if !m.Until().IsZero() {
		t.Fatal("the vote of another store has granted a lease")
	}
	m.Step(WitnessVoteChanged{Voter: WitnessStoreVoter("s1"), MinApplied: 6}, at(1500))
	if !m.Until().IsZero() {
		t.Fatal("the vote has granted a lease to a node that has not applied the index of the record")
	}
	m.Step(WitnessVoteChanged{Voter: WitnessStoreVoter("s1"), MinApplied: 5}, at(2000))
	until := m.Until()
	if !until.After(at(13_000)) {
		t.Fatalf("the lease ends at %v", until.Sub(origin))
	}
	m.Step(WitnessVoteChanged{}, at(3000))
	m.Step(Tick{}, at(4000))
	if !m.Until().Equal(until) {
		t.Error("the lease was extended without the witness vote")
	}
}

func TestWitnessStoreCountsForGracePeriod(t *testing.T) {
	m := newMachineWithWitnessStore(t)
	respond := func(from, to int) {
		for ms := from; ms < to; ms += int(m.timing.WitnessPoll().Milliseconds()) {
			m.Step(WitnessStoreResponded{WitnessStoreVoter("s1")}, at(ms))
		}
	}
	respond(0, 60_000)
	if !m.GraceUntil().Equal(at(12_500)) {
		t.Errorf("a grace period until %v has begun although the store kept responding", m.GraceUntil().Sub(origin))
	}
	respond(80_000, 81_000)
	if !m.GraceUntil().Equal(at(92_500)) {
		t.Errorf("after an outage of the network, the grace period ends at %v", m.GraceUntil().Sub(origin))
	}
}
