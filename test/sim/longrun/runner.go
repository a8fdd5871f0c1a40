package longrun

import (
	"context"
	"errors"
	"strconv"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// runner connects the Machine of a resource to a model of its driver, as package runner does. A resource other than
// Tomcat and the virtual IP never starts.
type runner struct {
	agent    *agent
	node     *node
	resource config.Resource
	instance *reconcile.Instance
	machine  *reconcile.Machine
	call     uint64   // the driver call in progress, or 0
	probed   *process // the latest process for which probes were started
	probers  []*prober
}

func newRunner(a *agent, inst *reconcile.Instance) *runner {
	res := inst.Settings.(settings).Resource
	return &runner{agent: a, node: a.node, resource: res, instance: inst, machine: reconcile.NewMachine(
		reconcile.MachineConfig{Policy: res.ResourcePolicy, Probes: res.Probes, HungTimeout: res.HungTimeout})}
}

// step passes an event to the Machine and carries out the effects.
func (r *runner) step(e reconcile.Event) {
	a, now := r.agent, r.node.world.clock()
	out := r.machine.Step(e, now, r.node.isOwner())
	if call := r.call; out.Cancel && call != 0 {
		r.call = 0
		a.after(0, func() { r.step(reconcile.CallReturned{Call: call, Err: errors.New("canceled")}) })
	}
	if out.Call.Number != 0 {
		r.callDriver(out.Call)
	}
	if out.CheckProbes {
		for _, pr := range r.probers {
			pr.checks.setAfter(0)
		}
	}
	if out.InspectThreads != 0 {
		r.inspectThreads(out.InspectThreads)
	}
	if out.Query != 0 {
		a.after(time.Millisecond, func() { r.queryStatus(out.Query) })
	}
	if !out.Wake.IsZero() {
		a.after(out.Wake.Sub(now), func() { r.step(reconcile.Tick{}) })
	}
	if out.Accepted || out.Reconcile || !out.Failure.IsZero() {
		a.passes.setAfter(0)
	}
}

func (r *runner) callDriver(c reconcile.Call) {
	n, p := r.node, r.node.pair
	r.call = c.Number
	finishAfter := func(d time.Duration, err error) {
		r.agent.after(d, func() {
			if r.call == c.Number {
				r.call = 0
				r.step(reconcile.CallReturned{Call: c.Number, Err: err})
			}
		})
	}
	isStart := c.Kind == reconcile.ActStart

	switch {
	case r.resource.Address:
		if !isStart {
			p.judge.checkInterruption(n)
		} else if n.peer().hasVIP {
			p.violate("S1: both members have the virtual IP")
		}
		n.hasVIP = isStart
		finishAfter(time.Millisecond, nil)

	case r.resource.Name != serviceName && isStart:
		finishAfter(time.Second, errors.New("the unit has failed"))

	case r.resource.Name != serviceName:
		finishAfter(time.Millisecond, nil)

	case isStart: // The driver waits until Tomcat has logged the end of its startup.
		if p.files[n.name] == halfInstalled {
			p.violate("planned work: Tomcat starts with incomplete files on %s", n.name)
		}
		p.starts++
		n.stoppedManually = false
		n.start()
		started := n.process
		p.poll(time.Second, func() bool {
			switch {
			case started.ended:
				finishAfter(0, errors.New("the Tomcat process exited"))
			case p.now >= started.readyAt:
				finishAfter(0, nil)
			case p.now-started.startedAt >= r.machine.StartLimit().Idle:
				finishAfter(0, context.DeadlineExceeded)
			default:
				return false
			}
			return true
		})

	default:
		takes := 10 * time.Millisecond
		n.crashed = false
		if running := n.process; running != nil {
			p.log("%s: %s Tomcat", n.name, c.Kind)
			p.judge.checkStop(n)
			if c.Kind == reconcile.ActKill {
				p.judge.checkKill(n)
			}
			if c.Kind == reconcile.ActStop && running.hung {
				takes = shutdownTimeout
			} else if c.Kind == reconcile.ActStop {
				takes = stopTime
			}
			running.stopping = true
			p.after(takes, func() { n.end(running, false) })
		}
		finishAfter(takes, nil)
	}
}

// queryStatus tells the Machine what the operating system reports now.
func (r *runner) queryStatus(query uint64) {
	n := r.node
	var st resources.Status
	switch {
	case r.resource.Address:
		st.Running = n.hasVIP
	case r.resource.Name != serviceName:
	case n.process == nil:
		st = resources.Status{Failed: n.crashed, ManualStop: n.stoppedManually}
	default:
		st = resources.Status{Running: true, Since: clockBase.Add(n.process.startedAt)}
		if n.world.now < n.process.readyAt {
			break
		}
		logDeployment := func(application string, hasFailed bool) {
			if hasFailed {
				st.FailedDeployments = append(st.FailedDeployments, resources.FailedDeployment{Application: application})
			} else {
				st.Deployed = append(st.Deployed, application)
			}
		}
		logDeployment("shop", n.process.notDeployed)
		if n.setup.reports != noReports {
			logDeployment("reports", n.has(reportsNotDeployed))
		}
	}
	r.step(reconcile.StatusReceived{Query: query, Status: st})
	r.agent.passes.setAfter(0)
	r.startProbes()
}

// observe returns the resource's input for a pass.
func (r *runner) observe() reconcile.Observation {
	o := r.machine.Observe(r.node.world.clock())
	o.Resource.SinceWall = o.Resource.Since
	if !r.resource.Address && r.resource.RunOn == cluster.RunOnOwner && r.machine.IsStopped() {
		o.Resource.Fingerprint = strconv.Itoa(r.node.filesVersion)
	}
	return o
}
