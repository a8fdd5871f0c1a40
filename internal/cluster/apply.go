package cluster

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Apply is the body of the replicated state machine: total and deterministic. s.Index must already be the Raft index
// of the command. A command that was decided on a state that has changed since is a no-op with Result.Stale; a
// command that can never be right is one with Result.Why. The receiver is never changed (copy on write).
func (s State) Apply(c Command) (State, Result) {
	apply, ok := appliers[c.Kind]
	if !ok {
		return s, Result{Unknown: true, Why: fmt.Sprintf("command %q is unknown to this version", c.Kind)}
	}
	next, res := apply(s, c)
	if res.Why != "" || res.Stale {
		return s, res
	}
	res.Applied = true
	return next.timed(c.Timed), res
}

var appliers = map[CommandKind]func(State, Command) (State, Result){
	CmdInit:        applyInit,
	CmdConfig:      applyConfig,
	CmdNode:        applyNode,
	CmdRemoveNode:  applyRemoveNode,
	CmdReplaceNode: applyReplaceNode,
	CmdForce:       applyForce,
	CmdKeys:        applyKeys,
	CmdAdmin:       applyAdmin,
	CmdNodeSeen:    applyNodeSeen,
	CmdGroupAdmin:  applyGroupAdmin,
	CmdAssign:      applyAssign,
	CmdRelease:     applyRelease,
	CmdReleased:    applyReleased,
	CmdTakeover:    applyTakeover,
	CmdKill:        applyKill,
	CmdGroupFailed: applyGroupFailed,
	CmdGroupWell:   applyGroupWell,
	CmdRetry:       applyRetry,
	CmdToken:       applyToken,
	CmdSettle:      applySettle,
	CmdProven:      applyProven,
	CmdUseToken:    applyUseToken,
	CmdUser:        applyUser,
	CmdRemoveUser:  applyRemoveUser,
	CmdDrained:     applyDrained,
	CmdMaintenance: applyMaintenance,
	CmdMaintained:  applyMaintained,
	CmdRolling:     applyRolling,
	CmdTurn:        applyTurn,
	CmdRolled:      applyRolled,
	CmdTest:        applyTest,
	CmdPlan:        applyPlan,
	CmdPlanned:     applyPlanned,
	CmdNote:        note,
	CmdNotified:    applyNotified,
	CmdBalancer:    applyBalancer,
	CmdTaken:       applyTaken,
	CmdServed:      applyServed,
}

func refuse(format string, args ...any) Result { return Result{Why: fmt.Sprintf(format, args...)} }

func stale(format string, args ...any) Result {
	return Result{Stale: true, Why: fmt.Sprintf(format, args...)}
}

// record appends the event of a command; from and to are the owners before and after.
func (s State) record(c Command, from, to string) State {
	s.Seq++
	e := Event{Seq: s.Seq, Time: c.At, Kind: string(c.Kind), Group: c.Group, Node: c.Node, From: from, To: to,
		Reason: c.Reason, By: c.By, Took: c.Took, Maintained: s.Maintenance.Of(c.Group, c.Resource, c.Node) != nil}
	if c.Group != "" {
		e.Epoch = s.Groups[c.Group].Epoch
	}
	keep := s.Events
	if len(keep) >= MaxEvents {
		keep = keep[len(keep)-MaxEvents+1:]
	}
	s.Events = append(slices.Clone(keep), e)
	return s
}

func (s State) withGroup(name string, g GroupState) State {
	s.Groups = maps.Clone(s.Groups)
	s.Groups[name] = g
	return s
}

func (s State) withNode(name string, n NodeState) State {
	s.Nodes = writable(s.Nodes)
	s.Nodes[name] = n
	return s
}

func applyInit(s State, c Command) (State, Result) {
	if s.ID != "" {
		return s, stale("the cluster is initialised already")
	}
	if c.Cluster == "" || c.ID == "" {
		return s, refuse("init needs a cluster name and an id")
	}
	s.Cluster, s.ID = c.Cluster, c.ID
	return s.record(c, "", ""), Result{}
}

