package sim

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

// After the one request for a restart, nothing but the cluster acts.
func TestClusterCompletesManualRestart(t *testing.T) {
	changeLeader := func(p *pair) { p.world.leader().transferLeadership("the scenario requires it") }
	breakOwner := func(p *pair) { p.owner().install(brokenConfiguration) }
	for _, c := range []struct {
		name                string
		standby             cluster.Standby
		fault               func(*pair) // as soon as the request is committed
		step                cluster.RestartStep
		moves, restarts, up bool
		alerts              bool
	}{
		{name: "no fault", standby: cold, step: cluster.RestartStopped, restarts: true, up: true},
		{name: "no fault", standby: hot, step: cluster.RestartStopped, moves: true, restarts: true, up: true},
		{name: "new leader", standby: cold, fault: changeLeader, step: cluster.RestartStopped, restarts: true, up: true},
		{name: "new leader", standby: hot, fault: changeLeader, step: cluster.RestartStopped, moves: true, restarts: true, up: true},
		{name: "owner lost", standby: cold, fault: func(p *pair) { p.owner().powerOff() },
			step: cluster.RestartCanceled, moves: true, up: true, alerts: true},
		{name: "standby lost", standby: hot, fault: func(p *pair) { p.standby().powerOff() },
			step: cluster.RestartCanceled, up: true, alerts: true},
		{name: "start fails", standby: cold, fault: breakOwner, step: cluster.RestartStopped, moves: true, up: true, alerts: true},
		{name: "start fails", standby: hot, fault: breakOwner, step: cluster.RestartStopped, moves: true, up: true, alerts: true},
		{name: "taken offline", standby: cold, step: cluster.RestartCanceled, fault: func(p *pair) {
			p.submit(cluster.SetGroupAdmin{Group: "g1", Resource: "service", Node: p.owner().name, Offline: true})
		}},
	} {
		t.Run(fmt.Sprintf("%s, %s", c.name, c.standby), func(t *testing.T) {
			w := newWorld(Options{Seed: 1, Pair: c.standby, TraceLines: 30})
			w.faultsOff, w.hasOwnLivenessCheck = true, true
			w.startupRange = [2]time.Duration{35 * time.Second, 45 * time.Second}
			p := &pair{t: t, world: w}
			p.run(3 * minute)
			node, leader, began, seq := p.owner(), w.leader(), w.now, w.latestState().Seq
			restart := func() cluster.ManualRestart { return w.latestState().Groups["g1"].ManualRestart }

			plan, refusal := scheduler.PlanManualRestart(*w.latestState(), leader.view(), leader.agent.machine.clock(), "g1", "service", "")
			if refusal != nil || plan.Outage != (c.standby == cold) {
				t.Fatalf("plan %+v, refusal %v", plan, refusal)
			}
			p.submit(plan.Proposal.Command)
			for !restart().IsActive() && w.now < began+time.Second && w.violation == nil {
				p.run(100 * time.Microsecond)
			}
			if c.fault != nil {
				c.fault(p)
			}

			secondsDown := 0
			for range 300 {
				p.run(time.Second)
				w.resetLivelockLimits()
				if !w.isGroupAvailable(0) {
					secondsDown++
				}
			}
			alerts := false
			for _, e := range w.latestState().Events {
				alerts = alerts || e.Seq > seq && e.Incident != nil && e.Incident.Notify
			}
			service := node.resources[w.resourceIndex("g1", "service")]
			restarts := service.present && service.startedAt > began && w.now-service.startedAt > 3*minute

			got := fmt.Sprintln(restart().Step, p.owner() != node, restarts, w.isGroupAvailable(0), alerts)
			want := fmt.Sprintln(c.step, c.moves, c.restarts, c.up, c.alerts)
			if got != want || w.violation != nil || c.standby == hot && secondsDown > 0 {
				t.Errorf("got %swant %sdown for %d s, violation %v\n%s", got, want, secondsDown, w.violation, w.Trace())
			}
		})
	}
}
