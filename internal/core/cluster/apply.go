package cluster

import (
	"maps"
	"slices"

	"hacluster/internal/core/catalog"
)

// Apply is the transition function of the replicated state machine. It is deterministic, accepts any input and never
// modifies the receiver. The caller must first set s.Index to the Raft index of the proposal.
//
// If the command is stale or invalid, Apply returns s unchanged, and the Result says why.
func (s State) Apply(p Proposal) (State, Result) {
	if p.Command == nil {
		p.Command = UnknownCommand{}
	}
	next, res := p.Command.apply(s, p)
	if res.isRejected() {
		return s, res
	}
	return next, Result{Applied: true}
}

// Result is the outcome of applying a command.
type Result struct {
	Applied bool `json:"applied"`
	// Unknown means that this version does not know the command.
	Unknown bool `json:"unknown,omitempty"`
	// Stale means that the state has changed since the command was decided.
	Stale bool `json:"stale,omitempty"`
	// Why explains why the command was not applied.
	Why catalog.Message `json:"why,omitzero"`
}

func (r Result) isRejected() bool { return !r.Why.IsZero() }

// refuse returns the result for an invalid command.
func refuse(code catalog.Code, args ...any) Result { return Result{Why: catalog.New(code, args...)} }

// incomplete returns the result for a command that lacks a required field.
func incomplete(c Command) Result { return refuse(catalog.CommandIncomplete, "command", c.Kind()) }

// stale returns the result for a command that was decided on an outdated state.
func stale(code catalog.Code, args ...any) Result {
	return Result{Stale: true, Why: catalog.New(code, args...)}
}

// alreadyApplied returns the result for a command that would change nothing.
func alreadyApplied() Result { return stale(catalog.AlreadyApplied) }

// groupAt returns a group's state. The result is stale unless the group is at the epoch and in one of the phases.
func (s State) groupAt(name string, epoch uint64, phases ...Phase) (GroupState, Result) {
	g, ok := s.Groups[name]
	switch {
	case !ok:
		return g, stale(catalog.NoSuchGroup, "group", name)
	//safeguard:apply-epoch-ignored
	case g.Epoch != epoch:
		return g, stale(catalog.EpochChanged, "group", name, "epoch", g.Epoch, "expected", epoch)
	//safeguard:apply-phase-ignored
	case !slices.Contains(phases, g.Phase):
		return g, stale(catalog.PhaseChanged, "group", name, "phase", g.Phase)
	}
	return g, Result{}
}

// withEvent appends the event of a proposal to the history.
func (s State) withEvent(p Proposal) State {
	return s.withOwnerEvent(p, "", "")
}

// withOwnerEvent is like withEvent, and also records the group's owner before and after the command.
func (s State) withOwnerEvent(p Proposal, from, to string) State {
	return s.withEventAbout(p.subject(), p, from, to)
}

// withEventAbout is like withOwnerEvent for an event whose subject differs from that of the command.
func (s State) withEventAbout(about subject, p Proposal, from, to string) State {
	s.Seq++
	e := Event{
		Seq:           s.Seq,
		Time:          p.At,
		Kind:          string(p.Kind()),
		Group:         about.group,
		Node:          about.node,
		From:          from,
		To:            to,
		Reason:        p.Reason,
		By:            p.By,
		InMaintenance: s.Maintenance.Covering(about.group, about.resource, about.node) != nil,
	}
	if about.group != "" {
		e.Epoch = s.Groups[about.group].Epoch
	}
	s.Events = appendBounded(s.Events, e, MaxEvents)
	return s
}

func (s State) withGroup(name string, g GroupState) State {
	s.Groups = maps.Clone(s.Groups)
	s.Groups[name] = g
	return s
}

func (s State) withNode(name string, n NodeState) State {
	s.Nodes = writableCopy(s.Nodes)
	s.Nodes[name] = n
	return s
}

// writableCopy is like maps.Clone, but never returns nil.
func writableCopy[V any](m map[string]V) map[string]V {
	out := make(map[string]V, len(m))
	maps.Copy(out, m)
	return out
}

// appendBounded appends to a copy of list, and drops the oldest elements so that at most limit remain.
func appendBounded[E any](list []E, e E, limit int) []E {
	excess := max(0, len(list)+1-limit)
	return append(slices.Clone(list[excess:]), e)
}
