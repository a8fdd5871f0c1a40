package runner

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// settings is everything that a Runner is created from. It implements reconcile.Settings.
type settings struct {
	resource      config.Resource
	possibleOwner bool   // this node may own the resource's group
	onWitness     bool   // this node is a witness and runs no resources
	epoch         uint64 // the group's epoch when the configuration arrived
	configText    string // the configuration that resource was parsed from
}

func settingsOf(def reconcile.Definition) *settings { return def.Settings.(*settings) }

func (s *settings) Equal(next reconcile.Settings) bool {
	other := next.(*settings)
	return s.possibleOwner == other.possibleOwner && reflect.DeepEqual(s.resource, other.resource)
}

func (s *settings) NeedsRestart(next reconcile.Settings) bool {
	return config.NeedsRestart(s.resource, next.(*settings).resource)
}

// LoadConfig parses the configuration in st if its version is new, and queues it for the next call of Reconcile. It
// returns false if the version is unchanged or if this agent cannot parse the configuration.
func (s *Set) LoadConfig(st cluster.State) (c config.Cluster, loaded bool) {
	if st.ConfigVersion == s.configVersion {
		return c, false
	}
	s.configVersion = st.ConfigVersion
	c, err := config.ParseApplied(st)
	s.configUnreadable = err != nil
	if err != nil {
		// The configuration probably comes from a newer agent. Keeping the resources as they are is safer than guessing.
		s.cfg.Log.Error("failed to parse the cluster configuration; continuing with the previous version",
			"version", st.ConfigVersion, "err", err)
		s.unchangedGroups = config.UnchangedGroups(s.configText, st.ConfigText)
		return c, false
	}
	if !s.hasConfig {
		s.restoreOutdated(st)
	}
	s.hasConfig = true
	s.configText = st.ConfigText

	next := reconcile.Configuration{Renames: findRenames(s.active, c)}
	for _, g := range c.Groups {
		for _, res := range g.Resources {
			next.Resources = append(next.Resources, s.define(st, g.Name, res))
		}
	}
	s.reconciler.Configure(next)
	return c, true
}

// define returns the definition of a resource that was parsed from st.ConfigText.
func (s *Set) define(st cluster.State, group string, res config.Resource) reconcile.Definition {
	policy, exists := st.Policy.Group(group)
	return reconcile.Definition{
		Key:    reconcile.Key{Group: group, Resource: res.Name},
		Policy: res.ResourcePolicy,

		StaysWithGroup: res.StaysWithGroup,
		Backends:       res.Backends,
		IsWebServer:    res.IsWebServer,
		HeldPorts:      res.HeldPorts,
		Settings: &settings{
			resource:      res,
			possibleOwner: exists && slices.Contains(st.PossibleOwners(policy), s.cfg.Node),
			onWitness:     st.Nodes[s.cfg.Node].Role == cluster.RoleWitness,
			epoch:         st.Groups[group].Epoch,
			configText:    st.ConfigText,
		},
	}
}

// findRenames returns the new key of each resource that next only renames. The runners must be sorted by group.
func findRenames(runners []*Runner, next config.Cluster) map[reconcile.Key]reconcile.Key {
	var current config.Cluster
	for _, r := range runners {
		if n := len(current.Groups); n == 0 || current.Groups[n-1].Name != r.cfg.Group {
			current.Groups = append(current.Groups, config.Group{GroupPolicy: cluster.GroupPolicy{Name: r.cfg.Group}})
		}
		g := &current.Groups[len(current.Groups)-1]
		g.Resources = append(g.Resources, r.cfg.Resource)
	}
	renames := map[reconcile.Key]reconcile.Key{}
	for from, to := range config.Successors(current, next) {
		renames[reconcile.Key(from)] = reconcile.Key(to)
	}
	return renames
}

// ConfigStatus returns the latest configuration version, or 0 if this agent cannot parse it. retiring is true while a
// virtual IP or an exclusive service of an earlier configuration has not stopped.
func (s *Set) ConfigStatus() (version uint64, retiring bool) {
	retiring = slices.ContainsFunc(s.retiring, func(r *Runner) bool { return r.cfg.Resource.IsSingleInstance() })
	if s.configUnreadable {
		return 0, retiring
	}
	return s.configVersion, retiring
}

// HasCurrentSettings reports whether this agent knows the group's settings in the latest configuration.
func (s *Set) HasCurrentSettings(group string) bool {
	return !s.configUnreadable || s.unchangedGroups[group]
}

// Outdated returns the resources that still run with an earlier configuration, as a map from GROUP/RESOURCE to the text
// of that configuration. The next agent needs this map to find and stop them.
func (s *Set) Outdated() map[string]string {
	outdated := map[string]string{}
	for inst, r := range s.runners {
		if inst.IsOutdated() {
			outdated[inst.Key.String()] = r.cfg.ConfigText
		}
	}
	return outdated
}

