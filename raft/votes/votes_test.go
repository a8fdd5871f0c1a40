package votes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func voter(name string) Slot {
	return Slot{Name: name, Voter: true, Steady: true, CaughtUp: true}
}
func spare(name string) Slot      { return Slot{Name: name, Steady: true, CaughtUp: true} }
func witness(s Slot) Slot         { s.Witness = true; return s }
func lost(s Slot) Slot            { s.Steady, s.UnreachableFor = false, AbsenceTimeout; return s }
func away(s Slot) Slot            { s.Steady, s.UnreachableFor = false, AbsenceTimeout-1; return s }
func rolledBack(s Slot) Slot      { s.RolledBack = true; return s }
func catchingUp(name string) Slot { return Slot{Name: name, Steady: true} }
func voters(names string) (out []Slot) {
	for _, n := range names {
		out = append(out, voter(string(n)))
	}
	return out
}

func TestNext(t *testing.T) {
	for name, c := range map[string]struct {
		slots           []Slot
		promote, demote string
		wait            bool
	}{
		"one alone":                                 {voters("a"), "", "", false},
		"two vote":                                  {append(voters("a"), spare("b")), "b", "", true},
		"three vote":                                {append(voters("ab"), spare("c")), "c", "", true},
		"the fourth stands by":                      {append(voters("abc"), spare("d")), "", "", false},
		"four and five vote together":               {append(voters("abc"), spare("e"), spare("d")), "d", "", true},
		"an even number is made odd":                {append(voters("abcd"), spare("e")), "e", "", true},
		"seven are enough":                          {append(voters("abcdefg"), spare("h"), spare("i")), "", "", false},
		"a node that catches up is awaited":         {append(voters("ab"), catchingUp("c")), "", "", true},
		"no wait if there are enough voters":        {append(voters("abcdefg"), catchingUp("h")), "", "", false},
		"a witness goes before a member":            {append(voters("ab"), spare("c"), witness(spare("w"))), "w", "", true},
		"a witness replaces a member":               {append(voters("abcdefg"), witness(spare("w"))), "", "g", true},
		"a swap promotes the witness first":         {append(voters("abc"), witness(spare("w"))), "w", "", true},
		"a swap then demotes a member":              {append(voters("abc"), witness(voter("w"))), "", "c", true},
		"no demotion while a fifth node catches up": {append(voters("abc"), witness(voter("w")), catchingUp("d")), "", "", true},
		"no wait for a fifth node that is down":     {append(voters("abc"), witness(voter("w")), lost(spare("d"))), "", "c", true},
		"the fourth has left again":                 {append(voters("abc"), lost(witness(voter("w")))), "", "w", true},
		"a second witness stands by":                {append(voters("ab"), witness(voter("v")), witness(spare("w"))), "", "", false},
		"a second witness does not replace a member": {append(voters("a"), lost(voter("b")), witness(voter("v")),
			witness(spare("w"))), "", "", false},
		"a second witness replaces an absent witness": {append(voters("ab"), lost(witness(voter("v"))), witness(spare("w"))), "", "v", true},
		"two witnesses make room for a member": {append(voters("a"), witness(voter("v")), witness(voter("w")),
			spare("b")), "b", "", true},
		"one of two witnesses is demoted":                  {append(voters("ab"), witness(voter("v")), witness(voter("w"))), "", "w", true},
		"a rolled-back voter is demoted":                   {append(voters("ab"), rolledBack(voter("c"))), "", "c", true},
		"a rolled-back voter stays if quorum needs it":     {append(voters("a"), away(voter("b")), rolledBack(voter("c"))), "", "", false},
		"a rolled-back node is promoted after catching up": {append(voters("ab"), rolledBack(spare("c"))), "c", "", true},
		"not while another voter is away": {append(voters("bcdefg"), voter("a"), away(voter("x")),
			witness(spare("w"))), "", "", true},
		"a voter that is away is waited for": {append(voters("ab"), away(voter("c")), spare("d")), "", "", true},
		"a long-absent voter is replaced":    {append(voters("ab"), lost(voter("c")), spare("d")), "", "c", true},
		"no replacement without a candidate": {append(voters("ab"), lost(voter("c"))), "", "", false},
		"not where too few would answer": {[]Slot{voter("a"), away(voter("b")), lost(voter("c")),
			away(voter("d")), spare("e")}, "e", "", true},
		"not where too few answer, of five": {[]Slot{voter("a"), away(voter("b")), lost(voter("c")),
			away(voter("d")), away(voter("f")), spare("e")}, "", "", true},
		"the place that became free is taken": {append(voters("ab"), lost(Slot{Name: "c"}), spare("d")), "d", "", true},
		"the leader does not hear itself: so be": {[]Slot{lost(voter("a")), voter("b"), voter("c"),
			spare("d")}, "", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			promote, demote, wait := Next("a", c.slots)
			if promote != c.promote || demote != c.demote || wait != c.wait {
				t.Errorf("promote %q, demote %q, wait %v; not %q, %q, %v", promote, demote, wait, c.promote, c.demote, c.wait)
			}
		})
	}
}

