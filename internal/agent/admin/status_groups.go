package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/scheduler"
	"hacluster/internal/timefmt"
)

// failoverTargets returns the nodes to which each group could move now, or nil if this node is not the
// leader.
func (r *StatusReader) failoverTargets(st cluster.State) map[string][]scheduler.Target {
	if v, leads := r.Controller.View(); leads {
		return scheduler.Targets(st.Policy, st, v, r.Clock())
	}
	return nil
}

// groupStatuses returns the status of each group. s is the partly assembled status of the cluster, and notes
// are the scheduler's remarks on what it is waiting for.
func (r *StatusReader) groupStatuses(s api.Status, st cluster.State, heartbeatAges map[string]time.Duration,
	reports map[string]cluster.Report, notes []scheduler.Note) (out []api.GroupStatus) {
	c := r.currentConfig(st).config
	moves := latestMoves(st)
	outages := latestOutages(st)
	departures := latestDepartures(st)
	targets := r.failoverTargets(st)
	for _, g := range st.Policy.Groups {
		gs := groupStatus(g, st, c, heartbeatAges, reports, notes, s.Timing.Suspect)
		gs.Standbys = standbyStatuses(g, st, targets, !s.Stale)
		gs.Outage = outages[g.Name]
		impaired := gs.State != api.GroupOnline && gs.State != api.GroupOffline
		if gs.Why.Everywhere && impaired && noStandbyWarning(gs) == "" {
			gs.State = api.GroupPartial // The group is unhealthy on its owner, but other nodes handle requests.
		}
		if text := budgetNote(scheduler.FailoverBudgetAt(st, g, s.At)); text != "" && !gs.BackingOff && !gs.Offline {
			gs.Notes = append(gs.Notes, text)
		}
		gs.Notes = append(gs.Notes, failedStandbyNotes(g, gs, departures)...)
		lostQuorum := gs.Outage != nil && gs.Outage.Reason.Rule == cluster.RuleNoQuorum
		if lostQuorum && gs.Owner != "" && gs.Outage.Time.After(gs.Since) {
			gs.Since = gs.Outage.Time // The owner had to release the group while quorum was lost.
		}
		if e, ok := moves[g.Name]; ok {
			gs.Move = r.Controller.Moves.Status(e, reports[e.To].Groups[g.Name].Phases)
		}
		out = append(out, gs)
	}
	return out
}