// restoreOutdated opens the resources in SavedOutdated with the settings that the previous agent started them with.
func (s *Set) restoreOutdated(st cluster.State) {
	var changes reconcile.Result
	for name, configText := range s.SavedOutdated {
		group, resource, _ := strings.Cut(name, "/")
		st.ConfigText = configText
		c, err := config.ParseApplied(st)
		if err != nil {
			s.cfg.Log.Error("failed to parse the previous configuration, with which the resource was started",
				"group", group,
				"resource", resource, "err", err)
			continue
		}
		if res, ok := c.Resource(group, resource); ok {
			changes.Open = append(changes.Open, s.reconciler.Restore(s.define(st, group, res)))
		}
	}
	s.replaceRunners(changes)
}

// replaceRunners renames, closes and opens runners as the reconciler has decided.
func (s *Set) replaceRunners(changes reconcile.Result) {
	// Holding the lock throughout keeps a new runner from listing its neighbors before all of them exist.
	s.listsMu.Lock()
	defer s.listsMu.Unlock()
	for _, rename := range changes.Renamed {
		s.renameDriverState(rename.From, rename.To)
	}
	for _, inst := range changes.Close {
		s.closeRunner(s.runners[inst])
		delete(s.runners, inst)
	}
	for _, inst := range changes.Open {
		s.runners[inst] = s.openRunner(inst)
	}
	s.active, s.retiring = nil, nil
	for _, inst := range s.reconciler.Instances() {
		if inst.IsRetiring() {
			s.retiring = append(s.retiring, s.runners[inst])
		} else {
			s.active = append(s.active, s.runners[inst])
		}
	}
	s.exclusiveChanged = true
}

// renameDriverState moves what a driver has stored under a resource's old name, so that the next driver finds it.
func (s *Set) renameDriverState(from, to reconcile.Definition) {
	log := s.cfg.Log.With("group", to.Key.Group, "resource", to.Key.Resource)
	log.Info("resource was renamed", "was", from.Key.String())
	err := driver.Rename(s.Spec(from.Key.Group, settingsOf(from).resource), s.Spec(to.Key.Group, settingsOf(to).resource))
	if err != nil {
		log.Error("failed to move the state of a renamed resource; its running processes may not be found", "err", err)
	}
}

// openRunner creates the driver and the Runner for an instance.
func (s *Set) openRunner(inst *reconcile.Instance) *Runner {
	group, settings := inst.Key.Group, settingsOf(inst.Definition)
	spec := s.Spec(group, settings.resource)
	c := Config{
		Group:          group,
		Resource:       settings.resource,
		Driver:         s.newDriver(spec, settings),
		PossibleOwner:  settings.possibleOwner,
		Log:            s.cfg.Log,
		Clock:          s.cfg.Clock,
		Wake:           s.cfg.Wake,
		Leases:         s.cfg.Leases,
		Record:         s.cfg.Record,
		ProbeObservers: s.cfg.ProbeObservers,
		Host:           s.cfg.Host,
		Examiner:       s.cfg.Examiner,
		BeforeStart:    s.cfg.BeforeStart,
		GuardShares:    s.cfg.GuardShares,
		Spec:           spec,
		ConfigText:     settings.configText,
		handover:       loadHandover(spec, inst),
	}
	if spec.Unit != "" {
		// Resolve an alias now, because it may no longer exist when the supervisor has to kill the unit.
		c.Spec.Unit = resources.UnitName(spec.Unit)
	}
	c.containment = s.newContainmentGuard(c)
	return New(c)
}

// newDriver returns the driver for a resource. If this node cannot run the resource, the driver fails every start.
func (s *Set) newDriver(spec resources.Spec, settings *settings) resources.Driver {
	if settings.resource.ResourcePolicy.Address {
		return s.cfg.VIPs.NewDriver(spec.Group, Address{
			Resource:      settings.resource,
			PossibleOwner: settings.possibleOwner,
			AddedAtEpoch:  settings.epoch,
		})
	}
	if settings.onWitness {
		// A witness must not even run a status script: scripts and their files are installed on members only.
		return unavailableDriver{errWitness}
	}
	d, err := driver.New(spec, s.cfg.Log)
	if err != nil {
		s.cfg.Log.Error("failed to create the driver; the resource cannot run on this node",
			"group", spec.Group, "resource", spec.Name, "err", err)
		return unavailableDriver{err}
	}
	return d
}

// closeRunner closes a Runner in the background. It returns control of the resource's unit to the service manager,
// unless another resource uses the same unit.
func (s *Set) closeRunner(old *Runner) {
	adopter, isAdopter := old.cfg.Driver.(resources.Adopter)
	disown := isAdopter && !s.isUnitConfigured(old.cfg.Resource.Spec.Unit)
	s.closing.Go(func() {
		old.Close()
		if !disown {
			return
		}
		if err := callWithTimeout(context.Background(), statusTimeout, adopter.Disown); err != nil {
			s.cfg.Log.Warn("failed to restore the service's original startup and restart settings",
				"group", old.cfg.Group, "resource", old.cfg.Resource.Name, "err", err)
		}
	})
}

// isUnitConfigured reports whether an active or upcoming resource controls the unit.
func (s *Set) isUnitConfigured(unit string) bool {
	usesUnit := func(def reconcile.Definition) bool { return settingsOf(def).resource.Spec.Unit == unit }
	for _, inst := range s.reconciler.Instances() {
		if !inst.IsRetiring() && usesUnit(inst.Definition) {
			return true
		}
	}
	return slices.ContainsFunc(s.reconciler.Upcoming(), usesUnit)
}
