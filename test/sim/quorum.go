package sim

import (
	"slices"
	"strconv"
	"time"

	"hacluster/internal/core/lease"
	"hacluster/raft/votes"
)

// Package votes makes the decisions about dynamic quorum. The code below carries them out, as packages agent
// and controller do in production.

// Pairing selects a cluster of two members, with dynamic quorum or with a witness store.
type Pairing string

const (
	WithWitness      Pairing = "with-witness"
	WithoutWitness   Pairing = "without-witness"
	WithWitnessStore Pairing = "with-witness-store"
)

const votesInterval = 250 * time.Millisecond

// voting holds the leader's dynamic quorum state for one term.
type voting struct {
	spacing  votes.Spacing
	requests votes.ShutdownRequests
}

// drawPairing gives dynamic quorum to two in 17 of the runs with random faults, and a witness store to one.
func (w *World) drawPairing() {
	w.pairing = w.opt.Pairing
	isSpecialRun := w.opt.Profile != NoProfile || w.opt.Pair != "" || w.isDrainRun
	if w.pairing != "" || isSpecialRun {
		return
	}
	switch share := w.opt.Seed % 17; {
	case share == 16:
		w.pairing = WithWitnessStore
	case w.isLivenessRun: // Its check assumes that the nodes keep their votes.
	case share == 3:
		w.pairing = WithWitness
	case share == 4:
		w.pairing = WithoutWitness
	}
}

// voters returns the latest set of voters in the log of a machine, committed or not.
func (m *machine) voters() []string {
	if m.world.pairing != "" {
		for _, e := range slices.Backward(m.disk.log) {
			if e.voters != nil {
				return e.voters
			}
		}
	}
	return m.world.names
}

// countsVoteOf reports whether a node is a voter according to the log of this machine.
func (m *machine) countsVoteOf(node string) bool {
	return m.world.pairing == "" || slices.Contains(m.voters(), node)
}

// mayLead reports whether a node stands for election. In runs without dynamic quorum the witness does, too.
func (m *machine) mayLead() bool {
	return m.world.pairing == "" || !m.witness && m.countsVoteOf(m.name)
}

// watchVotes runs the boot guard, and the leader's decisions about votes.
func (p *agentProcess) watchVotes() {
	p.guardBoot()
	if p.controller.isLeading() {
		p.controller.changeVotes()
	}
	p.world.afterAwake(votesInterval, &p.actor, p.watchVotes)
}

// votesView collects the input of votes.Decide from the leader's state and the latest heartbeats.
func (l *controller) votesView() votes.View {
	p, now := l.agent, l.agent.machine.clock()
	applied := func(node string) uint64 {
		if m := p.world.byName[node]; m != nil && p.heartbeats[m.index].msg != nil { // A witness store has no machine.
			return p.heartbeats[m.index].msg.Applied
		}
		return 0
	}
	v := votes.View{Self: p.machine.name, State: *p.state, Lease: p.timing.ExtendedLease,
		MayChange: l.voting.spacing.AllowsVoterChange(*p.state, applied, p.lease.LongestPromise(), now)}
	v.WitnessStore = lease.Voters{Names: p.machine.voters()}.WitnessStore()
	for _, m := range p.world.nodes {
		n := votes.Node{Slot: votes.Slot{Name: m.name, Voter: p.machine.countsVoteOf(m.name), Witness: m.witness,
			CaughtUp: applied(m.name) >= p.state.Voters.Index}, HeartbeatAge: now.Sub(l.scheduler.Since())}
		if h := p.heartbeats[m.index]; h.msg != nil {
			n.HeartbeatAge = now.Sub(h.at)
			n.Exiting, n.Store = h.msg.exiting, h.msg.report.Witness
			n.Shutdown, n.Waited = l.voting.requests.Progress(m.name, h.msg.Process, h.msg.report.Leaving, now)
			if n.HeartbeatAge < p.timing.Suspect {
				n.Responding = max(1, now.Sub(h.since))
			}
		}
		n.Steady = n.Responding > 500*time.Millisecond
		v.Nodes = append(v.Nodes, n)
	}
	return v
}

