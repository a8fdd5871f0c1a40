package lease

import "testing"

func TestGracePeriodAfterLostQuorum(t *testing.T) {
	timing, err := Derive(Standard, Filter, Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	m := NewMachine("n1", "a", timing, 0, at(0))
	state := stateOf(5, 1)
	m.Step(Applied{state}, at(0))
	others := state.Voters.Names[1:]
	for _, step := range []struct {
		name           string
		senders        []string
		from, to, want int // milliseconds
	}{
		{"the first contact", others, 0, 20_000, 12_500},
		{"one voter dies", others[:1], 20_000, 40_000, 12_500},
		{"a node without a vote returns first", []string{"guest"}, 50_000, 60_000, 12_500},
		{"quorum returns", others[:1], 60_000, 62_000, 72_500},
		{"a second interruption during the grace period", others[:1], 66_000, 80_000, 72_500},
	} {
		for ms := step.from; ms < step.to; ms += 500 {
			for _, name := range step.senders {
				m.Step(Received{From: name}, at(ms))
			}
		}
		if got := m.GraceUntil(); !got.Equal(at(step.want)) {
			t.Errorf("%s: the grace period ends at %v, want %d ms", step.name, got.Sub(origin), step.want)
		}
	}
}
