package longrun

import (
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
)

const (
	commitTime = 5 * time.Millisecond
	// idleInterval is the longest time between two passes of a loop. The real loops run more often, so a missing
	// request for a wake-up does more harm here.
	idleInterval = 30 * time.Second
	// minLeadership is how long an owner leads before it hands the leadership over.
	minLeadership = 10 * time.Second
)

// pair is a cluster of two members and a witness.
type pair struct {
	*world
	releases
	setup     setup
	weak      Weakening
	config    config.Cluster
	webProbes []health.Spec // what the nodes send to each other
	state     cluster.State
	nodes     []*node
	members   []*node
	users     users
	judge     judge

	leader     *node // nil while there is none
	term       uint64
	committing bool
	decisions  alarm

	starts, moves int             // after the warm-up
	fired         map[string]bool // the causes and message codes of all commands and notes
	lastNote      string
}

// newPair boots a cluster and schedules the faults of a scenario.
func newPair(sc scenario, o Options) *pair {
	p := &pair{world: &world{trace: o.Trace}, setup: sc.setup, weak: o.Weak, fired: map[string]bool{}}
	p.log("%+v", sc.setup)
	p.files = map[string]version{"n1": oldVersion, "n2": oldVersion}
	p.users.world = p.world
	p.judge.watch(p)
	p.decisions = alarm{world: p.world, ring: p.decide}
	p.afterEvent = func() { p.users.sample(p.addressedServer()) }

	names := []string{"n1", "n2", "witness"}
	p.submit(cluster.InitCluster{ID: "sim", Cluster: "sim"})
	p.state = p.state.SetVoters(lease.Voters{Index: p.state.Index, Names: names})
	for i, role := range []cluster.Role{cluster.RoleMember, cluster.RoleMember, cluster.RoleWitness} {
		p.submit(cluster.UpsertNode{Node: names[i], Info: &cluster.NodeState{ID: names[i], Role: role}})
		p.nodes = append(p.nodes, newNode(p, names[i], role))
	}
	p.members = p.nodes[:2]
	p.applyConfig(sc.setup.configText())
	for _, n := range p.nodes {
		n.boot()
	}
	p.poll(p.config.Timing.Election(), func() bool { p.updateLeadership(); return false })

	p.after(warmUp, func() { p.starts, p.moves = 0, 0 })
	for _, f := range sc.faults {
		for i, n := range p.members {
			if f.on.includes(i) {
				p.after(warmUp+f.at, func() { n.inject(f) })
			}
		}
	}
	return p
}

func (p *pair) applyConfig(text string) {
	c, err := config.ParseCluster("cluster.toml", []byte(text),
		config.Environment{Members: []string{"n1", "n2"}, LeaseEnforcement: lease.Filter})
	if err != nil {
		panic(err) // The text is part of this package.
	}
	p.weak.applyTo(&c.Groups[0])
	p.config, p.webProbes = c, c.Groups[0].WebProbes(c.Groups[0].Resources[0])
	p.submit(cluster.ApplyConfig{BaseVersion: p.state.ConfigVersion, Text: text, Policy: new(c.Policy()),
		LeaseEnforcement: string(lease.Filter)})
}

func (p *pair) group() cluster.GroupState { return p.state.Groups[groupName] }

// addressedServer returns the server that has the virtual IP, or nil.
func (p *pair) addressedServer() *server {
	for _, n := range p.members {
		if n.hasVIP {
			return &n.server
		}
	}
	return nil
}

// updateLeadership elects a member. As in a real cluster, an owner hands the leadership to the other member, and what
// it had only in memory is lost.
func (p *pair) updateLeadership() {
	for _, n := range p.members {
		if !n.up || n == p.leader {
			continue
		}
		if p.leader != nil {
			isBetter := p.leader.isOwner() && p.group().Phase == cluster.PhaseOwned && !n.agent.leaving
			if !isBetter || p.clock().Sub(p.leader.agent.scheduler.Since()) < minLeadership {
				continue
			}
			p.leader.agent.scheduler.Step(scheduler.Leading{}, p.clock())
		}

		p.leader = n
		p.term++
		n.agent.scheduler.Step(scheduler.Leading{Term: p.term}, p.clock())
		n.agent.scheduler.Step(scheduler.CaughtUp{Term: p.term}, p.clock())
		p.decisions.setAfter(0)
	}
}