func applyConfig(s State, c Command) (State, Result) {
	if c.Version != s.ConfigVersion {
		return s, stale("configuration is at version %d, not %d: somebody else applied one", s.ConfigVersion, c.Version)
	}
	if c.Policy == nil {
		return s, refuse("configuration without policy")
	}
	s, res := s.renamed(c.Renames)
	if res.Why != "" {
		return s, res
	}
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if s.Groups[name].Taken > 0 { // a former owner may still hold an address that moves now
			return s, stale("group %s was taken over just now, and its former owner may still act", name)
		}
	}
	for _, g := range c.Together {
		//safeguard:moved-apart
		if s.Groups[g[0]].Owner != "" && s.Groups[g[0]].Owner != s.Groups[g[1]].Owner {
			return s, stale("something moves from group %s to group %s, and one of them has just moved", g[0], g[1])
		}
	}
	groups := writable(s.Groups)
	retired, kept := maps.Clone(s.Retired), c.Policy.names()
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		g := s.Groups[name]
		if kept[name] {
			continue
		}
		if g.Phase != PhaseUnowned {
			return s, refuse("group %s is still owned by %s and cannot be removed: put it back into the file, or run "+
				"hactl group offline %s first", name, g.Owner, name)
		}
		if retired == nil {
			retired = map[string]uint64{}
		}
		retired[name] = g.Epoch
		delete(groups, name)
	}
	for _, p := range c.Policy.Groups {
		if _, known := groups[p.Name]; !known {
			//safeguard:apply-retired-forgotten
			groups[p.Name] = GroupState{Phase: PhaseUnowned, Epoch: retired[p.Name], Born: retired[p.Name],
				Found: c.Found[p.Name], Wanted: Wanted{Offline: p.Priority == 0}, Since: c.At,
				Why: Reason{Rule: RuleConfig, Text: "new in the configuration"}}
			delete(retired, p.Name)
		}
		groups[p.Name] = groups[p.Name].within(p)
	}
	s.Groups, s.Retired = groups, retired
	s.Configured, s.Policy = s.configure(c.Config, c.KernelLease, c.At, c.By), *c.Policy
	s.Maintenance = s.Maintenance.follow(s.Policy, c.Renames)
	s.Receivers = s.Receivers.follow(s.Policy.Receivers, s.Seq)
	return s.hope("a configuration was applied").record(c, "", ""), Result{}
}

func applyGroupAdmin(s State, c Command) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok {
		return s, refuse("group %s does not exist", c.Group)
	}
	if c.Resource != "" {
		p, _ := s.Policy.Group(c.Group)
		if _, ok := p.Resource(c.Resource); !ok {
			return s, refuse("group %s has no resource %s", c.Group, c.Resource)
		}
		if c.Node != "" && !c.Offline && g.Resources[c.Resource] {
			return s, refuse("resource %s is offline on every node; bring it online without naming one", c.Resource)
		}
	} else {
		if g.Offline = c.Offline; c.Offline {
			g.Dark = nil // from now on nobody expects it to be served
		}
		if g.Phase == PhaseUnowned {
			g.Why, g.Since = c.Reason, c.At
		}
	}
	g = g.order(c.Resource, c.Node, c.Offline)
	if !c.Offline {
		g = g.forgiven()
	}
	s = s.withGroup(c.Group, g)
	return s.record(c, g.Owner, g.Owner), Result{}
}

// forgiven clears the failures: an administrator acted, or a new round begins.
func (g GroupState) forgiven() GroupState {
	g.Failed, g.RetryAt, g.Retries, g.Fresh, g.GivenUp, g.Failovers = false, time.Time{}, 0, "", nil, nil
	g.Round++
	return g
}

// hope marks every failed group for a new round at once: something has changed that may end the failure.
func (s State) hope(why string) State {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if g := s.Groups[name]; g.Failed && g.Fresh == "" {
			g.Fresh = why
			s = s.withGroup(name, g)
		}
	}
	return s
}

// current fetches the group of a command and refuses one that was decided on another epoch or phase.
func (s State) current(c Command, phases ...Phase) (GroupState, Result) {
	g, ok := s.Groups[c.Group]
	switch {
	case !ok:
		return g, stale("group %s does not exist", c.Group)
	//safeguard:apply-epoch-ignored
	case g.Epoch != c.Epoch:
		return g, stale("group %s is at epoch %d, not %d", c.Group, g.Epoch, c.Epoch)
	//safeguard:apply-phase-ignored
	case !slices.Contains(phases, g.Phase):
		return g, stale("group %s is %s", c.Group, g.Phase)
	}
	return g, Result{}
}

func applyProven(s State, c Command) (State, Result) {
	g, ok := s.Groups[c.Group]
	p, _ := s.Policy.Group(c.Group)
	if _, has := p.Resource(c.Resource); !ok || !has || slices.Equal(g.Proven[c.Resource], c.Proven) {
		return s, stale("nothing new about the probes of resource %s", c.Resource)
	}
	proven := map[string][]string{c.Resource: c.Proven}
	for _, res := range p.Resources { // entries of removed resources are dropped
		if marks := g.Proven[res.Name]; marks != nil && res.Name != c.Resource {
			proven[res.Name] = marks
		}
	}
	g.Proven = proven
	return s.withGroup(c.Group, g), Result{} // no event: a probe that passes is no news
}

// writable returns a copy of m that is never nil. Former states share m, so it must not change.
func writable[V any](m map[string]V) map[string]V {
	out := make(map[string]V, len(m))
	maps.Copy(out, m)
	return out
}
