package runner

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// opening is a resource that has no Runner yet.
type opening struct {
	res      config.Resource
	possible bool             // this node may own its group
	epoch    uint64           // of the group when this configuration arrived
	witness  bool             // this node never runs anything
	text     string           // of that configuration
	deferred time.Time        // when it last waited for a standby
	fresh    bool             // a configuration has added it while this agent ran
	outage   reconcile.Outage // still open, or already reported, with the previous settings
}

// Follow applies the replicated configuration; ok reports that it is a new one. A resource whose settings have changed
// is first stopped with its old settings. Behind reports that the owners are not known yet.
func (s *Set) Follow(st cluster.State, behind bool) (c config.Cluster, ok bool) {
	s.publishing.Lock() // A new runner must not look for its neighbors before all of them exist.
	defer s.publishing.Unlock()
	defer s.publishRunners()
	if s.behind = behind; st.ConfigVersion == s.version {
		if !behind {
			s.succeed(st)
		}
		s.retire()
		return c, false
	}
	// If this agent could not read the configurations before, it has not opened anything yet.
	first := s.version == 0 || len(s.faults) > 0 && len(s.live) == 0
	s.version, s.faults = st.ConfigVersion, nil
	c, err := s.Parse(st)
	if err != nil {
		// Agents of different versions: keep what runs instead of guessing.
		s.Log.Error("this agent cannot read the applied configuration; it keeps the one before",
			"version", st.ConfigVersion, "err", err)
		s.faults = []string{fmt.Sprintf("this agent cannot read configuration %d, and its log says why: upgrade it, "+
			"or correct the file", st.ConfigVersion)}
		s.unchanged = config.UnchangedGroups(s.text, st.ConfigText)
		return c, false
	}
	s.turned, s.later, s.text = true, map[key]opening{}, st.ConfigText
	next := func(k key, r config.Resource) opening {
		g, known := st.Policy.Group(k.group)
		return opening{res: r, possible: known && slices.Contains(st.PossibleOwners(g), s.Node), epoch: st.Groups[k.group].Epoch,
			witness: st.Nodes[s.Node].Role == cluster.RoleWitness, text: st.ConfigText}
	}
	if first {
		s.recall(st, next)
	}
	wanted := map[key]opening{}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			k := key{g.Name, r.Name}
			o := next(k, r)
			before, waits := s.waiting[k]
			o.fresh = !first && s.live[k] == nil && (!waits || before.fresh)
			wanted[k] = o
		}
	}
	s.replace(st, behind, wanted, renamed(s.All(), c))
	s.retire()
	return c, true
}

// replace compares the live resources with the wanted ones, and puts those that must be opened into waiting.
func (s *Set) replace(st cluster.State, behind bool, wanted map[key]opening, names map[key]key) {
	adopted := map[key]*Runner{} // only limits, probes and names differ: the new Runner adopts the running resource
	before := s.All()
	for k, old := range s.live {
		to, renamed := names[k]
		if !renamed {
			to = k
		}
		o, ok := wanted[to]
		switch {
		case ok && !renamed && reflect.DeepEqual(o.res, old.Resource) && o.possible == old.PossibleOwner:
			delete(wanted, k)
			continue
		case ok && !config.NeedsRestart(old.Resource, o.res):
			adopted[to] = old
		case ok && !renamed && (behind || s.defers(st, k, old, o.res)):
			s.later[k] = o
			delete(wanted, k)
			continue
		default:
			s.retiring = append(s.retiring, old)
			s.stops.note(old, before, names)
			if ok {
				o.outage = old.unended(true)
				wanted[to] = o
			}
		}
		s.drop(k)
	}
	for k, before := range s.waiting { // its settings change again before it has begun
		if o, ok := wanted[k]; ok {
			o.outage = before.outage
			wanted[k] = o
		}
	}
	s.waiting = wanted
	for k, old := range adopted {
		o := s.waiting[k]
		if was := (key{old.Group, old.Resource.Name}); was != k {
			s.Log.Info("a resource goes on under another name", "group", k.group, "resource", k.resource,
				"was", was.group+"/"+was.resource)
			if err := driver.Rename(s.Spec(was.group, old.Resource), s.Spec(k.group, o.res)); err != nil {
				s.Log.Error("a resource got another name, and what runs of it may not be found", "group", k.group,
					"resource", k.resource, "err", err)
			}
		}
		o.outage, o.fresh = old.unended(false), false
		s.waiting[k] = o
		s.closeRunner(old)
	}
}

