package sim

import (
	"slices"
	"strconv"
	"time"

	"hacluster/raft/votes"
)

// Package votes makes the decisions about dynamic quorum. The code below carries them out, as packages agent
// and controller do in production.

// Pairing selects a cluster of two members with dynamic quorum.
type Pairing string

const (
	WithWitness    Pairing = "with-witness"
	WithoutWitness Pairing = "without-witness"
)

const votesEvery = 250 * time.Millisecond

// voting holds the leader's dynamic quorum state for one term.
type voting struct {
	spacing  votes.Spacing
	requests votes.ShutdownRequests
}

// drawPairing gives dynamic quorum to one in eight of the runs with random faults.
func (w *World) drawPairing() {
	w.pairing = w.opt.Pairing
	if w.pairing == "" && w.opt.Profile == NoProfile && !w.living && !w.moving {
		w.pairing = map[uint64]Pairing{3: WithWitness, 4: WithoutWitness}[w.opt.Seed%17]
	}
}

// voters returns the latest set of voters in the log of a machine, committed or not.
func (m *machine) voters() []string {
	if m.w.pairing != "" {
		for _, e := range slices.Backward(m.disk.log) {
			if e.voters != nil {
				return e.voters
			}
		}
	}
	return m.w.names
}

// countsVoteOf reports whether a node is a voter according to the log of this machine.
func (m *machine) countsVoteOf(node string) bool {
	return m.w.pairing == "" || slices.Contains(m.voters(), node)
}

// mayLead reports whether a node stands for election. In runs without dynamic quorum the witness does, too.
func (m *machine) mayLead() bool { return m.w.pairing == "" || !m.witness && m.countsVoteOf(m.name) }

// watchVotes runs the boot guard, and the leader's decisions about votes.
func (p *proc) watchVotes() {
	p.guardBoot()
	if p.raft.role == leading && !p.lead.Since().IsZero() && !p.held() {
		p.lead.changeVotes()
	}
	p.w.timer(votesEvery, &p.actor, p.watchVotes)
}

// isHeldByBootGuard reports whether the boot guard keeps this agent from taking a lease.
func (p *proc) held() bool {
	return !p.ready && !p.mayStart && votes.Partner(*p.state, p.m.name) != ""
}

// guardBoot queries the other member. No run forces the quorum, so the guard must never find a newer history.
func (p *proc) guardBoot() {
	w := p.w
	partner := w.byName[votes.Partner(*p.state, p.m.name)]
	if partner == nil || len(p.m.voters()) != 1 || p.raft.applied < uint64(len(p.m.disk.log)) {
		return
	}
	var seen votes.Observation
	if q := partner.proc; q != nil && q.runs() && !w.apart(p.m, partner) && !w.apart(partner, p.m) {
		history := votes.HistoryOf(*q.state)
		seen.History = &history
	}
	switch p.bootGuard.Observe(votes.HistoryOf(*p.state), seen, p.m.clock()) {
	case votes.Proceed:
		p.mayStart = true
		p.lead.kick()
	case votes.Superseded:
		w.broken("L1: the boot guard stops %s although the quorum was never forced", p.m.name)
	}
}

func (l *controller) votesView() votes.View {
	p, now := l.p, l.p.m.clock()
	applied := func(node string) uint64 {
		if h := p.heard[p.w.byName[node].i]; h.beat != nil {
			return h.Applied
		}
		return 0
	}
	v := votes.View{Self: p.m.name, State: *p.state, Lease: p.timing.Patient,
		MayChange: l.voting.spacing.Allows(*p.state, applied, p.lease.LongestPromise(), now)}
	for _, m := range p.w.nodes {
		n := votes.Node{Slot: votes.Slot{Name: m.name, Voter: p.m.countsVoteOf(m.name), Witness: m.witness,
			CaughtUp: applied(m.name) >= p.state.Voters.Index}, HeartbeatAge: now.Sub(l.Since())}
		if h := p.heard[m.i]; h.beat != nil {
			n.HeartbeatAge, n.Exiting = now.Sub(h.at), h.exiting
			n.Shutdown, n.Waited = l.voting.requests.Progress(m.name, h.Process, h.report.Leaving, now)
			if n.HeartbeatAge < p.timing.Suspect {
				n.Responding = max(1, now.Sub(h.since))
			}
		}
		n.Steady = n.Responding > 500*time.Millisecond
		v.Nodes = append(v.Nodes, n)
	}
	return v
}

