package sim

import (
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// submitRandomCommand submits a random administrator command to the leader and reports whether it did.
func (w *World) submitRandomCommand() bool {
	leader := w.leader()
	if leader == nil {
		return false
	}
	st := leader.agent.state
	node := w.randomNode().name
	if len(st.Policy.Groups) == 0 {
		return false
	}
	group := pick(w.rng, st.Policy.Groups...).Name
	reason := cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote("an administrator")}
	var c cluster.Proposal
	// The less common commands occur only in a share of the runs.
	withPlans := w.opt.Seed%8 == 3
	withInjectedFailures := withPlans && !w.isLivenessRun && !w.isDrainRun
	withMaintenance := w.opt.Seed%4 == 1
	switch n := w.rng.IntN(10); {
	case withInjectedFailures && n%2 == 0:
		c = w.drawInjectedFailure(leader, group)
	case n < 5:
		var refusal *scheduler.Refusal
		target := pick(w.rng, node, "") // An empty target lets the scheduler choose.
		c, refusal = scheduler.PlanMove(st.Policy, *st, leader.view(), leader.agent.machine.clock(), group, target)
		if refusal != nil || c.Command == nil {
			return false
		}
		w.addDrain(leader, &c)
		if withPlans {
			w.addRandomPlan(leader, &c)
		}
	case n < 7:
		admins := []cluster.Admin{cluster.AdminPaused, cluster.AdminDrain, cluster.AdminUp, cluster.AdminUp}
		c = cluster.Proposal{
			Command: cluster.SetNodeAdmin{Node: node, Admin: pick(w.rng, admins...)},
			Reason:  reason,
		}
		if withMaintenance {
			c = w.drawMaintenanceCommand(leader, group, node)
		}
	case n < 9:
		reason.Rule = cluster.RuleOnline
		c = cluster.Proposal{Command: cluster.SetGroupAdmin{Group: group, Offline: w.chance(0.4)}, Reason: reason}
	default:
		c = w.drawConfigCommand(st.ConfigVersion)
	}
	if c.Command == nil {
		return false
	}
	c.At = leader.agent.machine.wall()
	c.By = leader.agent.machine.name
	w.log("administrator command: %s %s %s", c.Kind(), c.Group(), c.Node())
	leader.agent.appendCommand(&c)
	return true
}

// addRandomPlan varies a switchover command: it may add a pin, schedule the switchover for later, or replace
// it with the cancellation of an earlier plan.
func (w *World) addRandomPlan(leader *controller, c *cluster.Proposal) {
	at := leader.agent.machine.wall().Add(w.drawFaultDuration())
	n := w.rng.IntN(4)
	if n == 0 {
		return
	}
	pinUntil := at.Add(w.drawFaultDuration())
	switch n {
	case 1:
		*c = c.WithPlan(cluster.Plan{PinUntil: pinUntil})
	case 2:
		plan := &cluster.Plan{At: at, To: c.Node(), PinUntil: pinUntil}
		*c = cluster.Proposal{Command: cluster.SetPlan{Group: c.Group(), Plan: plan}}
	default:
		*c = cluster.Proposal{Command: cluster.SetPlan{Group: c.Group()}}
	}
}

// drawMaintenanceCommand returns a command that turns maintenance mode on for the group, the node or the
// cluster, or turns it off everywhere.
func (w *World) drawMaintenanceCommand(leader *controller, group, node string) cluster.Proposal {
	maintenance := &cluster.Maintenance{}
	c := cluster.Proposal{Command: cluster.StartMaintenance{Maintenance: maintenance}}
	switch w.rng.IntN(5) {
	case 0, 1:
		maintenance.Group = group
	case 2:
		maintenance.Node = node
	case 3:
		c.Command = cluster.EndMaintenance{}
	}
	if w.chance(0.5) {
		maintenance.Until = leader.agent.machine.wall().Add(w.drawFaultDuration())
	}
	return c
}

// drawInjectedFailure returns a command that makes a random resource of the group fail, on the owner or on a
// random node.
func (w *World) drawInjectedFailure(leader *controller, group string) cluster.Proposal {
	g, _ := w.latestState().Policy.Group(group)
	resource := pick(w.rng, g.Resources...).Name
	node := pick(w.rng, "", "", w.randomNode().name)
	c, _ := scheduler.PlanInjectedFailure(*leader.agent.state, leader.view(), leader.agent.machine.clock(), group,
		resource, node)
	return c
}

