package longrun

import (
	"maps"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// This file plays the parts that hactl and the agents have in planned work.

// A version is what the files of a member contain. It is named by the fault that it causes.
type version = faultKind

const (
	halfInstalled = faultKinds + iota
	oldVersion    // works
	goodVersion   // works too, like all later versions
)

const (
	installTime       = 3 * time.Second
	patchCommandTime  = 90 * time.Second
	patchReadyTimeout = 10 * time.Minute
	patchTurnTimeout  = 30 * time.Minute // after which hactl no longer waits for its turn
)

// releases holds the files of the members.
type releases struct {
	uploaded version
	files    map[string]version // by member
	replaced map[string]version // the files before the latest deployment or sync
	diskFull string             // the member on which new files cannot be installed
}

// followInstallOrder carries out a new order as soon as Tomcat is stopped.
func (a *agent) followInstallOrder() {
	p, n := a.pair, a.node
	order, exists := p.state.InstallOrderFor(n.name)
	if !exists || n.process != nil || order == a.installing {
		return
	}

	a.installing = order
	p.setFiles(n, halfInstalled)
	a.after(installTime, func() {
		a.installed = cluster.InstallReport{Number: order.Number}
		switch {
		case order.Previous:
			p.setFiles(n, p.replaced[n.name])
		case n.name == p.diskFull:
			a.installed.Error = "no space left on device"
		default:
			p.setFiles(n, p.uploaded)
		}
		p.judge.noteChange()
		a.passes.setAfter(0)
	})
}

func (p *pair) setFiles(n *node, v version) {
	if before := p.files[n.name]; before < faultKinds {
		n.endFault(before)
	}
	if v < faultKinds {
		n.beginFault(v)
	}
	p.files[n.name] = v
	n.filesVersion++
}

// startDeployment does what `hactl deploy` does.
func (p *pair) startDeployment(v version, options cluster.Deployment) (refusal catalog.Message) {
	options.Group, options.Resource, options.Files = groupName, serviceName, []cluster.DeployedFile{{Name: "shop.war"}}
	start, refusal := scheduler.PlanDeployment(p.state, p.view(), p.clock(), options)
	if refusal.IsZero() {
		p.commitDeployment(start, v)
	}
	return refusal
}

// startSync copies files from one member to the other, where they behave like version v.
func (p *pair) startSync(from, to string, v version) (refusal catalog.Message) {
	start, refusal := scheduler.PlanSync(p.state, p.view(), p.clock(), cluster.Deployment{Group: groupName,
		Files: []cluster.DeployedFile{{Name: "shop.war"}}, Sync: &cluster.Sync{From: from, Resources: []string{serviceName}}}, []string{to})
	if refusal.IsZero() {
		p.commitDeployment(start, v)
	}
	return refusal
}

func (p *pair) commitDeployment(start cluster.Proposal, v version) {
	p.uploaded, start.At = v, p.clock()
	p.commit(start)
	if !p.state.RunningDeployment().Reverts {
		p.replaced = maps.Clone(p.files)
	}
}

// release deploys a new version, or copies the files of the other member to n.
func (n *node) release(f fault) {
	p := n.pair
	if p.leader == nil {
		return
	}

	var refusal catalog.Message
	switch f.kind {
	case goodRelease:
		refusal = p.startDeployment(goodVersion+version(p.state.Index), cluster.Deployment{})
	case badRelease:
		refusal = p.startDeployment(f.badVersion(), cluster.Deployment{})
	case fileSync:
		refusal = p.startSync(n.peer().name, n.name, p.files[n.peer().name])
	}
	if !refusal.IsZero() {
		p.log("the request is refused: %s", refusal)
		return
	}
	p.judge.watchDeployment()
}

// badVersion returns what is wrong with a bad release. The time of the fault serves as the random number.
func (f fault) badVersion() version { return []version{brokenWAR, badEdit, probeBroken}[f.at%3] }

// restartService does what `hactl resource restart --node` does.
func (n *node) restartService() {
	p := n.pair
	if p.leader == nil {
		return
	}
	plan, refusal := scheduler.PlanManualRestart(p.state, p.view(), p.clock(), groupName, serviceName, n.name)
	if refusal != nil {
		p.log("the restart is refused: %v", refusal)
		return
	}

	plan.Proposal.At = p.clock()
	p.commit(plan.Proposal)
	n.isRestartRequested = true
	p.poll(time.Second, func() bool {
		n.isRestartRequested = p.group().ManualRestart.IsActive()
		return !n.isRestartRequested
	})
}

// patch does what `hactl node patch` does.
func (n *node) patch(reboots bool) {
	p, a := n.pair, n.agent
	if !n.up || a.patch.ID != "" {
		return
	}
	id, deadline := n.name+p.now.String(), p.now+patchTurnTimeout
	a.patch = cluster.PatchReport{Patch: cluster.Patch{ID: id, ReadyTimeout: patchReadyTimeout}, Reboot: reboots, Defers: true}
	a.after(time.Minute, func() { a.patch.Defers = false })

	var commandTime time.Duration
	p.poll(time.Second, func() (hasExited bool) {
		run, step := p.state.Rolling, cluster.RollingWaiting
		hasTurn := run.PatchedNode() == n.name && run.Patch.ID == id
		if hasTurn {
			step = run.Turns[0].Step
		}

		switch {
		case hasTurn && !run.Stopped.IsZero():
			p.after(administratorDelay, p.endRollingRun)
			hasExited = true
		case !hasTurn:
			a.patch.Step = cluster.RollingWaiting
			hasExited = commandTime > 0 || p.now > deadline || !a.isRunning()
			if commandTime > 0 {
				p.fired[patchCompleted] = true
			}
		case !a.isRunning(): // The leader completes the turn.
		case step == cluster.RollingFree:
			a.patch.Step = cluster.RollingRunning
		case step == cluster.RollingRunning:
			commandTime += time.Second
			if commandTime >= patchCommandTime {
				a.patch.Step = cluster.RollingRan
			}
		case step == cluster.RollingRan && reboots:
			n.reboot()
		}

		if hasExited {
			a.patch = cluster.PatchReport{}
		}
		if a.patch != a.report.Patch {
			a.passes.setAfter(0)
		}
		return hasExited
	})
}

// endRollingRun ends a run that has failed, and resumes the members that only the run has drained.
func (p *pair) endRollingRun() {
	p.log("the administrator ends the rolling run")
	p.submit(cluster.EndRollingRun{})
	for _, n := range p.members {
		if !n.isDrainRequested {
			n.resume()
		}
	}
}

// drain does what `hactl node drain` does.
func (n *node) drain() {
	p := n.pair
	if p.submit(cluster.SetNodeAdmin{Node: n.name, Admin: cluster.AdminDrain, OutlastsRun: true}).Applied {
		n.isDrainRequested = true
	}
}

// resume does what `hactl node resume` does. The administrator repeats a request that is refused.
func (n *node) resume() {
	p := n.pair
	if p.submit(cluster.SetNodeAdmin{Node: n.name, Admin: cluster.AdminUp, OutlastsRun: true}).Applied {
		n.isDrainRequested = false
	} else {
		p.after(time.Minute, n.resume)
	}
}
