package explain

import (
	"cmp"
	"slices"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

// foundBefore is how long before a move, and foundAfter how long after any event, something was found out about it.
const foundBefore, foundAfter = 10 * time.Minute, time.Minute

// seen is the evidence of a decision, with what a service did that did not answer then.
func seen(e cluster.Event, events []cluster.Event) []string {
	for _, f := range slices.Backward(events) {
		later := f.Time.Sub(e.Time)
		switch {
		case f.Seq < e.Seq && f.Kind == string(cluster.CmdConfig): // what is before is about other settings
			return catalog.Strings(e.Reason.Evidence)
		case f.Group != e.Group, later > foundAfter, e.ChangesOwner() && (later < -foundBefore || !e.IsFailover()):
		case f.Reason.Rule == cluster.RuleDiagnostics && len(f.Reason.Evidence) > 0 && cmp.Or(e.From, e.Node, f.Node) == f.Node:
			out := []string{f.Reason.Message.String() + "; " + f.Reason.Evidence[0].String()}
			for _, s := range e.Reason.Evidence {
				if s.Code != catalog.HangFinding {
					out = append(out, s.String())
				}
			}
			return out
		case f.Seq < e.Seq && (f.ChangesOwner() || f.Impact() == cluster.ImpactResolved ||
			f.Reason.Cause == cluster.CauseReady && f.Reason.Rule == e.Reason.Rule && f.Node == e.Node):
			// what is before is about another trouble
			return catalog.Strings(e.Reason.Evidence)
		}
	}
	return catalog.Strings(e.Reason.Evidence)
}
