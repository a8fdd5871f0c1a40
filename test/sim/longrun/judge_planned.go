package longrun

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// This file checks what the manual promises about planned work and about the restarts of a standby.

const (
	// plannedWorkBound is how long planned work may take while nothing is in its way.
	plannedWorkBound = 10 * time.Minute
	// standbyRestartPeriod is the time until a standby is restarted again, if that has not helped and the owner works.
	standbyRestartPeriod = 15 * time.Minute
)

// hasDefect reports whether anything is wrong with a member that could make a good version look bad.
func (n *node) hasDefect() bool {
	if !n.isIntact() || n.agent.leaving || n.stoppedManually || n.crashed {
		return true
	}
	if slices.ContainsFunc([]faultKind{probeBroken, reportsBroken, nodesShutOut}, n.has) {
		return true
	}
	hasStarted := n.process != nil && !n.process.stopping && n.world.now >= n.process.readyAt
	return hasStarted && n.respond(userPages) != correct
}

// checkPlannedWork checks that an administrator's drain lasts, and that planned work ends.
func (j *judge) checkPlannedWork() {
	p := j.pair
	for _, n := range p.members {
		if n.hasDefect() {
			j.defective = p.now
		}
		if !n.isDrainRequested {
			continue
		}

		// The cluster may cancel a drain whose move has failed, and reports that in an incident.
		j.workExcused = p.now
		if p.state.Nodes[n.name].Admin != cluster.AdminDrain {
			n.isDrainRequested = false
			if r := p.group().Rollback; r == nil || r.From != n.name || !r.CanceledDrain {
				p.violate("planned work: the administrator's drain of %s is undone", n.name)
			}
		}
	}

	// Somebody has to clear the failure of a cold standby, because nothing shows that it has been repaired.
	g := p.group()
	isWorking := p.state.Rolling.Current() != nil || g.ManualRestart.IsActive()
	if !isWorking || g.Recovery.HasPersistentFailure("") {
		j.workExcused = p.now
	}
	if p.now-max(j.workExcused, j.defective) > plannedWorkBound {
		p.violate("planned work: it has not ended after %s although nothing is in its way", plannedWorkBound)
		j.workExcused = p.now
	}
}

// watchDeployment checks the result of the deployment or sync that has just started.
func (j *judge) watchDeployment() {
	p := j.pair
	run, began := p.state.Rolling, p.now
	p.poll(time.Second, func() bool {
		d := p.state.LatestDeployment(groupName)
		if d == nil || d.Number != run.Deployment.Number {
			return false
		}
		if d.Sync == nil {
			p.fired[string(d.Result)] = true
		} else if d.Result == cluster.DeploymentSucceeded {
			p.fired[syncCompleted] = true
		}

		// A sync to the standby is called off if that standby gets the group first.
		isCalledOff := d.Sync != nil && !d.Sync.MovesGroup && p.group().Owner == run.Turns[0].Node
		isUndisturbed := j.defective < began-detectionTime && !isCalledOff
		if isUndisturbed && d.Result != cluster.DeploymentSucceeded {
			p.violate("planned work: a good version is rejected: %s", d.Failure)
		}

		if p.state.RunningDeployment() != nil { // The files belong to the next deployment already.
			return true
		}
		for _, turn := range run.Turns {
			lacksNewFiles := d.Result == cluster.DeploymentSucceeded && p.files[turn.Node] != p.uploaded
			lacksOldFiles := d.Result == cluster.DeploymentRolledBack && p.files[turn.Node] != p.replaced[turn.Node]
			if lacksNewFiles || lacksOldFiles {
				p.violate("planned work: the result is %s, but %s has other files", d.Result, turn.Node)
			}
		}
		return true
	})
}

// checkPlannedStop checks that planned work does not stop the only Tomcat that works.
func (j *judge) checkPlannedStop(n *node) {
	works := n.respond(probedPage) == correct && n.servedShare() > 0

	// The history is sampled once a second, so it lacks a recovery that has just happened.
	peerWorks := j.isRecent(n.peer().history.worked) || n.peer().respond(probedPage) == correct
	if works && n.peer().isOwner() && !peerWorks && !n.agent.leaving {
		j.pair.violate("planned work: the working standby %s is stopped although the owner does not work", n.name)
	}
}

// checkStandbyRestart checks the time since the previous restart, when the leader orders that of a standby.
func (j *judge) checkStandbyRestart(n *node) {
	p, h := j.pair, &n.history
	hasHelped := h.flawless > h.restarted+detectionTime
	hasOwnerWorked := j.troubled < h.restarted
	if since := p.now - h.restarted; since < standbyRestartPeriod && hasOwnerWorked && !hasHelped && h.restarted > 0 {
		p.violate("L5: the standby %s is restarted again after %s, although that has not helped", n.name, since.Round(time.Second))
	}
	h.restarted = p.now
}
