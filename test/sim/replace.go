package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// In some runs an administrator keeps changing the settings of services, so that the agents have to replace them.
// Renames, added or removed resources and changes of virtual IPs are not modeled.

// settings stands for the configuration of one resource. It implements reconcile.Settings.
type settings struct {
	resource int // index into World.specs
	command  int // version of the settings that need a restart; a driver only finds processes of its own version
	limits   int // version of the settings that apply without a restart
}

func (s settings) Equal(next reconcile.Settings) bool { return s == next }

func (s settings) NeedsRestart(next reconcile.Settings) bool {
	other := next.(settings)
	return s.resource != other.resource || s.command != other.command
}

func settingsOf(inst *reconcile.Instance) settings { return inst.Settings.(settings) }

// checkpoint is what an agent saves on disk about the settings of the resources on its node.
type checkpoint struct {
	revision int        // the configuration that the agent applied last, as an index into World.revisions
	outdated []settings // the resources that were still open with other settings
}

// configText encodes the text of a configuration, which consists of indexes into World.timings and World.revisions.
func configText(timing, revision int) string { return fmt.Sprint(timing, revision) }

// parseConfigText is the inverse of configText. It returns false for the empty text of a state without a configuration.
func parseConfigText(text string) (timing, revision int, ok bool) {
	_, err := fmt.Sscan(text, &timing, &revision)
	return timing, revision, err == nil
}

// scheduleReplacements creates the initial settings, and decides whether they change during this run. Runs that check
// availability or connections continuously are left out, because a requested restart interrupts the service.
func (w *World) scheduleReplacements() {
	initial := make([]settings, len(w.specs))
	for i := range initial {
		initial[i].resource = i
	}
	w.revisions = [][]settings{initial}

	// A separate random source leaves the runs without replacements as they are.
	drawn := w.opt.Profile == NoProfile && rand.New(rand.NewPCG(w.opt.Seed, 56)).IntN(5) == 0
	if w.isLivenessRun || w.isDrainRun {
		return
	}
	if drawn || w.opt.Profile == ProfileReplace {
		w.after(4*w.timing.ExtendedLease, nil, w.changeSettingsRepeatedly)
	}
}

// changeSettingsRepeatedly applies new settings for a random service at random intervals until the faults end.
func (w *World) changeSettingsRepeatedly() {
	if w.faultsOff {
		return
	}
	w.after(w.upTo(3*w.timing.ExtendedLease), nil, w.changeSettingsRepeatedly)
	leader, i := w.leader(), w.rng.IntN(len(w.specs))
	if leader == nil || w.specs[i].isVIP {
		return
	}
	st := leader.agent.state
	timing, revision, _ := parseConfigText(st.ConfigText)
	next := slices.Clone(w.revisions[revision])
	if w.chance(0.75) {
		next[i].command = len(w.revisions)
	} else {
		next[i].limits = len(w.revisions)
	}
	w.revisions = append(w.revisions, next)
	w.log("an administrator changes %s to %+v", w.specs[i], next[i])

	c := w.configCommand(st.Policy, configText(timing, len(w.revisions)-1), st.ConfigVersion)
	c.At = leader.agent.machine.wall()
	c.By = leader.agent.machine.name
	leader.agent.appendCommand(&c)

	if owner := w.byName[st.Groups[w.specs[i].group].Owner]; owner != nil && w.chance(0.3) {
		w.after(w.upTo(w.timing.ExtendedLease/4), nil, func() { w.isolateWithoutSupervisor(owner) })
	}
}

// isolateWithoutSupervisor makes a node lose its lease while its supervisor is paused. Only the agent can then kill a
// service that is still stopping with its previous settings.
func (w *World) isolateWithoutSupervisor(m *machine) {
	if w.faultsOff || !m.isSupervisorRunning() {
		return
	}
	duration := w.between(2*w.timing.ExtendedLease, 4*w.timing.ExtendedLease)
	m.supervisor.freeze(duration)
	w.cutFor(m, bothWays, duration)
}

func (w *World) define(s settings) reconcile.Definition {
	spec := &w.specs[s.resource]
	return reconcile.Definition{Key: reconcile.Key{Group: spec.group, Resource: spec.resource}, Policy: spec.policy,
		Settings: s, StaysWithGroup: spec.isVIP && spec.policy.DependsOn != nil}
}

// restoreRunners opens the runners of a new agent with the settings that the previous agent saved.
func (p *agentProcess) restoreRunners() {
	saved := p.machine.checkpoint
	all := slices.Clone(p.world.revisions[saved.revision])
	for _, s := range saved.outdated {
		all[s.resource] = s
	}
	for _, s := range all {
		p.openRunner(p.reconciler.Restore(p.world.define(s)))
	}
	p.loadRevision(saved.revision)
}

// loadSettings passes a new configuration to the reconciler. An agent that is still replaying its log ignores the
// configurations in it.
func (p *agentProcess) loadSettings(st *cluster.State) {
	if p.stale || st.ConfigVersion == p.settingsVersion {
		return
	}
	p.settingsVersion = st.ConfigVersion
	_, revision, _ := parseConfigText(st.ConfigText)
	p.loadRevision(revision)
}

func (p *agentProcess) loadRevision(revision int) {
	var c reconcile.Configuration
	for _, s := range p.world.revisions[revision] {
		c.Resources = append(c.Resources, p.world.define(s))
	}
	p.revision = revision
	p.reconciler.Configure(c)
}

// replaceRunners closes and opens runners as the reconciler has decided, and saves the checkpoint.
func (p *agentProcess) replaceRunners(changes *reconcile.Result) {
	for _, inst := range changes.Close {
		for _, c := range p.runners[settingsOf(inst).resource].calls {
			c.canceled, c.done = true, true
		}
		if inst.IsRetiring() {
			p.world.Stats.Replaced++
		}
	}
	for _, inst := range changes.Open {
		s := settingsOf(inst)
		p.world.log("%s opens %s with %+v", p.machine.name, inst.Key, s)
		p.openRunner(inst)
		p.runners[s.resource].statusLost = true
		p.scheduleStatusQuery(s.resource)
	}
	p.machine.checkpoint = checkpoint{revision: p.revision}
	for _, inst := range p.reconciler.Instances() {
		if inst.IsOutdated() {
			p.machine.checkpoint.outdated = append(p.machine.checkpoint.outdated, settingsOf(inst))
		}
	}
}

// checkNoPredecessor runs when a driver is opened and when it starts its service. No process with another command may
// be running then: the driver would neither find nor stop that process, and would start a second one.
func (w *World) checkNoPredecessor(m *machine, s settings) {
	if res, spec := &m.resources[s.resource], &w.specs[s.resource]; res.present && res.command != s.command {
		w.violate("S2: %s uses command %d for %s while command %d is still running", m.name, s.command, spec, res.command)
	}
}

// runsLatestSettings reports whether a resource was started with the command of the latest configuration.
func (m *machine) runsLatestSettings(i int) bool {
	if len(m.world.revisions) == 1 {
		return true
	}
	_, revision, _ := parseConfigText(m.world.latestState().ConfigText)
	return m.resources[i].command == m.world.revisions[revision][i].command
}
