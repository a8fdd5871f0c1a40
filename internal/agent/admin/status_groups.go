package admin

import (
	"slices"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// failoverTargets returns the suitability of the standbys of each group, or nil if this node is not the
// leader.
func (r *StatusReader) failoverTargets(st cluster.State) map[string][]scheduler.Suitability {
	if v, leads := r.Controller.View(); leads {
		return scheduler.Standbys(st.Policy, st, v, r.Clock())
	}
	return nil
}

// groupStatuses returns the status of each group. s is the partly assembled status of the cluster, and notes
// are the scheduler's remarks on what it is waiting for.
func (r *StatusReader) groupStatuses(s api.Status, st cluster.State, heartbeatAges map[string]time.Duration,
	reports map[string]cluster.Report, notes []scheduler.Note) (out []api.GroupStatus) {
	c := r.currentConfig(st).config
	moves := latestMoves(st)
	outages := lastOutages(st)
	targets := r.failoverTargets(st)
	current := currentReports{reports, heartbeatAges, s.Timing.Suspect}
	observers := st.Observers(current.nodeReport)
	for _, g := range st.Policy.Groups {
		gs := groupStatus(g, st, c, heartbeatAges, reports, notes, s.Timing.Suspect)
		addVerification(&gs, g, &st, current, observers)
		gs.Standbys = standbyStatuses(g, st, targets, !s.Stale)
		for i := range gs.Standbys {
			standby := &gs.Standbys[i]
			standby.Cold = slices.ContainsFunc(g.Resources, g.IsColdService)
			standby.LastRan = findLastRun(st.Groups[g.Name], standby.Node)
			if standby.Cold && !standby.LastRan.IsZero() {
				standby.UpdatedSince = reports[standby.Node].Groups[g.Name].Files.UpdatedPrograms
			}
		}
		gs.Notes = append(gs.Notes, budgetNotes(gs, scheduler.FailoverBudgetAt(st, g, s.At))...)
		gs.Notes = append(gs.Notes, failedStandbyNotes(g, gs, st.Groups[g.Name].Recovery)...)
		if outage, found := outages[g.Name]; found {
			described := outage.Describe(s.At, nil)
			gs.LastOutage = &described
			if outage.Cause.Code == catalog.CauseLeaseExpired && gs.Owner != "" && outage.End.After(gs.Since) {
				gs.Since = outage.End // The owner had to release the group while quorum was lost.
			}
		}
		if !s.Stale { // Without a leader, an ongoing outage would be missing.
			gs.Uptime = st.Uptime(g.Name, s.At)
		}
		// Without a lease, an owner has stopped the group and cannot start it. Its report alone looks like a start.
		hasLostLease := s.Stale && gs.Owner == r.Node && r.Leases.Remaining() <= 0
		if hasLostLease && gs.Availability == cluster.Starting && !g.RunsEverywhere() {
			gs.Availability, gs.OwnerAvailability = cluster.Down, cluster.Down
		}
		gs.Mirrors = r.mirrorStatuses(st, g)
		gs.TrialFrom = st.Groups[g.Name].Recovery.Trial.From
		if e, ok := moves[g.Name]; ok {
			if reported := reports[e.To].Groups[g.Name].Move; reported.Seq == e.Seq {
				e.Took = reported.Took // The history follows a moment later.
			}
			gs.Move = new(api.NewMove(e))
		}
		out = append(out, gs)
	}
	return out
}

// findLastRun returns api.StandbyStatus.LastRan. The state records it only while the services are cold, so the previous owner of
// a group that was hot has no record.
func findLastRun(gs cluster.GroupState, node string) time.Time {
	_, hasFailed := gs.Recovery.Failures[node]
	if gs.LastRan[node].IsZero() && node == gs.LastOwner && !hasFailed {
		return gs.Since
	}
	return gs.LastRan[node]
}

// unknownGroupStatuses lists the configured groups without an owner or a state.
func (r *StatusReader) unknownGroupStatuses(st cluster.State) (out []api.GroupStatus) {
	for _, g := range st.Policy.Groups {
		_, addresses := resourceTypesAndVIPs(r.currentConfig(st).config, g.Name)
		out = append(out, api.GroupStatus{Name: g.Name, State: api.GroupUnknown, Phase: cluster.PhaseUnowned,
			Availability: cluster.Unknown, OwnerAvailability: cluster.Unknown, Addresses: addresses})
	}
	return out
}

// groupStatus returns the status of a group and its resources. The report of a node counts as stale if its last
// heartbeat is older than suspect.
func groupStatus(g cluster.GroupPolicy, st cluster.State, c config.Cluster, heartbeatAges map[string]time.Duration,
	reports map[string]cluster.Report, notes []scheduler.Note, suspect time.Duration) api.GroupStatus {
	gs := st.Groups[g.Name]
	out := api.GroupStatus{Name: g.Name, Owner: gs.Owner, Epoch: gs.Epoch, Phase: gs.Phase, Since: gs.Since, Why: gs.Why,
		Offline: gs.Offline, Plan: gs.Plan, Restart: gs.ManualRestart}
	out.Why.Everywhere = g.RunsEverywhere()
	if gs.PinnedUntil.After(time.Now()) {
		out.Pinned = gs.PinnedUntil
	}
	current := currentReports{reports, heartbeatAges, suspect}
	assessment := cluster.Assess(g, &st, current)
	out.Availability, out.CausedBy = assessment.Availability, assessment.Resource
	out.OwnerAvailability = assessment.Availability
	if assessment.Node != gs.Owner { // Another node handles requests better than the owner.
		out.OwnerAvailability = cluster.Unknown
		if report, ok := current.CurrentReport(gs.Owner, g.Name); ok {
			out.OwnerAvailability = cluster.AssessNode(g, gs, gs.Owner, report).Availability
		}
	}
	if report, ok := current.CurrentReport(assessment.Node, g.Name); ok && out.Availability == cluster.Down {
		out.Doubt = cluster.FindDoubt(g, gs, report)
	}
	kinds, addresses := resourceTypesAndVIPs(c, g.Name)
	out.Addresses, out.CheckedPages = addresses, listCheckedPages(c, g.Name)
	out.Notes = groupNotes(g, st, reports, notes)
	out.Hold = holdStatus(g, &st, c, reports)
	onOwner := reports[gs.Owner].Groups[g.Name]
	out.Sessions, out.SessionsLost = onOwner.Sessions, onOwner.SessionsLost
	for _, r := range g.Resources {
		if why := onOwner.Resources[r.Name].SessionError; why != "" {
			out.SessionError = why
		}
	}
	for _, node := range st.PossibleOwners(g) {
		if reports[node].Groups[g.Name].Sessions == cluster.SessionsLost { // The next owner must load them, too.
			out.Sessions = cluster.SessionsLost
		}
		if reports[node].Groups[g.Name].SessionsNeedSelftest {
			out.SessionsNeedSelftest = append(out.SessionsNeedSelftest, node)
		}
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
	dead := false                      // whether one of them that clients need is dead
	for _, r := range g.Resources {
		nodes := []string{gs.Owner}
		if r.RunOn == cluster.RunOnEveryNode {
			nodes = st.PossibleOwners(g)
		}
		for _, node := range nodes {
			last, seen := heartbeatAges[node]
			rs := resourceStatus(g.Name, r.Name, node, reports[node], seen && last > suspect)
			rs.Type, rs.Optional = kinds[r.Name], g.IsOptional(r)
			if node == gs.Owner && g.IsWantedOnline(gs, r.Name) && !isStoppedOptional(rs) {
				state := rs.State
				if state == cluster.StateUnknown && rs.Health == cluster.HealthStarting {
					// Another process started the resource, which may be handling requests already.
					state = cluster.StateOnlinePending
				}
				states = append(states, state)
				dead = dead || rs.Health == cluster.HealthDead && !rs.Optional
			}
			if node != "" || r.RunOn == cluster.RunOnOwner {
				out.Resources = append(out.Resources, rs)
			}
		}
	}
	out.State = groupState(gs, states, len(states) == len(g.Resources) && !dead)
	if out.Availability.IsAvailable() && !out.OwnerAvailability.IsAvailable() {
		out.State = api.GroupPartial // The group is unhealthy on its owner, but other nodes handle requests.
	}

	// A start that takes longer than the backoff is repeated without a wait, and therefore without a note.
	hasFailedEverywhere := gs.Recovery.Retries > 0 && gs.Recovery.Retries >= len(st.PossibleOwners(g))
	awaitsStep := slices.ContainsFunc(out.Notes, func(note catalog.Message) bool { return catalog.NextStepArgs(note) != nil })
	out.BackingOff = hasFailedEverywhere && out.Availability.IsUnavailable() || awaitsStep && out.State == api.GroupFailed

	if assessment.AwaitsAnnounce {
		out.State = api.GroupPending
		announce := reports[gs.Owner].Groups[g.Name].Announce.InEpoch(gs.Epoch)
		out.Notes = slices.Insert(out.Notes, 0, announce.Describe(gs.Owner))
	}
	return out
}

// isStoppedOptional reports whether a resource that clients do not need is neither online nor starting.
func isStoppedOptional(r api.ResourceStatus) bool {
	isUnknown := r.State == cluster.StateUnknown && r.Health != cluster.HealthStarting
	return r.Optional && (r.State == cluster.StateFailed || r.State == cluster.StateOffline || isUnknown)
}

// currentReports implements cluster.Reports. A report is current unless its heartbeat is older than maxAge.
type currentReports struct {
	reports map[string]cluster.Report
	ages    map[string]time.Duration
	maxAge  time.Duration
}

func (c currentReports) CurrentReport(node, group string) (cluster.GroupReport, bool) {
	report, ok := c.nodeReport(node)
	return report.Groups[group], ok
}

func (c currentReports) nodeReport(node string) (cluster.Report, bool) {
	report, received := c.reports[node]
	return report, received && c.ages[node] <= c.maxAge
}

// addVerification adds to the status of a group whether other nodes can reach it. A group that they cannot reach is down,
// whatever its owner reports.
func addVerification(out *api.GroupStatus, g cluster.GroupPolicy, st *cluster.State, current currentReports,
	observers []cluster.Observer) {
	v := cluster.Verify(g, st, cluster.Assess(g, st, current), current, observers).WithOpenAlert(g.Name, st)
	out.Verification = api.Verification{State: v.State, By: v.By, Since: v.Since, Summary: v.Summary(g.Name)}
	switch v.State {
	case cluster.Unreachable:
		out.Availability = cluster.Down
	case cluster.Doubtful:
		out.Availability = cluster.Impaired
	}
}

// listCheckedPages returns api.GroupStatus.CheckedPages. A query may contain a token.
func listCheckedPages(c config.Cluster, group string) (paths []string) {
	for _, g := range c.Groups {
		if g.Name != group {
			continue
		}
		for _, r := range g.Resources {
			for _, p := range r.Probes {
				if path := p.Path(); path != "" && !slices.Contains(paths, path) {
					paths = append(paths, path)
				}
			}
		}
	}
	return paths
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
		rs.Symptom, rs.FailedProbes, rs.SuspectProbes = r.Symptom, r.FailedProbes, r.SuspectProbes
		rs.MayStillRun = r.MayStillRun
		if r.RestartedExternally { // Probes are expected to fail during a start.
			rs.State, rs.Health, rs.Symptom = cluster.StateOnlinePending, cluster.HealthStarting, ""
		}
		if r.Finding != "" {
			rs.Detail += "; " + catalog.New(catalog.HangFinding, "finding", r.Finding).String()
		}
	}
	return rs
}

// groupNotes returns the notes about a group, first those of the scheduler and then those from the nodes'
// reports.
func groupNotes(g cluster.GroupPolicy, st cluster.State, reports map[string]cluster.Report,
	notes []scheduler.Note) (out []catalog.Message) {
	for _, note := range notes {
		if note.Group == g.Name {
			out = append(out, note.Message)
		}
	}
	for _, node := range st.PossibleOwners(g) {
		if r := reports[node].Groups[g.Name].Drain; r != nil && !r.Done && r.Remaining > 0 {
			out = append(out, catalog.New(catalog.NoteConnectionsDraining, "group", g.Name, "node", node, "count", r.Remaining,
				"until", r.Until))
		}
	}
	gs := st.Groups[g.Name]
	if waiting := reports[gs.Owner].Groups[g.Name].Held.Waiting; waiting > 0 {
		out = append(out, catalog.New(catalog.NoteConnectionsWaiting, "group", g.Name, "node", gs.Owner, "count", waiting))
	}
	if why := reports[gs.Owner].Groups[g.Name].SessionsLost; why != "" {
		out = append(out, catalog.New(catalog.SessionsNotMoved, "node", gs.Owner).With(catalog.Quote(why)))
	}
	if gs.Recovery.Trial.From != "" && gs.Phase == cluster.PhaseOwned {
		out = append(out, catalog.New(catalog.NoteStartUnverified, "group", g.Name, "drained", gs.Recovery.Trial.From))
	}
	return out
}

// budgetNotes names failover_threshold while that limit delays a failover, and otherwise returns nil.
func budgetNotes(g api.GroupStatus, b scheduler.FailoverBudget) []catalog.Message {
	awaitsFailover := slices.ContainsFunc(g.Notes, func(note catalog.Message) bool {
		return note.Code == catalog.WaitRetry && note.Args["to"] != g.Owner
	})
	if !awaitsFailover || b.Used < b.Limit {
		return nil
	}
	return []catalog.Message{catalog.New(catalog.NoteFailoversLeft, "group", g.Name, "left", 0, "limit", b.Limit, "until", b.Until)}
}

// suitabilityNames holds the values of api.StandbyStatus.Suitability.
var suitabilityNames = map[scheduler.Level]string{
	scheduler.Impossible:  "impossible",
	scheduler.Reserved:    "reserved",
	scheduler.Doubtful:    "doubtful",
	scheduler.NoWorse:     "no-worse",
	scheduler.Untested:    "untested",
	scheduler.SeenWorking: "seen-working",
}

// standbyStatuses lists the standbys of a group. On the leader, their readiness comes from the scheduler's
// targets. On other nodes it is unknown.
func standbyStatuses(g cluster.GroupPolicy, st cluster.State, targets map[string][]scheduler.Suitability,
	leading bool) (out []api.StandbyStatus) {
	if leading {
		for _, sb := range targets[g.Name] {
			out = append(out, api.StandbyStatus{Node: sb.Node, Ready: sb.IsReady(), Why: sb.Why, Suitability: suitabilityNames[sb.Level],
				OlderFiles: sb.Obstacles.Find(scheduler.OlderFiles).Why})
		}
		return out
	}
	for _, node := range st.PossibleOwners(g) {
		if node != st.Groups[g.Name].Owner {
			out = append(out, api.StandbyStatus{Node: node, Why: catalog.New(catalog.NoteStandbyUnknown, "node", node)})
		}
	}
	return out
}

// groupState derives the state of a group, modeled on Windows Server Failover Clustering, from the states of
// the resources that should be online. complete means that these are all resources of the group and that none
// is dead.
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
	case count[cluster.StateFailed] > 0:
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
