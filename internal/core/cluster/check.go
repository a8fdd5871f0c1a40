package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// Check verifies the numbered invariants of State. The error joins all violations. An agent that finds one gives up its
// VIPs and exits.
func (s State) Check() error {
	var errs []error
	violated := func(n int, format string, args ...any) {
		errs = append(errs, fmt.Errorf("invariant %d: "+format, append([]any{n}, args...)...))
	}
	hasPolicy := s.Policy.groupNames()
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		g := s.Groups[name]
		if (g.Owner == "") != (g.Phase == PhaseUnowned) {
			violated(2, "group %s is %s with owner %q", name, g.Phase, g.Owner)
		}
		if g.Owner != "" && s.checkCanOwn(g.Owner).isRejected() {
			violated(3, "group %s: %s", name, s.checkCanOwn(g.Owner).Why)
		}
		if !hasPolicy[name] {
			violated(4, "group %s has no policy", name)
		}
		if (g.MoveTo != "" || g.Kill) && g.Phase != PhaseReleasing {
			violated(6, "group %s is %s with a move to %q, kill %t", name, g.Phase, g.MoveTo, g.Kill)
		}
	}
	for _, p := range s.Policy.Groups {
		if _, ok := s.Groups[p.Name]; !ok {
			violated(4, "group %s has no state", p.Name)
		}
	}
	if len(s.Events) > MaxEvents {
		violated(5, "%d events", len(s.Events))
	}
	for i := range s.Events { // Indexing avoids copying each event.
		if seq, want := s.Events[i].Seq, s.Seq-uint64(len(s.Events)-1-i); seq != want {
			violated(5, "event at %d has seq %d, not %d", i, seq, want)
			break
		}
	}
	return errors.Join(errs...)
}