// drop forgets a live resource.
func (s *Set) drop(k key) {
	delete(s.live, k)
	s.ordered = nil
}

// renamed are the live resources that only have another name in a new configuration.
func renamed(live []*Runner, next config.Cluster) map[key]key {
	var now config.Cluster
	for _, r := range live {
		if n := len(now.Groups); n == 0 || now.Groups[n-1].Name != r.Group {
			now.Groups = append(now.Groups, config.Group{GroupPolicy: cluster.GroupPolicy{Name: r.Group}})
		}
		g := &now.Groups[len(now.Groups)-1]
		g.Resources = append(g.Resources, r.Resource)
	}
	out := map[key]key{}
	for was, is := range config.Successors(now, next) {
		out[key{was.Group, was.Resource}] = key{is.Group, is.Resource}
	}
	return out
}

// Following is the version of the configuration in use; 0: none that this agent could read. retiring is
// placement.Report.Retiring.
func (s *Set) Following() (version uint64, retiring bool) {
	retiring = slices.ContainsFunc(s.retiring, func(old *Runner) bool { return old.Resource.IsSingleInstance() })
	if len(s.faults) > 0 {
		return 0, retiring
	}
	return s.version, retiring
}

// HasCurrentSettings reports whether this agent has read the settings of a group that are in force.
func (s *Set) HasCurrentSettings(group string) bool { return len(s.faults) == 0 || s.unchanged[group] }

// retire stops the resources of a former configuration, and forgets each once the OS reports that nothing of it is
// left.
func (s *Set) retire() {
	s.retiring = slices.DeleteFunc(s.retiring, func(old *Runner) bool {
		lr := old.Snapshot()
		gone := lr.State == cluster.StateOffline && !old.Lingers() || lr.State == cluster.StateFailed && !lr.Running
		if gone {
			s.closeRunner(old)
			delete(s.stops, old)
			s.turned = true
		}
		return gone
	})
	// The successor of a changed resource begins when nothing of the former one is left: it must not adopt that. A new
	// service may be one by another name.
	for k, o := range s.waiting {
		//safeguard:successor-beside
		if !slices.ContainsFunc(s.retiring, func(old *Runner) bool {
			return key{old.Group, old.Resource.Name} == k || !config.NeedsRestart(old.Resource, o.res) ||
				o.fresh && old.Group == k.group && !old.Resource.Address && !o.res.ResourcePolicy.Address
		}) {
			delete(s.waiting, k)
			s.open(k, o)
			s.turned = true
		}
	}
	for _, old := range s.retiring {
		doing := old.Snapshot().Action
		if (doing == "" || doing == reconcile.ActStart) && !s.stops.waits(old, slices.Concat(s.retiring, s.All())) {
			old.Perform(reconcile.Action{Kind: reconcile.ActStop, Group: old.Group, Resource: old.Resource.Name,
				Reason: "no longer in the configuration"})
		}
	}
}

// KillUnleased kills resources of a former configuration where this node holds no lease for the group, as package
// reconcile does with configured ones: without a lease, nothing that may run on one node only gets an orderly stop (S1,
// S2).
func (s *Set) KillUnleased(leased map[string]time.Time, inherited time.Time) {
	now := s.Clock()
	for _, old := range s.retiring {
		//safeguard:retired-outlives-lease
		if until, ok := leased[old.Group]; ok && until.After(now) || inherited.After(now) {
			continue
		}
		lr := old.Snapshot()
		gone := lr.State == cluster.StateOffline || lr.State == cluster.StateFailed && !lr.Running
		if !gone && lr.Action != reconcile.ActKill && old.Resource.IsSingleInstance() {
			old.Perform(reconcile.Action{Kind: reconcile.ActKill, Group: old.Group, Resource: old.Resource.Name,
				Reason: "no longer in the configuration, and this node holds no lease for the group"})
		}
	}
}

