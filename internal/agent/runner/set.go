package runner

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// SetConfig holds the settings and the collaborators of a Set.
type SetConfig struct {
	Node     string // the name of this node
	Host     string // the address at which other nodes reach this node; some probes connect to it
	StateDir string
	RunDir   string // a directory that a reboot empties
	Log      *slog.Logger
	Clock    clock.Clock
	Leases   Leases
	VIPs     VIPFactory

	// Wake is called when a resource has changed and the reconcile loop has to run. It must not block.
	Wake func()
	// Record is called with each entry for the cluster's history. It may be nil.
	Record func(cluster.Step)
	// ProbeObservers and Examiner are optional.
	ProbeObservers []ProbeObserver
	Examiner       Examiner
	// BeforeStart, if set, prepares each start of an owner-only service. It must limit its own duration.
	BeforeStart func(ctx context.Context, spec resources.Spec, epoch uint64)
	// HasNewApplication, if set, provides the field of that name in reconcile.ClusterView. It must not block.
	HasNewApplication func(group, resource string) bool
	// GuardShares, if set, adds to a status that a shared directory is not mounted. It must limit its own duration.
	GuardShares func(ctx context.Context, spec resources.Spec, st *resources.Status)
}

// VIPFactory creates the drivers of virtual IPs.
type VIPFactory interface {
	NewDriver(group string, address Address) resources.Driver
}

// VIPDriver lists the optional methods that this package looks for in the driver of a virtual IP.
type VIPDriver interface {
	resources.Driver
	eligibilityReporter
	lingerer
	tickler
	cachedConditionReporter
}

// Address describes a virtual IP that needs a driver.
type Address struct {
	Resource      config.Resource
	PossibleOwner bool   // this node may own the group
	AddedAtEpoch  uint64 // the group's epoch when the configuration with this address arrived
}

// Set holds the runners of all resources on this node. Only the reconcile loop may use it.
type Set struct {
	// SavedOutdated is the result of Outdated that was last saved to disk. The caller maintains it, and sets it to the
	// previous agent's value before the first call of LoadConfig.
	SavedOutdated map[string]string

	cfg              SetConfig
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
		cfg:          c,
		reconciler:   reconcile.NewReconciler(c.Node),
		runners:      map[*reconcile.Instance]*Runner{},
		savedTenures: map[string]reconcile.Tenure{},
	}
}

// AddProbeObserver adds an observer of probe results. It must be called before LoadConfig.
func (s *Set) AddProbeObserver(observer ProbeObserver) {
	s.cfg.ProbeObservers = append(s.cfg.ProbeObservers, observer)
}

// Close stops all goroutines. The resources keep running.
func (s *Set) Close() {
	for _, r := range s.runners {
		s.closing.Go(r.Close) // The waits for hung calls must not add up (L3).
	}
	s.closing.Wait()
}

// Active returns the runners that are not retiring, sorted by group and name. The caller must not modify the slice.
func (s *Set) Active() []*Runner { return s.active }

// Refresh schedules a status query for the resources of a group. Unlike the rest of Set, it is safe for concurrent use.
func (s *Set) Refresh(group string) {
	s.listsMu.Lock()
	defer s.listsMu.Unlock()
	for _, r := range s.active {
		if r.cfg.Group == group {
			r.Refresh()
		}
	}
}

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

// Spec returns the driver settings of a resource, completed with this node's directories and environment.
func (s *Set) Spec(group string, r config.Resource) resources.Spec {
	spec := r.Spec
	spec.Group = group
	spec.Name = r.Name
	spec.StateDir = filepath.Join(s.cfg.StateDir, group)
	spec.RunDir = s.cfg.RunDir
	spec.Exclusive = r.Exclusive
	spec.Probed = len(r.Probes) > 0
	spec.Env = map[string]string{"HAD_NODE": s.cfg.Node, "HAD_GROUP": group, "HAD_RESOURCE": r.Name}
	maps.Copy(spec.Env, r.Spec.Env)
	spec.ProbeSecrets = map[string]string{}
	for _, p := range r.Probes {
		for name, value := range p.Secrets() {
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
			view.HasNewApplication = s.cfg.HasNewApplication != nil && s.cfg.HasNewApplication(inst.Key.Group, inst.Key.Resource)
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
	result := s.reconciler.Reconcile(in, s.cfg.Clock())
	if result.Repeat {
		s.replaceRunners(result)
		return result
	}
	for group := range result.NewTenures {
		if err := s.saveTenure(group, result.Local.Tenures[group]); err != nil {
			s.cfg.Log.Warn("failed to save the epoch of the group", "group", group, "err", err)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(result.Plan.Released)) {
		s.cfg.Log.Info("released group", "group", group, "epoch", result.Plan.Released[group])
	}
	return result
}

// Perform starts an action of the latest plan. It does not wait for the action to finish.
func (s *Set) Perform(action reconcile.Action) {
	if inst := s.reconciler.Target(action); inst != nil {
		s.runners[inst].Perform(action)
	}
}

// Exclusive returns the exclusive services that the supervisor must kill or freeze when the lease expires. A
// retiring service is listed with the settings that started it. If the runners have not changed since the
// previous call, Exclusive returns nil and false.
func (s *Set) Exclusive() (specs []resources.Spec, changed bool) {
	if !s.exclusiveChanged {
		return nil, false
	}
	s.exclusiveChanged = false
	for _, r := range slices.Concat(s.Active(), s.retiring) {
		if r.cfg.Resource.Exclusive && !r.cfg.Resource.ResourcePolicy.Address {
			specs = append(specs, r.cfg.Spec)
		}
	}
	return specs, true
}

// cachedConditionReporter is a driver that returns its conditions without blocking, unlike a
// resources.ConditionReporter.
type cachedConditionReporter interface{ Conditions() []incident.Condition }

// Conditions returns the problems with the configuration and with all active resources. Their subjects lack the node.
func (s *Set) Conditions() []incident.Condition {
	var conditions []incident.Condition
	if s.configUnreadable {
		conditions = append(conditions, incident.New(catalog.ConfigUnreadable, incident.Subject{}, "version", s.configVersion))
	}
	for _, r := range s.Active() {
		conditions = append(conditions, r.conditions()...)
	}
	return conditions
}
