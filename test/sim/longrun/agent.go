package longrun

import (
	"slices"
	"strconv"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
)

// agent runs the reconcile loop of a node from a boot until the power goes off, as package agent does.
type agent struct {
	pair          *pair
	node          *node
	scheduler     *scheduler.Leader
	reconciler    *reconcile.Reconciler
	runners       []*runner
	passes        alarm
	configVersion uint64
	leaving       bool
	report        cluster.Report
	patch         cluster.PatchReport
	installing    cluster.InstallOrder
	installed     cluster.InstallReport // the result of the latest install order

	dependencyResults map[reconcile.ExternalDependency]reconcile.DependencyResult

	absence     cluster.AbsenceTracker
	separations map[string]time.Duration // that have ended since the previous pass

	lastClientAt  time.Duration            // while the checks from outside fail; otherwise 0
	outsideChecks map[string]*outsideCheck // by node; "" stands for the virtual IP
	observations  []cluster.Observation
}

// settings implements reconcile.Settings. A new configuration may add and remove resources, but changes none.
type settings struct{ config.Resource }

func (s settings) Equal(next reconcile.Settings) bool        { return s.Name == next.(settings).Name }
func (s settings) NeedsRestart(next reconcile.Settings) bool { return !s.Equal(next) }

func startAgent(n *node) *agent {
	a := &agent{pair: n.pair, node: n, scheduler: scheduler.NewLeader(n.name, reporting.Report), reconciler: reconcile.NewReconciler(n.name),
		dependencyResults: map[reconcile.ExternalDependency]reconcile.DependencyResult{},
		outsideChecks:     map[string]*outsideCheck{"": {}, "n1": {}, "n2": {}}}
	a.absence = cluster.AbsenceTracker{Node: n.name, Group: groupName, Resource: serviceName, MembershipTimeout: membershipTimeout}
	a.passes = alarm{world: n.world, ring: a.runPass}
	a.passes.setAfter(0)
	a.after(outsideInterval, a.checkOutsideRepeatedly)
	return a
}

func (a *agent) isRunning() bool { return a.node.up && a.node.agent == a }

// after schedules do, unless the agent ends first.
func (a *agent) after(d time.Duration, do func()) {
	a.pair.after(d, func() {
		if a.isRunning() {
			do()
		}
	})
}

// notifyRunners delivers the operating system's event that a status may have changed.
func (a *agent) notifyRunners() {
	a.after(time.Millisecond, func() {
		for _, r := range a.runners {
			r.queryStatus(r.machine.NextQuery())
		}
	})
}

// runPass runs one pass of the reconcile loop and publishes the report.
func (a *agent) runPass() {
	if !a.isRunning() {
		return
	}
	p, n := a.pair, a.node

	var report cluster.Report
	if n.role == cluster.RoleMember {
		plan := a.reconcile()
		for _, action := range plan.Actions {
			for _, r := range a.runners {
				if r.instance == a.reconciler.Target(action) {
					r.step(reconcile.ActionRequested{Action: action})
				}
			}
		}
		for _, attempt := range plan.DependencyAttempts {
			a.connectToDatabase(attempt)
		}
		a.passes.setAt(plan.Wake)
		a.followInstallOrder()

		report = plan.Report
		group := report.Groups[groupName]
		group.HasNewClients = a.hasNewClients()
		if p.setup.replicates {
			group.Absence = a.absence.Update(&p.state, group.Resources[serviceName], a.separations)
			a.separations = nil
		}
		report.Groups[groupName] = group
	}
	a.passes.setAfter(idleInterval)

	report.Node, report.ID, report.BootID = n.name, n.name, strconv.Itoa(n.boots)
	report.Abilities = cluster.Abilities{{Name: cluster.AbilityFilter}}
	report.Patch, report.Format = a.patch, cluster.LatestFormat
	report.ConfigVersion = p.state.ConfigVersion
	report.RecentlyBooted = p.now-n.bootedAt < p.state.Policy.GroupWaitDelay
	report.Outside = map[string][]cluster.Observation{groupName: a.observations}
	if order, _ := p.state.InstallOrderFor(n.name); order.Number == a.installed.Number {
		report.Install = a.installed
	}
	if !report.Equal(a.report) {
		p.decisions.setAfter(0)
	}
	a.report = report
}

func (a *agent) connectToDatabase(attempt reconcile.DependencyAttempt) {
	result := reconcile.DependencyResult{ID: attempt.ID, Connected: !a.node.has(databaseDown) && !a.node.has(oldAddressOff)}
	takes := time.Millisecond
	if !result.Connected && a.pair.setup.waitsForDatabase {
		takes = reconcile.DependencyTimeout
	}
	a.after(takes, func() {
		a.dependencyResults[attempt.ExternalDependency] = result
		a.passes.setAfter(0)
	})
}

// reconcile follows the steps that reconcile.Reconciler prescribes.
func (a *agent) reconcile() reconcile.Plan {
	p, now := a.pair, a.pair.clock()
	if a.configVersion != p.state.ConfigVersion {
		a.configVersion = p.state.ConfigVersion
		var c reconcile.Configuration
		for _, res := range p.config.Groups[0].Resources {
			c.Resources = append(c.Resources, reconcile.Definition{Key: reconcile.Key{Group: groupName, Resource: res.Name},
				Policy: res.ResourcePolicy, StaysWithGroup: res.StaysWithGroup, Settings: settings{res}})
		}
		a.reconciler.Configure(c)
	}

	in := reconcile.Input{State: p.state, Leaving: a.leaving, FilterEnforced: true, Wall: now,
		DependencyResults: a.dependencyResults}
	if a.node.isOwner() {
		in.Leased = map[string]time.Time{groupName: now.Add(time.Hour)}
		in.Cleared = p.clearedTakeovers()
	}

	for {
		for _, r := range a.runners {
			if view, ok := a.reconciler.View(r.instance, &p.state, false); ok {
				view.HasNewApplication = r.resource.Name == serviceName && a.node.hasNewApplication()
				r.step(view)
			}
			r.instance.Observed = r.observe()
		}
		result := a.reconciler.Reconcile(in, now)
		if !result.Repeat {
			return result.Plan
		}

		a.runners = slices.DeleteFunc(a.runners, func(r *runner) bool { return slices.Contains(result.Close, r.instance) })
		for _, inst := range result.Open {
			a.runners = append(a.runners, newRunner(a, inst))
		}
		a.notifyRunners()
	}
}
