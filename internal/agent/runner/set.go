package runner

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/reconcile"
	"hacluster/resources"
)

// key names a resource.
type key struct{ group, resource string }

func (k key) compare(o key) int {
	return cmp.Or(cmp.Compare(k.group, o.group), cmp.Compare(k.resource, o.resource))
}

// SetConfig of a Set. All of it is required, but for the last two.
type SetConfig struct {
	Node             string // this one
	Host             string // by which the other nodes reach it
	StateDir         string
	RunDir           string // gone after a reboot
	Log              *slog.Logger
	Clock            clock.Clock
	Wake             func()                                         // of the act loop
	LeaseEnd         func(group string) (time.Time, bool)           // the end of this node's lease for a group
	Record           func(cluster.Step)                             // writes to the cluster's history
	Parse            func(cluster.State) (config.Cluster, error)    // reads the configuration of a state
	NewAddressDriver func(group string, a Address) resources.Driver // makes the driver of a floating address
	ProbeObservers   []ProbeObserver                                // nil: nobody counts
	Examiner         Examiner                                       // nil: nobody finds out why a service does not serve
}

// Address is a floating address that needs a driver.
type Address struct {
	config.Resource
	PossibleOwner bool   // this node may own its group
	AddedAtEpoch  uint64 // epoch of the group when the configuration came with the address
}

// Set holds all resources of this node. Only the act loop uses it; each Runner is safe for concurrent use.
type Set struct {
	SetConfig
	// SavedOutdated is what runs here with another configuration than the newest one, as Former last returned it, or did in the
	// previous agent.
	SavedOutdated map[string]string

	reading
	rounds  map[string]uint64
	tenures map[string]reconcile.Tenure
	live    map[key]*Runner
	ordered []*Runner       // live, in order; nil: outdated
	waiting map[key]opening // successors of changed resources
	later   map[key]opening // successors of live resources that keep their former settings for now
	// changed or removed by a new configuration; stopped with the settings they were started with
	retiring []*Runner
	stops    stopOrder
	turned   bool // the resources or their settings differ from the last answer of Exclusive
	disown   sync.WaitGroup

	publishing sync.Mutex
	published  []*Runner // the live and retiring runners, for other goroutines; never changed in place
}

// reading is what has come of the newest configuration.
type reading struct {
	version   uint64
	behind    bool            // as Follow was last told
	faults    []string        // for administrators; empty: it is in use
	text      string          // of the one in use
	unchanged map[string]bool // with faults: the groups that are the same in both
}

// NewSet makes a Set without a configuration.
func NewSet(c SetConfig) *Set {
	return &Set{SetConfig: c, rounds: map[string]uint64{}, tenures: map[string]reconcile.Tenure{}, live: map[key]*Runner{},
		stops: stopOrder{}}
}

// Close ends all goroutines; the resources go on running.
func (s *Set) Close() {
	for _, r := range slices.Concat(s.All(), s.retiring) {
		r.Close()
	}
	s.disown.Wait()
}

// All are the resources of the configuration in force, by group and name; to be read only.
func (s *Set) All() []*Runner {
	if s.ordered == nil {
		for _, k := range slices.SortedFunc(maps.Keys(s.live), key.compare) {
			s.ordered = append(s.ordered, s.live[k])
		}
	}
	return s.ordered
}

// Retiring are resources of a former configuration that are not proven gone; to be read only.
func (s *Set) Retiring() []*Runner { return s.retiring }

// Addresses are the floating addresses that are, were or will be driven here.
func (s *Set) Addresses() map[netip.Addr]bool {
	known := map[netip.Addr]bool{}
	for _, r := range slices.Concat(s.All(), s.retiring) {
		known[r.Resource.Spec.Address.Addr()] = true
	}
	for _, o := range s.waiting {
		known[o.res.Spec.Address.Addr()] = true
	}
	return known
}

// Spec completes the settings of a resource with those of this node.
func (s *Set) Spec(group string, r config.Resource) resources.Spec {
	spec := r.Spec
	spec.Group, spec.Name, spec.StateDir, spec.RunDir = group, r.Name, filepath.Join(s.StateDir, group), s.RunDir
	spec.Exclusive, spec.Probed = r.Exclusive, len(r.Probes) > 0
	spec.Env = map[string]string{"HAD_NODE": s.Node, "HAD_GROUP": group, "HAD_RESOURCE": r.Name}
	maps.Copy(spec.Env, r.Spec.Env)
	spec.ProbeSecrets = map[string]string{}
	for _, p := range r.Probes {
		for name, value := range p.Secrets() { // order-free: fills another map
			spec.ProbeSecrets[p.Name+"."+name] = value
		}
	}
	return spec
}