// open makes the Runner of a resource.
func (s *Set) open(k key, o opening) {
	c := Config{Group: k.group, Resource: o.res, PossibleOwner: o.possible, Log: s.Log, Clock: s.Clock, Wake: s.Wake,
		Record: s.Record, ProbeObservers: s.ProbeObservers, Host: s.Host, Examiner: s.Examiner, ConfigText: o.text, Spec: s.Spec(k.group, o.res),
		kept: keptOf(s.Spec(k.group, o.res), o), HoldsLease: func() bool {
			until, ok := s.LeaseEnd(k.group)
			return ok && s.Clock().Before(until)
		}}
	var err error
	switch {
	case o.res.ResourcePolicy.Address:
		c.Driver = s.NewAddressDriver(k.group, Address{o.res, o.possible, o.epoch})
	case o.witness: // scripts, and the files that they need, are on members only
		c.Driver = undriven{errWitness}
	default:
		c.Driver, err = driver.New(c.Spec, s.Log)
	}
	if err != nil {
		s.Log.Error("resource cannot be driven on this node", "group", k.group, "resource", k.resource, "err", err)
		c.Driver = undriven{err}
	}
	if c.Spec.Unit != "" { // an alias may be gone when the unit must be killed
		c.Spec.Unit = resources.UnitName(c.Spec.Unit)
	}
	c.containment = s.newContainmentGuard(c)
	s.live[k], s.ordered = New(c), nil
}

// defers reports whether a running resource keeps its former settings for now: the standby applies the new ones first
// (placement.State.Defers). That includes one that ran on the owner only until now.
func (s *Set) defers(st cluster.State, k key, old *Runner, next config.Resource) bool {
	if next.RunOn != cluster.RunOnEveryNode || !st.DefersRestart(k.group, s.Node) {
		return false
	}
	lr := old.Snapshot()
	return lr.Running && lr.State != cluster.StateFailed // a stopped resource starts with the new settings
}

// returnsWithin is how long after a failover the leader knows whether the next owner serves.
const returnsWithin = 30 * time.Second

// mayReturn reports that a group has left this node by a failure, and may have come to a node on which the new settings
// do not work. What works here may be all that can serve. away is how long this node has known that it left.
func mayReturn(gs cluster.GroupState, away time.Duration) bool {
	return gs.Failed || gs.Retries > 0 || gs.Why.IsFailure() && away < returnsWithin
}

// succeed replaces former settings as soon as there is no reason to keep them.
func (s *Set) succeed(st cluster.State) {
	before := s.All()
	for k, o := range s.later {
		old := s.live[k]
		defers, now := s.defers(st, k, old, o.res), s.Clock()
		if defers || o.deferred.IsZero() {
			o.deferred = now
			s.later[k] = o
		}
		if defers || old.Snapshot().Ready && mayReturn(st.Groups[k.group], now.Sub(o.deferred)) {
			continue
		}
		delete(s.later, k)
		s.drop(k)
		o.outage = old.unended(true)
		s.retiring, s.waiting[k] = append(s.retiring, old), o
		s.stops.note(old, before, nil)
	}
}

// Outdated is what runs here with another configuration than the newest one, as GROUP/RESOURCE, and the text of that
// configuration. The next agent must know it: otherwise it would take what runs for what is configured now.
func (s *Set) Outdated() map[string]string {
	if len(s.later)+len(s.retiring) == 0 {
		return nil
	}
	out := map[string]string{}
	for k := range s.later {
		out[k.group+"/"+k.resource] = s.live[k].ConfigText
	}
	for _, old := range s.retiring {
		out[old.Group+"/"+old.Resource.Name] = old.ConfigText
	}
	return out
}

// recall opens, unchanged, the resources that the previous agent ran with former settings.
func (s *Set) recall(st cluster.State, next func(key, config.Resource) opening) {
	for name, text := range s.SavedOutdated {
		group, resource, _ := strings.Cut(name, "/")
		was := st
		was.ConfigText = text
		c, err := s.Parse(was)
		if err != nil {
			s.Log.Error("this agent cannot read the configuration by which a resource was started", "group", group,
				"resource", resource, "err", err)
			continue
		}
		if r, ok := c.Resource(group, resource); ok {
			k := key{group, resource}
			o := next(k, r)
			o.text = text
			s.open(k, o)
		}
	}
}