// drawConfigCommand returns a command that replaces the given configuration version with a random
// configuration.
func (w *World) drawConfigCommand(version uint64) cluster.Proposal {
	policy, text := w.drawConfig()
	return w.configCommand(policy, text, version)
}

// configCommand returns the command that replaces the given version of the configuration.
func (w *World) configCommand(policy cluster.Policy, text string, version uint64) cluster.Proposal {
	n, _, _ := parseConfigText(text)
	t := w.timings[n]
	w.log("new configuration: profile %s, kernel lease %s, leases of %s", t.Profile, t.Layer, t.Lease)
	return cluster.Proposal{
		Command: cluster.ApplyConfig{Policy: &policy, Text: text, LeaseEnforcement: string(t.Layer), BaseVersion: version},
		Reason:  cluster.Reason{Rule: cluster.RuleConfig, Message: catalog.Quote("applied")},
	}
}

// leader returns the controller of the running leader with the highest term, or nil if there is none.
func (w *World) leader() *controller {
	var best *controller
	for _, m := range w.nodes {
		if !m.isAgentRunning() || !m.agent.controller.isLeading() {
			continue
		}
		if best == nil || m.disk.term > best.agent.machine.disk.term {
			best = m.agent.controller
		}
	}
	return best
}

// endFaults ends the fault phase. It repairs the network and the machines, and reverts the administrators'
// commands.
func (w *World) endFaults() {
	w.faultsOff = true
	w.log("the faults end")
	for i := range w.net.cut {
		clear(w.net.cut[i])
	}
	w.net.loss, w.net.maxDelay, w.net.duplicateRate, w.net.reorderRate = 0, 0, 0, 0
	clear(w.net.lag)
	w.rates = faultRates{}
	w.endServiceFaults()
	if w.pairing == WithWitnessStore {
		w.endStoreFaults()
	}
	for _, m := range w.nodes {
		m.endFaults()
	}
	w.undoAdminCommandsRepeatedly()
}

// endFaults repairs the machine and starts whatever is down. Freezes and suspends end by themselves.
func (m *machine) endFaults() {
	w := m.world
	m.disk.full = false
	if !m.up {
		m.boot()
		return
	}
	if p := m.agent; p != nil && (p.leaving || p.exitOnNextLease) {
		m.stopGracefully(func() { w.afterAwake(0, m.init, m.startSupervisor) })
	}
	for i := range m.resources {
		if m.resources[i].unkillable {
			m.stopAfter(i, w.upTo(time.Second), "killed after the fault phase")
		}
	}
	w.afterAwake(0, m.init, m.startSupervisor)
}

// undoAdminCommandsRepeatedly resumes nodes, ends maintenance mode, cancels plans and brings groups online.
// It repeats because a command may be lost.
func (w *World) undoAdminCommandsRepeatedly() {
	leader := w.leader()
	if leader == nil {
		w.after(w.timing.ExtendedLease, nil, w.undoAdminCommandsRepeatedly)
		return
	}
	for _, m := range w.nodes {
		if leader.agent.state.Nodes[m.name].Admin != cluster.AdminUp {
			leader.agent.appendCommand(&cluster.Proposal{
				Command: cluster.SetNodeAdmin{Node: m.name, Admin: cluster.AdminUp},
				At:      leader.agent.machine.wall(),
			})
		}
	}
	if len(leader.agent.state.Maintenance) > 0 {
		leader.agent.appendCommand(&cluster.Proposal{Command: cluster.EndMaintenance{}, At: leader.agent.machine.wall()})
	}
	for _, g := range leader.agent.state.Policy.Groups {
		gs := leader.agent.state.Groups[g.Name]
		if gs.Plan != nil || !gs.PinnedUntil.IsZero() {
			leader.agent.appendCommand(&cluster.Proposal{Command: cluster.SetPlan{Group: g.Name},
				At: leader.agent.machine.wall()})
		}
		if gs.Offline { // Failed groups must recover without help.
			leader.agent.appendCommand(&cluster.Proposal{
				Command: cluster.SetGroupAdmin{Group: g.Name},
				At:      leader.agent.machine.wall(),
				Reason:  cluster.Reason{Rule: cluster.RuleOnline, Message: catalog.Quote("online")},
			})
		}
	}
	w.after(2*w.timing.ExtendedLease, nil, w.undoAdminCommandsRepeatedly)
}