func (l *controller) changeVotes() {
	p, w := l.p, l.p.w
	plan := votes.Decide(l.votesView())
	l.voting.requests.Grant(plan.Dismiss)
	next := slices.Clone(p.m.voters())
	switch {
	case plan.Demote == p.m.name:
		w.broken("L1: the leader %s demotes itself", p.m.name)
		return
	case plan.Transfer != "":
		w.log("%s transfers the leadership to %s", p.m.name, plan.Transfer)
		w.send(p.m, w.byName[plan.Transfer], func(q *proc) { q.campaign(false) })
		return
	case plan.Promote != "":
		next = append(next, plan.Promote)
		slices.Sort(next)
	case plan.Demote != "":
		next = slices.DeleteFunc(next, func(name string) bool { return name == plan.Demote })
	default:
		return
	}
	w.log("%s proposes the voters %v", p.m.name, next)
	p.appendEntry(&entry{voters: next})
}

// shutDown hands over the node's groups and then its vote, as the real agent does, and powers the machine
// off. It then calls off.
func (p *proc) shutDown(off func()) {
	w, m := p.w, p.m
	w.log("%s shuts down", m.name)
	p.leaving = true
	p.kickAct()
	groupsUntil, votesUntil, dismissed := w.now+45*time.Second, time.Duration(0), false
	var step func()
	step = func() {
		if votesUntil == 0 && (!p.state.OwnsAnyGroup(m.name) || w.now > groupsUntil) {
			votesUntil = w.now + votes.ShutdownWait
		}
		if dismissed || votesUntil != 0 && w.now > votesUntil {
			m.stop(func() { m.powerOff(); off() })
			return
		}
		if votesUntil != 0 && p.raft.leader != nil {
			w.send(m, p.raft.leader, func(q *proc) {
				if q.raft.role == leading && q.lead.voting.requests.Request(m.name, strconv.Itoa(p.boot), q.m.clock()) {
					w.send(q.m, m, func(*proc) { dismissed = true })
				}
			})
		}
		w.timer(votesEvery, &p.actor, step)
	}
	step()
}

// rebootRepeatedly adds graceful reboots to the random faults, half of them after another machine has lost
// power.
func (w *World) rebootOften() {
	if w.quiet || w.living || w.moving {
		return
	}
	if m := w.node(); m.up && w.chance(0.5) {
		m.powerOff()
		w.after(w.between(w.timing.Longest, 6*w.timing.Longest), nil, m.powerOn)
	}
	if p := w.node().proc; p != nil && p.runs() && !p.leaving {
		p.shutDown(func() {
			if w.quiet {
				p.m.powerOn()
				return
			}
			w.after(w.long(), nil, p.m.powerOn)
		})
	}
	w.after(w.between(2*w.timing.Longest, 8*w.timing.Longest), nil, w.rebootOften)
}

// hasNormalVoters reports whether the voters are those of a healthy cluster.
func (w *World) votesSettled() bool {
	st := w.latest()
	if w.pairing == WithoutWitness {
		return st.OnlyVoter() != "" && st.OnlyVoter() == votes.MainOwner(*st)
	}
	return len(st.Voters.Names) == len(w.nodes)
}

// awaitNormalVoters checks that the voters return to normal after the faults have ended.
func (w *World) settleVotes() {
	if w.pairing == "" {
		return
	}
	for end := w.now + 3*votes.RestoreAfter + 6*w.longest(); w.fail == nil && !w.votesSettled(); {
		if w.now > end {
			w.broken("L1: the voters are still %v long after the faults have ended", w.latest().Voters.Names)
		}
		w.run(w.now + time.Second)
	}
	w.settleDown()
}
