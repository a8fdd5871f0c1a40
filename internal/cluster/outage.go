package cluster

// The history tells that clients are not served while that goes on, and it tells the end. Whoever was woken must learn
// of the end, also where the service came back on another node. The history itself is the memory of this.

// KeptOutOf begins the text of an event of RuleKeptOut, before the name of the group.
const KeptOutOf = "clients may be kept out of group "

// Sign is what an event says of how a group is.
type Sign int

const (
	SignNone  Sign = iota
	SignDoubt      // clients may be served: only probes that never passed, or other nodes, speak against it
	SignBad        // clients are not served, and that goes on
	SignEnd        // of either
)

// Sign reads an event. A change of owner is no end: the next owner may not serve yet.
func (e *Event) Sign() Sign {
	switch c := e.Reason.Cause; {
	case e.Group == "":
		return SignNone
	case c == CauseProbe, e.Reason.Rule == RuleKeptOut:
		return SignDoubt
	case e.Kind == string(CmdGroupFailed), c == CauseDown, c == CauseBlocked, e.FailsOver() && e.To == "":
		return SignBad
	case e.Kind == string(CmdGroupWell), c == CauseOutage, c == CauseServed:
		return SignEnd
	}
	return SignNone
}

// Unended is a trouble of a group whose end is not in the history.
type Unended struct {
	Event      // the newest that tells it
	Moved bool // the group has had another owner since
}

// Unended are these troubles, by group. It reads the history once.
func (s State) Unended() map[string]Unended {
	var open map[string]Unended
	for i := range s.Events {
		e := &s.Events[i]
		switch sign := e.Sign(); {
		case sign == SignBad, sign == SignDoubt:
			if open == nil {
				open = map[string]Unended{}
			}
			open[e.Group] = Unended{Event: *e}
		case len(open) == 0:
		case sign == SignEnd:
			delete(open, e.Group)
		case e.Moves() && e.To != "":
			if u, ok := open[e.Group]; ok {
				u.Moved = true
				open[e.Group] = u
			}
		}
	}
	return open
}

// Well reports whether all that a group needs is online on its owner and passes its probes.
func (g GroupPolicy) Well(gs GroupState, r GroupReport) bool {
	for _, res := range g.Resources {
		if !r.Resources[res.Name].Well() && g.Wanted(gs, res.Name) && !g.Side(res) {
			return false
		}
	}
	return true
}

// Well reports whether a resource is online and passes its probes.
func (r ResourceReport) Well() bool {
	//safeguard:failing-is-served
	ill := r.Verdict == VerdictHung || r.Verdict == VerdictUnwell || r.Verdict == VerdictFailing
	return r.State == StateOnline && !ill
}

// Healthy is stricter than Well: the resource is online, and has no probes or passes them without a warning.
func (r ResourceReport) Healthy() bool {
	return r.State == StateOnline && (r.Verdict == "" || r.Verdict == VerdictHealthy)
}