// groupStatus returns the status of a group and its resources. The report of a node counts as stale if its last
// heartbeat is older than suspect.
func groupStatus(g cluster.GroupPolicy, st cluster.State, c config.Cluster, heartbeatAges map[string]time.Duration,
	reports map[string]cluster.Report, notes []scheduler.Note, suspect time.Duration) api.GroupStatus {
	gs := st.Groups[g.Name]
	out := api.GroupStatus{Name: g.Name, Owner: gs.Owner, Epoch: gs.Epoch, Phase: gs.Phase, Since: gs.Since, Why: gs.Why,
		Offline: gs.Offline, Plan: gs.Plan, BackingOff: gs.Failed}
	out.Why.Everywhere = g.RunsEverywhere()
	if gs.PinnedUntil.After(time.Now()) {
		out.Pinned = gs.PinnedUntil
	}
	assessment := cluster.Assess(g, &st, currentReports{reports, heartbeatAges, suspect})
	out.Availability, out.CausedBy = assessment.Availability, assessment.Resource
	kinds, addresses := resourceTypesAndVIPs(c, g.Name)
	out.Addresses = addresses
	out.Notes = groupNotes(g, st, reports, notes)
	for _, node := range st.PossibleOwners(g) {
		if !reports[node].Groups[g.Name].Blocked.IsZero() {
			out.Blocked = append(out.Blocked, node)
		}
		if reports[node].Groups[g.Name].StaleConfig {
			out.OutdatedOn = append(out.OutdatedOn, node)
		}
	}
	if gs.Owner != "" && !slices.Contains(st.PossibleOwners(g), gs.Owner) {
		out.OutdatedOn = append(out.OutdatedOn, gs.Owner) // It keeps the group until another node is ready.
	}
	var states []cluster.ResourceState // of the resources that should be online on the owner
	hung := false                      // whether one of them that clients need is hung
	for _, r := range g.Resources {
		nodes := []string{gs.Owner}
		if r.RunOn == cluster.RunOnEveryNode {
			nodes = st.PossibleOwners(g)
		}
		for _, node := range nodes {
			last, seen := heartbeatAges[node]
			rs := resourceStatus(g.Name, r.Name, node, reports[node], seen && last > suspect)
			rs.Type, rs.Optional = kinds[r.Name], g.IsOptional(r)
			switch {
			case node == gs.Owner && gs.OfflineResources[r.Name] && !gs.Offline:
				out.Notes = append(out.Notes, fmt.Sprintf("%s is offline, as an administrator wants it; to start it: "+
					"`hactl resource online %[1]s`", r.Name))
			case node != gs.Owner || !g.IsWantedOnline(gs, r.Name):
			case rs.Optional && (rs.State == cluster.StateFailed || rs.State == cluster.StateOffline ||
				rs.State == cluster.StateUnknown && rs.Health != cluster.HealthStarting):
				out.Notes = append(out.Notes, fmt.Sprintf("%s is %s on %s, and clients do not need it; to start it: "+
					"`hactl resource online %[1]s`", r.Name, rs.State, node))
			default:
				state := rs.State
				if state == cluster.StateUnknown && rs.Health == cluster.HealthStarting {
					// Another process started the resource, which may be handling requests already.
					state = cluster.StateOnlinePending
				}
				states = append(states, state)
				hung = hung || rs.Health == cluster.HealthHung && !rs.Optional
			}
			if node != "" || r.RunOn == cluster.RunOnOwner {
				out.Resources = append(out.Resources, rs)
			}
		}
	}
	out.State = groupState(gs, states, len(states) == len(g.Resources) && !hung)
	return out
}

// currentReports implements cluster.Reports. A report is current unless its heartbeat is older than maxAge.
type currentReports struct {
	reports map[string]cluster.Report
	ages    map[string]time.Duration
	maxAge  time.Duration
}

func (c currentReports) CurrentReport(node, group string) (cluster.GroupReport, bool) {
	report, received := c.reports[node]
	return report.Groups[group], received && c.ages[node] <= c.maxAge
}

// resourceTypesAndVIPs returns the type of each resource of a group by name, and the group's virtual IPs.
func resourceTypesAndVIPs(c config.Cluster, group string) (kinds map[string]string, addresses []string) {
	kinds = map[string]string{}
	for _, cg := range c.Groups {
		if cg.Name != group {
			continue
		}
		for _, r := range cg.Resources {
			kinds[r.Name] = string(r.Spec.Kind)
			if r.ResourcePolicy.Address {
				kinds[r.Name] = "address"
				addresses = append(addresses, r.Spec.Address.Addr().String())
			}
		}
	}
	return kinds, addresses
}

// resourceStatus returns the status of a resource according to a node's report. If the report is stale, the
// state is unknown.
func resourceStatus(group, name, node string, report cluster.Report, stale bool) api.ResourceStatus {
	rs := api.ResourceStatus{Group: group, Name: name, Node: node, State: cluster.StateOffline}
	r, known := report.Groups[group].Resources[name]
	switch {
	case node != "" && (!known || stale):
		rs.State = cluster.StateUnknown
	case known:
		rs.State, rs.Health, rs.Detail, rs.Since = r.State, r.Health, r.Detail.String(), r.Since
		if hint := api.HintFor(r.Detail); hint != "" {
			rs.Detail += "; " + hint
		}
		rs.MayStillRun = r.MayStillRun
	}
	return rs
}