func TestFinalVoters(t *testing.T) {
	if got := FinalVoters([]string{"a", "b", "c"}, []string{"v", "w"}); !slices.Equal(got, []string{"a", "v", "b"}) {
		t.Errorf("%v", got)
	}
}

// From any starting point, the changes must end, must never lose a responding majority, and must leave as
// many voters as are useful.
func TestVotersConverge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var slots []Slot
		for i := range rapid.IntRange(1, 20).Draw(t, "nodes") {
			s := Slot{Name: fmt.Sprintf("n%02d", i), Voter: i == 0 || i < 7 && rapid.Bool().Draw(t, "votes"), CaughtUp: true,
				Steady:  i == 0 || rapid.IntRange(0, 4).Draw(t, "steady") > 0,
				Witness: i > 0 && rapid.IntRange(0, 5).Draw(t, "witness") == 0}
			if !s.Steady {
				s.UnreachableFor = rapid.SampledFrom([]time.Duration{time.Second, AbsenceTimeout, 2 * AbsenceTimeout}).Draw(t, "silent")
			}
			slots = append(slots, s)
		}
		count := func() (voters, answering, spares int) {
			for _, s := range slots {
				switch {
				case s.Voter && s.Steady:
					voters, answering = voters+1, answering+1
				case s.Voter:
					voters++
				case s.Steady && !s.Witness:
					spares++
				}
			}
			return voters, answering, spares
		}
		for step := 0; ; step++ {
			if step > 40 {
				t.Fatalf("the votes go on changing: %+v", slots)
			}
			before, answered, _ := count()
			promote, demote, _ := Next("n00", slots)
			if promote == "" && demote == "" {
				break
			}
			if promote != "" && demote != "" {
				t.Fatalf("two changes at once: %s, %s", promote, demote)
			}
			for i := range slots {
				switch s := &slots[i]; s.Name {
				case promote:
					if s.Voter || !s.Steady {
						t.Fatalf("promoted: %+v", s)
					}
					s.Voter = true
				case demote:
					if !s.Voter || s.Name == "n00" {
						t.Fatalf("demoted: %+v", s)
					}
					s.Voter = false
				}
			}
			voters, answering, _ := count()
			if before >= 3 && answered == before && voters < 3 && !slices.ContainsFunc(slots, func(s Slot) bool {
				return s.Witness && s.Voter
			}) {
				t.Fatalf("%d voters answered, and now none may fail: %+v", before, slots)
			}
			if voters > MaxVoters || voters == 0 || 2*answered > before && 2*answering <= voters {
				t.Fatalf("%d of %d voters answered, then %d of %d: %+v", answered, before, answering, voters, slots)
			}
		}
		witnesses := slices.DeleteFunc(slices.Clone(slots), func(s Slot) bool { return !s.Witness || !s.Voter })
		if voters, answering, _ := count(); answering == voters && len(witnesses) > 1 {
			t.Fatalf("several witnesses vote: %+v", slots)
		}
		if voters, answering, spares := count(); answering == voters &&
			(voters < MaxVoters && spares > 1 || voters%2 == 0 && spares > 0) {
			t.Fatalf("%d vote and %d stand by: %+v", voters, spares, slots)
		}
	})
}