// Local gathers the reports of all Runners, and the instant at which time alone may change them.
func (s *Set) Local(st cluster.State) (out map[string]map[string]reconcile.Resource, wake time.Time) {
	out = map[string]map[string]reconcile.Resource{}
	note := func(k key, lr reconcile.Resource) {
		if out[k.group] == nil {
			out[k.group] = map[string]reconcile.Resource{}
		}
		out[k.group][k.resource] = lr
	}
	now := s.Clock()
	for k, r := range s.live {
		gs := st.Groups[k.group]
		lr, end := r.gather(reconcile.ClusterView{NewRound: s.rounds[k.group] != gs.Round,
			NotOwner:       gs.Owner != s.Node,
			Unwanted:       !s.behind && (gs.Owner != s.Node || gs.IsResourceOffline(k.resource, s.Node)),
			OnlineRequests: gs.OnlineRequestCount(k.resource, s.Node), Proven: gs.Proven[k.resource],
			TestFailure: gs.InjectedFailureOn(k.resource, s.Node), FailedOver: gs.Owner == s.Node && gs.Why.IsUnplanned(),
			QuorumOutage: gs.QuorumLoss != nil, InMaintenance: st.Maintenance.Covering(k.group, k.resource, s.Node) != nil})
		if end.After(now) {
			wake = clock.Earliest(wake, end)
		}
		_, lr.Outdated = s.later[k]
		note(k, lr)
	}
	for name, gs := range st.Groups {
		s.rounds[name] = gs.Round
	}
	for k := range s.waiting { // the new one must not start until the old one is gone
		note(k, reconcile.Resource{State: cluster.StateOfflinePending, Running: true, SinceWall: time.Now(),
			Detail: "the former configuration of it is being stopped"})
	}
	return out, wake
}

// Begin passes to the resources of a group since when this process holds a lease for it, if that is new, and returns
// these times for all groups.
func (s *Set) Begin(st cluster.State, leased map[string]time.Time) map[string]reconcile.Tenure {
	now := s.Clock()
	if news := reconcile.UpdateTenures(s.tenures, st, leased, now); len(news) > 0 {
		for k, r := range s.live {
			if news[k.group] {
				r.owns()
			}
		}
		for group := range news { // order-free: one file for each
			if err := s.syncTenure(group); err != nil {
				s.Log.Warn("failed to save the epoch for the next agent", "group", group, "err", err)
			}
		}
	}
	return s.tenures
}

// Perform starts an action.
func (s *Set) Perform(a reconcile.Action) {
	if r := s.live[key{a.Group, a.Resource}]; r != nil {
		r.Perform(a)
	}
}

// Left reports that something of the group is not proven gone although nothing of it is online: a resource of a former
// configuration, or an address behind a closed gate.
func (s *Set) Left(group string) bool {
	return slices.ContainsFunc(s.retiring, func(r *Runner) bool { return r.Group == group }) ||
		slices.ContainsFunc(s.All(), func(r *Runner) bool { return r.Group == group && r.Lingers() })
}

// Holding are the groups with something for the owner only that no report shows: resources that are about to start, and
// those of a former configuration.
func (s *Set) Holding(actions []reconcile.Action) (groups []string) {
	for _, a := range actions {
		r := s.live[key{a.Group, a.Resource}]
		if a.Kind == reconcile.ActStart && r != nil && r.Resource.RunOn == cluster.RunOnOwner {
			groups = append(groups, a.Group)
		}
	}
	for _, r := range s.retiring {
		if r.Resource.RunOn == cluster.RunOnOwner {
			groups = append(groups, r.Group)
		}
	}
	return groups
}

// Exclusive are the settings of the resources that may run on one node only, for the supervisor; news reports a change
// since the last call. For a changed resource they are the ones that it was started with, until nothing of it is left.
func (s *Set) Exclusive() (specs []resources.Spec, news bool) {
	if !s.turned {
		return nil, false
	}
	s.turned = false
	for _, r := range slices.Concat(s.All(), s.retiring) {
		if r.Resource.Exclusive && !r.Resource.ResourcePolicy.Address {
			specs = append(specs, r.Spec)
		}
	}
	return specs, true
}

// complainer is a driver that has its warnings at hand. A resources.Warner has to look for them.
type complainer interface{ Warnings() []string }

// Warnings are the warnings about all resources of this node, in order.
func (s *Set) Warnings() []string {
	out := slices.Clone(s.faults)
	for _, r := range s.All() {
		if w, ok := r.Driver.(complainer); ok {
			out = append(out, w.Warnings()...)
		}
		for _, w := range r.complaints() {
			if !slices.Contains(out, w) { // two resources may use one unit
				out = append(out, w)
			}
		}
	}
	return out
}

// closeRunner ends a Runner whose resource is stopped or has a new Runner. It gives the unit back (Runner.guard) unless
// another resource uses it.
func (s *Set) closeRunner(old *Runner) {
	adopter, ok := old.Driver.(resources.Adopter)
	for _, r := range s.live {
		ok = ok && r.Resource.Spec.Unit != old.Resource.Spec.Unit
	}
	for _, o := range s.waiting {
		ok = ok && o.res.Spec.Unit != old.Resource.Spec.Unit
	}
	s.disown.Go(func() {
		old.Close()
		if !ok {
			return
		}
		if err := bounded(context.Background(), statusTimeout, adopter.Disown); err != nil {
			s.Log.Warn("giving a resource back", "group", old.Group, "resource", old.Resource.Name, "err", err)
		}
	})
}