// changeVotes carries out the next promotion, demotion or leadership transfer, if one is due.
func (l *controller) changeVotes() {
	p, w := l.agent, l.agent.world
	plan := votes.Decide(l.votesView())
	l.voting.requests.Grant(plan.Dismiss)
	next := slices.Clone(p.machine.voters())
	switch {
	case plan.Demote == p.machine.name:
		w.violate("L1: the leader %s demotes itself", p.machine.name)
		return
	case plan.Transfer != "":
		w.log("%s transfers the leadership to %s", p.machine.name, plan.Transfer)
		w.send(p.machine, w.byName[plan.Transfer], func(peer *agentProcess) { peer.campaign(false) })
		return
	case plan.Promote != "":
		next = append(next, plan.Promote)
		slices.Sort(next)
		if lease.IsWitnessStore(plan.Promote) {
			p.raft.match[w.storeIndex()] = 0 // The previous store's acknowledgments do not count for this one.
		}
	case plan.Demote != "":
		next = slices.DeleteFunc(next, func(name string) bool { return name == plan.Demote })
	default:
		return
	}
	w.log("%s proposes the voters %v", p.machine.name, next)
	p.appendEntry(&entry{voters: next})
}

// shutDown hands over the node's groups and then its vote, as the real agent does, and powers the machine
// off. It then calls off.
func (p *agentProcess) shutDown(off func()) {
	w, m := p.world, p.machine
	w.log("%s shuts down", m.name)
	p.leaving = true
	p.wakeReconciler()
	groupsUntil := w.now + 45*time.Second
	votesUntil := time.Duration(0)
	dismissed := false
	var step func()
	step = func() {
		if votesUntil == 0 && (!p.state.OwnsAnyGroup(m.name) || w.now > groupsUntil) {
			votesUntil = w.now + votes.ShutdownWait
		}
		if dismissed || votesUntil != 0 && w.now > votesUntil {
			m.stopGracefully(func() { m.powerOff(); off() })
			return
		}
		if votesUntil != 0 && p.raft.leader != nil {
			w.send(m, p.raft.leader, func(peer *agentProcess) {
				if peer.raft.role != leading {
					return
				}
				granted := peer.controller.voting.requests.Request(m.name, strconv.Itoa(p.incarnation), peer.machine.clock())
				if granted {
					w.send(peer.machine, m, func(*agentProcess) { dismissed = true })
				}
			})
		}
		w.afterAwake(votesInterval, &p.actor, step)
	}
	step()
}

// rebootRepeatedly adds graceful reboots to the random faults, half of them after another machine has lost
// power.
func (w *World) rebootRepeatedly() {
	if w.faultsOff || w.isLivenessRun || w.isDrainRun {
		return
	}
	if m := w.randomNode(); m.up && w.chance(0.5) {
		m.powerOff()
		w.after(w.between(w.timing.Longest, 6*w.timing.Longest), nil, m.powerOn)
	}
	if p := w.randomNode().agent; p != nil && p.isRunning() && !p.leaving {
		p.shutDown(func() {
			if w.faultsOff {
				p.machine.powerOn()
				return
			}
			w.after(w.drawFaultDuration(), nil, p.machine.powerOn)
		})
	}
	w.after(w.between(2*w.timing.Longest, 8*w.timing.Longest), nil, w.rebootRepeatedly)
}

// hasNormalVoters reports whether the voters are those of a healthy cluster.
func (w *World) hasNormalVoters() bool {
	st := w.latestState()
	if w.pairing == WithWitnessStore {
		return w.hasNormalWitnessVote()
	}
	if w.pairing == WithoutWitness {
		return st.OnlyVoter() != "" && st.OnlyVoter() == votes.MainOwner(*st)
	}
	return len(st.Voters.Names) == len(w.nodes)
}

// awaitNormalVoters checks that the voters return to normal after the faults have ended.
func (w *World) awaitNormalVoters() {
	if w.pairing == "" {
		return
	}
	for end := w.now + 3*votes.RestoreAfter + 6*w.longestLease(); w.violation == nil && !w.hasNormalVoters(); {
		if w.now > end {
			w.violate("L1: the voters are still %v, or the witness vote is still held, long after the faults have ended",
				w.latestState().Voters.Names)
		}
		w.runUntil(w.now + time.Second)
	}
	w.awaitRecovery()
}