// observations returns what heartbeats would have told the leader.
func (p *pair) observations() scheduler.Observations {
	var expired []string
	for _, n := range p.members {
		if !n.up && p.now-n.downAt >= p.config.Timing.ExtendedLease {
			expired = append(expired, n.name)
		}
	}

	o := scheduler.Observations{Wall: p.clock(), Nodes: map[string]scheduler.Heartbeat{}, Cleared: p.clearedTakeovers()}
	for _, n := range p.nodes {
		h := scheduler.Heartbeat{At: p.clock(), Process: n.agent.report.BootID, Report: n.completeReport(), Expired: expired}
		if !n.up {
			h.At, h.Expired = clockBase.Add(n.downAt), nil
		}
		if h.Process != "" && (n.up || n.downAt > p.leader.bootedAt) {
			o.Nodes[n.name] = h
		}
	}
	return o
}

// clearedTakeovers returns since when the previous owner holds no lease, if the group was taken over.
func (p *pair) clearedTakeovers() map[string]time.Time {
	if p.group().TakeoverIndex == 0 {
		return nil
	}
	downAt := max(p.members[0].downAt, p.members[1].downAt)
	return map[string]time.Time{groupName: clockBase.Add(min(p.now, downAt+p.config.Timing.ExtendedLease))}
}

func (p *pair) view() scheduler.View {
	return p.leader.agent.scheduler.View(p.state, p.observations(), p.clock())
}

// decide runs the leader's scheduler once and commits its commands.
func (p *pair) decide() {
	if p.leader == nil || p.committing {
		return
	}
	out := p.leader.agent.scheduler.Step(scheduler.Evaluate{State: p.state, Observations: p.observations()}, p.clock())
	p.decisions.setAt(out.Wake)
	p.decisions.setAfter(idleInterval)

	for i, note := range out.Notes {
		code := string(note.Message.Code)
		p.recordCodes(note.Message)
		if i == 0 && code != p.lastNote {
			p.lastNote = code
			p.log("note: %s", note.Message)
		}
	}

	if len(out.Commands) > 0 {
		p.committing = true
		p.after(commitTime, func() {
			p.committing = false
			for _, c := range out.Commands {
				p.commit(c)
			}
		})
	}
}

// submit commits an administrator's command.
func (p *pair) submit(c cluster.Command) cluster.Result {
	return p.commit(cluster.Proposal{Command: c, At: p.clock()})
}

func (p *pair) commit(c cluster.Proposal) cluster.Result {
	before := p.group()
	p.state.Index++
	next, result := p.state.Apply(c)
	p.state = next
	if err := next.Check(); err != nil {
		p.violate("invalid state after %s: %v", c.Kind(), err)
	}

	if result.Applied {
		p.fired[string(c.Reason.Cause)] = true
		p.recordCodes(c.Reason.Message)
		for _, n := range p.members {
			if c.Reason.Cause == cluster.CauseStandby && c.Node() == n.name {
				p.judge.checkStandbyRestart(n)
			}
		}
		p.moves += int(p.group().Epoch - before.Epoch)
		if !c.Reason.Message.IsZero() {
			p.log("%s %s [%s]: %s", c.Kind(), c.Node(), c.Reason.Cause, c.Reason.Message)
		}
	}

	// The leader decides again before the nodes have reported on the new state.
	p.decisions.setAfter(0)
	for _, n := range p.nodes {
		if n.up {
			n.agent.passes.setAfter(commitTime)
		}
	}
	return result
}
