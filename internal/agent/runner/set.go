package runner

import (
	"fmt"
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

	reconciler       *reconcile.Reconciler
	runners          map[*reconcile.Instance]*Runner
	savedTenures     map[string]reconcile.Tenure // by group; read when this process first gets a lease for the group
	exclusiveChanged bool                        // the runners have changed since the last call of Exclusive
	closing          sync.WaitGroup              // runners that are being closed in the background

	configVersion    uint64          // the latest version that LoadConfig has seen
	configUnreadable bool            // this agent cannot parse that version
	hasConfig        bool            // this agent has parsed at least one version
	configText       string          // the latest configuration that was parsed
	unchangedGroups  map[string]bool // the groups that are the same in configText and in the unreadable version

	// The reconcile loop holds listsMu to change the two lists, and other goroutines hold it to read them.
	listsMu  sync.Mutex
	active   []*Runner
	retiring []*Runner
}

// NewSet returns a Set without any resources.
func NewSet(c SetConfig) *Set {
	return &Set{
		SetConfig:    c,
		reconciler:   reconcile.NewReconciler(c.Node),
		runners:      map[*reconcile.Instance]*Runner{},
		savedTenures: map[string]reconcile.Tenure{},
	}
}

// Close stops all goroutines. The resources keep running.
func (s *Set) Close() {
	for _, r := range s.runners {
		r.Close()
	}
	s.closing.Wait()
}

// All returns the runners that are not retiring, sorted by group and name. The caller must not modify the slice.
func (s *Set) All() []*Runner { return s.active }

// Retiring returns the runners of changed or removed resources that have not stopped yet. The caller must not modify
// the slice.
func (s *Set) Retiring() []*Runner { return s.retiring }

// Addresses returns the virtual IPs of all active, retiring and upcoming resources.
func (s *Set) Addresses() map[netip.Addr]bool {
	addrs := map[netip.Addr]bool{}
	for _, inst := range s.reconciler.Instances() {
		addrs[settingsOf(inst.Definition).resource.Spec.Address.Addr()] = true
	}
	for _, def := range s.reconciler.Upcoming() {
		addrs[settingsOf(def).resource.Spec.Address.Addr()] = true
	}
	return addrs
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

// Observe passes the replicated state to the runners and collects their observations for the next call of Reconcile.
// stale is true while st may be older than this process.
func (s *Set) Observe(st cluster.State, stale bool) {
	for inst, r := range s.runners {
		if view, ok := s.reconciler.View(inst, &st, stale); ok {
			r.applyView(view)
		}
		inst.Observed = r.observeForPass()
	}
}

// Reconcile runs the reconciler on the latest observations, and opens and closes runners as it decides. If the result
// has Repeat set, the caller must call Observe and Reconcile again. Otherwise the caller arms the supervisor and passes
// the planned actions to Perform. Reconcile fills in the SavedTenures and Wall fields of in.
func (s *Set) Reconcile(in reconcile.Input) reconcile.Result {
	s.loadTenures(in.Leased)
	in.SavedTenures = s.savedTenures
	in.Wall = time.Now()
	result := s.reconciler.Reconcile(in, s.Clock())
	if result.Repeat {
		s.replaceRunners(result)
		return result
	}
	for _, r := range s.active {
		if result.NewTenures[r.Group] {
			r.owns()
		}
	}
	for group := range result.NewTenures {
		if err := s.saveTenure(group, result.Local.Tenures[group]); err != nil {
			s.Log.Warn("failed to save the epoch for the next agent", "group", group, "err", err)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(result.Plan.Released)) {
		s.Log.Info("released", "group", group, "epoch", result.Plan.Released[group])
	}
	return result
}

// Perform starts an action of the latest plan. It does not wait for the action to finish.
func (s *Set) Perform(action reconcile.Action) {
	if inst := s.reconciler.Target(action); inst != nil {
		s.runners[inst].Perform(action)
	}
}

// Exclusive are the settings of the resources that may run on one node only, for the supervisor; news reports a change
// since the last call. For a changed resource they are the ones that it was started with, until nothing of it is left.
func (s *Set) Exclusive() (specs []resources.Spec, news bool) {
	if !s.exclusiveChanged {
		return nil, false
	}
	s.exclusiveChanged = false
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
	var out []string
	if s.configUnreadable {
		out = append(out, fmt.Sprintf("this agent cannot read configuration %d, and its log says why: upgrade it, "+
			"or correct the file", s.configVersion))
	}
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
