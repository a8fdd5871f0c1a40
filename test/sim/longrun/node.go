package longrun

import (
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

const (
	shutdownTimeout = 90 * time.Second // systemd's default
	rollingTimeout  = 15 * time.Minute // after which the administrator aborts a rolling run
)

// node is a server in the pair.
type node struct {
	server
	pair             *pair
	role             cluster.Role
	agent            *agent // of the latest boot
	boots            int
	bootedAt, downAt time.Duration
	rebooting        bool
	hasVIP           bool
	hasUploads       bool // The node has undeclared data. See reboot.go.
	stoppedManually  bool
	history          history

	isDrainRequested, isRestartRequested bool // by an administrator
}

func newNode(p *pair, name string, role cluster.Role) *node {
	n := &node{server: server{world: p.world, setup: &p.setup, name: name}, pair: p, role: role}
	n.onChange = func() { n.agent.notifyRunners() }
	return n
}

func (n *node) isOwner() bool { return n.pair.group().Owner == n.name }

// peer returns the other member.
func (n *node) peer() *node {
	if n == n.pair.members[0] {
		return n.pair.members[1]
	}
	return n.pair.members[0]
}

func (n *node) boot() {
	if n.up || n.rebooting || n.has(powerCut) {
		return
	}
	n.world.log("%s boots", n.name)
	n.up, n.crashed, n.stoppedManually = true, false, false
	n.boots++
	n.pair.judge.noteChange()
	n.bootedAt = n.world.now
	n.agent = startAgent(n)
}

func (n *node) powerOff() {
	if !n.up {
		return
	}
	p := n.pair
	p.log("%s is off", n.name)
	n.up, n.hasVIP, n.downAt = false, false, p.now
	n.end(n.process, false)
	if p.leader == n {
		p.leader = nil
	}
	p.after(p.config.Timing.ExtendedLease, func() { p.decisions.setAfter(0) })
}

// reboot shuts the node down gracefully and boots it again.
func (n *node) reboot() {
	a, w := n.agent, n.world
	if !n.up || a.leaving {
		return
	}
	a.leaving = true
	a.passes.setAfter(0)

	deadline := w.now + shutdownTimeout
	w.poll(time.Second, func() bool {
		if !a.isRunning() {
			return true
		}
		if n.isOwner() && w.now < deadline {
			return false
		}
		n.rebooting = true
		n.powerOff()
		w.after(rebootTime, func() { n.rebooting = false; n.boot() })
		return true
	})
}

// inject begins a fault and schedules its repair.
func (n *node) inject(f fault) {
	p := n.pair
	p.log("FAULT on %s: %s", n.name, f.kind)
	p.judge.noteFault(n, f.kind)
	n.beginFault(f.kind)

	repair := func() {}
	switch f.kind {
	case powerCut:
		n.powerOff()
		repair = n.boot
	case reboot:
		n.rebootWithUploads()
	case standbyStopped:
		if !n.isOwner() && n.process != nil {
			n.stoppedManually = true
			n.end(n.process, false)
		}
		repair = func() {
			if n.stoppedManually {
				n.stoppedManually = false
				n.start()
			}
		}
	case drain:
		n.drain()
		repair = n.resume
	case switchover:
		p.switchOver()
	case separation:
		repair = func() { p.endSeparation(f.lasts) }
	case rollingRun:
		p.startRollingRun()
	case goodRelease, badRelease, fileSync:
		n.release(f)
	case patchNight, patchWithoutReboot:
		n.patch(f.kind == patchNight)
	case manualRestart:
		n.restartService()
	}

	p.after(f.lasts, func() {
		if f.lasts > 0 {
			p.log("REPAIR on %s: %s", n.name, f.kind)
		}
		p.judge.noteRepair(f.kind)
		n.endFault(f.kind)
		repair()
	})
}

// endSeparation tells both members for how long they had no contact. The effect on leases is left to package sim.
func (p *pair) endSeparation(length time.Duration) {
	for _, n := range p.members {
		if n.process == nil || !n.peer().up {
			continue
		}
		if p.setup.replicates && length > membershipTimeout {
			n.process.missedSessions = true
		}
		n.agent.separations = map[string]time.Duration{n.peer().name: length}
		n.agent.passes.setAfter(0)
	}
}

// switchOver does what `hactl group move` does.
func (p *pair) switchOver() {
	before, deadline := p.group(), p.now+api.ConfirmationTimeout
	number := before.ConfirmationRequest.Number + 1
	p.poll(100*time.Millisecond, func() bool {
		if p.leader == nil || p.group().Epoch != before.Epoch || p.now > deadline {
			return true
		}

		move, refusal := scheduler.PlanConfirmedMove(p.state, p.view(), p.clock(), scheduler.Switchover{Group: groupName, Number: number})
		switch {
		case refusal == nil:
			p.commit(move)
		case !refusal.AwaitsConfirmation:
			p.log("the switchover is refused: %v", refusal)
		case p.group().ConfirmationRequest.Number < number:
			p.submit(cluster.RequestConfirmation{Group: groupName})
		}
		return refusal == nil || !refusal.AwaitsConfirmation
	})
}

// startRollingRun does what `hactl rolling run --reboot` does.
func (p *pair) startRollingRun() {
	if p.leader == nil || p.state.Rolling != nil {
		return
	}
	standby := p.members[0]
	if standby.isOwner() {
		standby = standby.peer()
	}
	p.submit(cluster.StartRollingRun{Run: &cluster.RollingRun{Command: []string{"reboot"}, Reboot: true, Requested: p.state.SuspendedNodes(),
		Turns: []cluster.RollingTurn{{Node: standby.name}, {Node: standby.peer().name}}}})

	since, deadline := p.clock(), p.now+rollingTimeout
	p.poll(time.Second, func() bool {
		if p.state.Rolling == nil || !p.state.Rolling.Since.Equal(since) {
			p.fired[rollingRunCompleted] = true
			return true
		}

		turn := p.state.Rolling.Current()
		if turn == nil || p.now > deadline {
			p.endRollingRun()
			return true
		}

		for _, n := range p.members {
			if n.name == turn.Node && n.up && turn.Step == cluster.RollingFree {
				next := *turn
				next.Step = cluster.RollingRunning
				p.submit(cluster.AdvanceRollingRun{Turn: next})
				n.reboot()
			}
		}
		return false
	})
}