// groupNotes returns the notes about a group, first those of the scheduler and then those from the nodes'
// reports.
func groupNotes(g cluster.GroupPolicy, st cluster.State, reports map[string]cluster.Report,
	notes []scheduler.Note) (out []string) {
	gs := st.Groups[g.Name]
	for _, note := range notes {
		if note.Group == g.Name && !gs.Failed { // A failed group gets its own note below.
			out = append(out, note.Message.Explain(nil))
		}
	}
	for _, node := range st.PossibleOwners(g) {
		report := reports[node].Groups[g.Name]
		if b := report.Blocked; !b.IsZero() &&
			!slices.ContainsFunc(out, func(n string) bool { return strings.Contains(n, b.Why.String()) }) {
			out = append(out, api.BlockedOn+node+": a human is needed: "+b.String())
		}
		if r := report.Drain; r != nil && !r.Done && r.Remaining > 0 {
			out = append(out, drainNote(node, r))
		}
	}
	if gs.Failed && !gs.Offline {
		text := gs.Why.Message.String()
		if !gs.RetryAt.IsZero() {
			text += "; it is tried again at " + timefmt.Timestamp(gs.RetryAt)
		}
		out = append(out, text+"; to try at once: `hactl group online "+g.Name+"`")
	}
	return out
}

// budgetNote states how many failovers a group has left, so that reaching the limit is no surprise. It
// returns "" if none has been used.
func budgetNote(b scheduler.FailoverBudget) string {
	if b.Used == 0 || b.Limit == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d failovers are left until %s (failover_threshold); further ones wait for the next "+
		"try of the group, unless a hot standby is ready", max(0, b.Limit-b.Used), b.Limit,
		timefmt.Timestamp(b.Until))
}

// standbyStatuses lists the standbys of a group. On the leader, their readiness comes from the scheduler's
// targets. On other nodes it is unknown.
func standbyStatuses(g cluster.GroupPolicy, st cluster.State, targets map[string][]scheduler.Target,
	leading bool) (out []api.StandbyStatus) {
	if leading {
		for _, sb := range targets[g.Name] {
			out = append(out, api.StandbyStatus{Node: sb.Node, Ready: sb.Why.IsZero(), Why: sb.Why, LastResort: sb.LastResort})
		}
		return out
	}
	for _, node := range st.PossibleOwners(g) {
		if node != st.Groups[g.Name].Owner {
			out = append(out, api.StandbyStatus{Node: node, Why: catalog.Quote("unknown")})
		}
	}
	return out
}

// groupState derives the state of a group, modeled on Windows Server Failover Clustering, from the states of
// the resources that should be online. complete means that these are all resources of the group and that none
// is hung.
func groupState(gs cluster.GroupState, states []cluster.ResourceState, complete bool) string {
	count := map[cluster.ResourceState]int{}
	for _, s := range states {
		count[s]++
	}
	switch {
	case gs.Offline && gs.Phase == cluster.PhaseUnowned:
		return api.GroupOffline // even if the group had failed before
	case gs.Offline:
		return api.GroupPending
	case gs.Failed || count[cluster.StateFailed] > 0:
		return api.GroupFailed
	case gs.Phase == cluster.PhaseReleasing:
		return api.GroupPending
	case gs.Phase == cluster.PhaseUnowned:
		return api.GroupOffline
	case count[cluster.StateUnknown] > 0:
		return api.GroupUnknown
	case count[cluster.StateOnline] < len(states):
		return api.GroupPending // A resource is starting or about to start.
	case complete:
		return api.GroupOnline
	case len(states) > 0:
		return api.GroupPartial
	}
	return api.GroupOffline
}

// drainNote describes the connections that are draining on a node.
func drainNote(node string, r *cluster.DrainReport) string {
	return fmt.Sprintf(api.DrainingNote+"%d connections on %s until %s", r.Remaining, node,
		timefmt.Timestamp(r.Until))
}
