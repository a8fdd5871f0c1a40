package scheduler

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// firstResultTimeout is how long a planned move waits for the other nodes if nothing suggests that clients are shut out.
const firstResultTimeout = 5 * time.Second

// verify combines the checks that other nodes have made of a group. a is the group's assessment.
func (s *Snapshot) verify(g *cluster.GroupPolicy, a cluster.Assessment) cluster.Verification {
	return cluster.Verify(*g, &s.State, a, s, s.observers)
}

// hasLostAccess reports whether the planned move on trial has shut out the clients: a check from another node passed
// before the move and has now failed, and no client connects.
func (p *planner) hasLostAccess() bool {
	return p.verification.FailsRecheck && p.verification.JustifiesMoveTo(p.record.Trial.From) && p.hasSeenNoClient()
}

// hasSeenNoClient reports whether the owner would see clients that connect, and has seen none. After an announce command,
// clients and nodes may use the previous route or DNS record for any length of time.
func (p *planner) hasSeenNoClient() bool {
	hasVirtualIP := slices.ContainsFunc(p.group.Resources, func(res cluster.ResourcePolicy) bool { return res.Address })
	return hasVirtualIP && !p.group.Announce.IsSet() && !p.report.HasNewClients
}

// awaitsAccessCheck reports whether the planned move on trial, which works on its owner, waits for the other nodes.
func (p *planner) awaitsAccessCheck() bool {
	if !p.group.HasOutsideCheck {
		return false
	}
	isVerified := p.verification.State == cluster.Verified

	// The previous owner cannot check the virtual IP while it has connections to that address.
	if p.state.Drain != nil && !isVerified && p.hasSeenNoClient() {
		return true
	}

	// A check has failed after three attempts, each of which may take as long as a tolerated pause.
	if p.verification.AwaitsRecheck {
		limit := firstResultTimeout
		if p.hasSeenNoClient() {
			limit = unreachableDelay + 3*p.snap.Policy.PauseTolerance
		}
		return p.waitFor(timerArrived, p.owner, limit) > 0
	}

	// A witness may be in the network of the clients, so its result matters even if a member reaches the group.
	lacksResult := slices.ContainsFunc(p.placer.candidates, func(c *candidate) bool {
		matters := c.isWitness || c.name == p.record.Trial.From && !isVerified
		hasResult := slices.ContainsFunc(p.snap.observers, func(o cluster.Observer) bool {
			return o.Node == c.name && o.HasResult(p.group.Name, p.state.Epoch)
		})
		// A new leader may not have heard from the node yet. In a pair, the leadership moves during every trial.
		return matters && !hasResult && !p.snap.State.Nodes[c.name].Lost
	})
	return lacksResult && p.waitFor(timerArrived, p.owner, firstResultTimeout) > 0
}

// unreachableStandbyReason explains why other nodes can no longer reach a hot standby that is ready by its own account.
// It returns the zero Message if they can.
func (s *Snapshot) unreachableStandbyReason(g *cluster.GroupPolicy, node string) catalog.Message {
	if len(s.observers) == 0 || !s.Report(node, g.Name).Ready {
		return catalog.Message{}
	}

	// A broken application fails the checks from outside too, which says nothing about the network.
	for _, res := range g.Resources {
		if !g.IsOptional(res) && len(s.Report(node, g.Name).Resources[res.Name].FailedProbes) > 0 {
			return catalog.Message{}
		}
	}
	return cluster.VerifyStandby(g.Name, node, &s.State, s.observers)
}

// mainService returns the name of the first service that the clients of a group need, or "". It stands for the group
// when other nodes cannot reach the group.
func mainService(g *cluster.GroupPolicy) string {
	i := slices.IndexFunc(g.Resources, func(res cluster.ResourcePolicy) bool { return !res.Address && !g.IsOptional(res) })
	if i < 0 {
		return ""
	}
	return g.Resources[i].Name
}
