package reporting

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// inspector finds out what is wrong in the cluster, for incident.Track. No placement depends on its results.
type inspector struct {
	snap           *scheduler.Situation
	stranded       map[string]catalog.Message // by group, why no node can take it
	hasQuorumAlert bool                       // a node has alerted the receivers to a loss of quorum, and is still recovering
	nodes          []string                   // the sorted names of all nodes
	members        []string                   // the sorted names of the nodes other than witnesses
	open           map[incident.Key]*incident.Incident

	findings   []incident.Finding
	found      map[incident.Key]bool
	unobserved map[incident.Key]bool
	update     cluster.UpdateIncidents // the changes are added last
	wake       time.Time               // on the wall clock
}

// trackIncidents returns the update that makes the open incidents equal to what is wrong, if one is needed, and the
// wall-clock time at which to call it again, or zero.
func trackIncidents(snap *scheduler.Situation) ([]cluster.Proposal, time.Time) {
	ins := newInspector(snap)
	ins.inspectQuorumLoss()
	for i := range snap.Groups {
		if gs, exists := snap.State.Groups[snap.Groups[i].Name]; exists {
			ins.inspectGroup(&snap.Groups[i], gs)
		}
	}
	ins.inspectPatches()
	ins.inspectBlockedMoves()
	ins.keepStalledPatches()
	ins.inspectDataLeftBehind()
	ins.inspectNodes()
	ins.nameChangedFiles()

	changes, wake := incident.Track(snap.State.Incidents, incident.Input{
		Findings:       ins.findings,
		Unobserved:     ins.unobserved,
		PauseTolerance: snap.Policy.PauseTolerance,
		LeaderSince:    snap.View.Wall.Add(snap.View.LeaderSince.Sub(snap.Now)),
		Now:            snap.View.Wall,
	})
	ins.wakeAt(wake)
	ins.update.Changes = changes
	changesHistory := len(ins.update.FirstAvailable) > 0 || len(ins.update.Planned) > 0
	if len(changes) == 0 && len(ins.update.Recorded) == 0 && ins.update.QuorumLoss == nil && !changesHistory {
		return nil, ins.wake
	}
	return []cluster.Proposal{{Command: ins.update, At: snap.View.Wall, By: snap.View.Self}}, ins.wake
}

func newInspector(snap *scheduler.Situation) *inspector {
	log := &snap.State.Incidents
	ins := &inspector{
		snap:       snap,
		nodes:      slices.Sorted(maps.Keys(snap.State.Nodes)),
		stranded:   map[string]catalog.Message{},
		open:       make(map[incident.Key]*incident.Incident, len(log.Open)),
		found:      map[incident.Key]bool{},
		unobserved: map[incident.Key]bool{},
		update:     cluster.UpdateIncidents{Revision: log.Revision},
	}
	for i := range log.Open {
		ins.open[log.Open[i].Key()] = &log.Open[i]
	}
	for _, o := range snap.Omitted {
		if o.Maintenance == nil {
			ins.stranded[o.Group] = o.Why
		}
	}
	for _, node := range ins.nodes {
		if snap.State.Nodes[node].Role != cluster.RoleWitness {
			ins.members = append(ins.members, node)
			ins.hasQuorumAlert = ins.hasQuorumAlert || snap.IsReachable(node) && snap.View.Nodes[node].Report.SentQuorumAlert
		}
	}
	return ins
}

func groupKey(code catalog.Code, group string) incident.Key {
	return incident.Key{Code: code, Subject: incident.Subject{Group: group}}
}

func nodeKey(code catalog.Code, node string) incident.Key {
	return incident.Key{Code: code, Subject: incident.Subject{Node: node}}
}

func groupNodeKey(code catalog.Code, group, node string) incident.Key {
	return incident.Key{Code: code, Subject: incident.Subject{Group: group, Node: node}}
}

func resourceKey(code catalog.Code, group, resource, node string) incident.Key {
	return incident.Key{Code: code, Subject: incident.Subject{Group: group, Resource: resource, Node: node}}
}

// newFinding returns a finding for a key. See catalog.NewArgs for the arguments.
func newFinding(key incident.Key, cause catalog.Message, namesAndValues ...any) incident.Finding {
	c := incident.New(key.Code, key.Subject, namesAndValues...)
	c.Cause = cause
	return incident.Finding{Condition: c}
}

// add lists a finding, and mutes it if maintenance mode or the alert about a loss of quorum covers it.
func (ins *inspector) add(f incident.Finding) {
	// Downtime that no owner measures is recorded immediately, because short periods would otherwise never add up.
	if f.Since.IsZero() && f.Kind().RaiseAfter > 0 && len(f.Periods) == 0 {
		f.Since = ins.snap.ObservedSince(f.Key())
	}

	about := f.Subject
	if f.Kind().ExpectedInMaintenance && ins.snap.State.Maintenance.Covering(about.Group, about.Resource, about.Node) != nil {
		f.Muted = true
	}
	if ins.hasQuorumAlert && f.Kind().Severity != catalog.Critical {
		f.Muted = true // The nodes and services are probably still coming back.
	}
	ins.findings = append(ins.findings, f)
	ins.found[f.Key()] = true
}

// withNextStep adds to a finding what the recovery policy does next for its group, and when.
func (ins *inspector) withNextStep(f incident.Finding) incident.Finding {
	for _, note := range ins.snap.Notes {
		if note.Group != f.Subject.Group {
			continue
		}
		if args := catalog.NextStepArgs(note.Message); args != nil {
			maps.Copy(args, f.Args)
			f.Args = args
		}
	}
	return f
}

// active returns the incident with the key if its condition was present when it was last checked, or nil.
func (ins *inspector) active(key incident.Key) *incident.Incident {
	if in := ins.open[key]; in != nil && in.IsActive() {
		return in
	}
	return nil
}

// keep leaves an incident as it is, because its condition cannot be checked now.
func (ins *inspector) keep(key incident.Key) {
	if ins.active(key) != nil {
		ins.unobserved[key] = true
	}
}

// isListed reports whether the incident with the key has been found or kept in this inspection.
func (ins *inspector) isListed(key incident.Key) bool { return ins.found[key] || ins.unobserved[key] }

// foundEnd returns the end that this inspection has found for an incident, or else the current time.
func (ins *inspector) foundEnd(key incident.Key) time.Time {
	for _, f := range ins.findings {
		if f.Key() == key && !f.End.IsZero() {
			return f.End
		}
	}
	return ins.snap.View.Wall
}

// hasPassed reports whether a delay that began at a wall-clock time is over. If not, it requests another decision for
// that moment.
func (ins *inspector) hasPassed(since time.Time, delay time.Duration) bool {
	const clockDifference = time.Second // The time may come from another node.
	if ins.snap.IsWaitPending(since.Add(delay), delay+clockDifference) {
		ins.wakeAt(since.Add(delay))
		return false
	}
	return true
}

func (ins *inspector) wakeAt(wall time.Time) {
	if !wall.IsZero() && (ins.wake.IsZero() || wall.Before(ins.wake)) {
		ins.wake = wall
	}
}

// recorded returns what counts as recorded for a group, including the changes of this inspection.
func (ins *inspector) recorded(group string) cluster.Recorded {
	if recorded, changed := ins.update.Recorded[group]; changed {
		return recorded
	}
	return ins.snap.State.Groups[group].RecordedInEpoch()
}

// markRecorded changes what counts as recorded for a group.
func (ins *inspector) markRecorded(group string, change func(*cluster.Recorded)) {
	recorded := ins.recorded(group)
	change(&recorded)
	if ins.update.Recorded == nil {
		ins.update.Recorded = map[string]cluster.Recorded{}
	}
	ins.update.Recorded[group] = recorded
}

// absenceAlertDelay is how long an expected absence of a node or a service may last before it is notified. A restart
// or a reboot takes less.
const absenceAlertDelay = time.Minute

// inspectNodes finds the problems of the nodes themselves. It must run after inspectGroup.
func (ins *inspector) inspectNodes() {
	for _, node := range ins.nodes {
		n := ins.snap.State.Nodes[node]
		reachable := ins.snap.IsReachable(node)
		if n.Lost && !reachable && !ins.isRebootingAsPlanned(node) {
			ins.addNodeDown(node)
		}
		if n.IsQuarantined(ins.snap.View.Wall) {
			ins.add(newFinding(nodeKey(catalog.NodeQuarantined, node), catalog.Message{}, "until", n.QuarantinedUntil))
		}
		ins.inspectFencing(node)
		ins.inspectInterruptions(node)
		if reachable {
			ins.addReported(ins.snap.View.Nodes[node].Report.Conditions)
		}
	}
	ins.addReported(ins.snap.View.Conditions)

	// An unreachable node cannot say that a problem has ended. A lost node must not look like a recovery.
	for _, in := range ins.snap.State.Incidents.Open {
		if _, isMember := ins.snap.State.Nodes[in.Subject.Node]; isMember && ins.needsReportOf(in) {
			ins.keep(in.Key())
		}
	}
}

// needsReportOf reports whether only the unreachable node of an incident could show that the incident has ended.
func (ins *inspector) needsReportOf(in incident.Incident) bool {
	node := in.Subject.Node
	if ins.snap.IsReachable(node) || in.Code == catalog.NodeQuarantined || in.Code == catalog.PatchFailed {
		return false
	}
	if group := in.Subject.Group; group != "" {
		gs, exists := ins.snap.State.Groups[group]
		if !exists || gs.Offline && in.Code != catalog.ResourceBlocked {
			return false
		}
	}
	provenStopped := ins.snap.IsFenced(node)
	return !provenStopped || in.Code != catalog.ResourceBlocked && in.Code != catalog.FencingFailed
}

// addReported lists the conditions that were found outside the core. While the node that one of them names is down,
// the notification about the node is enough, unless users have lost a change with it.
func (ins *inspector) addReported(conditions []incident.Condition) {
	for _, c := range conditions {
		c.Subject.Name = catalog.ValidText(c.Subject.Name)
		if ins.active(c.Key()) == nil && ins.isExpectedDifference(c) {
			continue
		}
		f := incident.Finding{Condition: ins.withCopyAdvice(c), MayFluctuate: true}
		if in := ins.open[c.Key()]; in != nil && isAboutFiles(c.Code) && in.Cause.Code != f.Cause.Code {
			f.MayFluctuate = false // A remedy that has become harmful must not stay until the next update.
		}
		f.Muted = c.Code == catalog.DiskFailing && ins.snap.View.Nodes[c.Subject.Node].Report.SentDiskAlert
		if c.Kind().Severity != catalog.Critical && c.Code != catalog.OwnerOutdated {
			f.CoveredBy = []incident.Key{nodeKey(catalog.NodeDown, c.Subject.Node), nodeKey(catalog.NodeDown, c.Subject.Name)}
		}
		ins.add(f)
	}
}

func (ins *inspector) addNodeDown(node string) {
	key := nodeKey(catalog.NodeDown, node)
	f := newFinding(key, catalog.Message{})
	f.Since = lastContact(ins.snap, node)
	if in := ins.open[key]; in != nil {
		f.Cause = in.Cause // This leader may not have seen how the node left.
	} else if ins.snap.HasAnnouncedShutdown(node) {
		f.Cause = catalog.New(catalog.CauseAgentStopped, "node", node)
		f.NotBefore = ins.snap.View.Wall.Add(absenceAlertDelay)
		if ins.snap.State.Nodes[node].Role == cluster.RoleWitness {
			f.NotBefore = f.Since.Add(absenceAlertDelay + ins.snap.Policy.PauseTolerance) // Most of the delay has passed.
		}
	}
	for _, name := range slices.Sorted(maps.Keys(ins.snap.State.Groups)) {
		gs := ins.snap.State.Groups[name]
		failover := groupNodeKey(catalog.GroupFailedOver, name, node)
		if in := ins.open[failover]; in != nil && in.Cause.Code == catalog.CauseOwnerLost {
			f.CoveredBy = append(f.CoveredBy, failover)
		}
		lostWithNode := gs.Owner == node || gs.LastOwner == node && (gs.Owner == "" || isOwnerLoss(gs.Why))
		if lostWithNode {
			f.CoveredBy = append(f.CoveredBy, groupKey(catalog.GroupDown, name), failover)
		}
	}
	ins.add(f)
}

// inspectInterruptions finds a node whose pauses and lost links add up, although each one is too short for a failover.
func (ins *inspector) inspectInterruptions(node string) {
	const minCount = 3 // A snapshot pauses a machine twice.
	records := slices.Clone(ins.snap.View.Nodes[node].Report.LinkLosses)
	for _, member := range ins.members {
		records = append(records, ins.snap.View.Nodes[member].Report.Pauses...)
	}
	records = slices.DeleteFunc(records, func(p cluster.Pause) bool { return p.Length < cluster.MinInterruption })
	recent := cluster.MergePauses(node, ins.snap.View.Wall.Add(-cluster.InterruptionWindow), records)
	if len(recent) < minCount {
		return
	}

	var total time.Duration
	for _, p := range recent {
		total += p.Length
	}
	ins.wakeAt(recent[0].End.Add(cluster.InterruptionWindow))
	f := newFinding(nodeKey(catalog.NodeUnstable, node), catalog.Message{}, "count", len(recent), "duration", total.Round(time.Second))
	f.CoveredBy = []incident.Key{nodeKey(catalog.NodeDown, node)}
	ins.add(f)
}

// isOwnerLoss reports whether a group changed its owner because that node was lost or had stopped.
func isOwnerLoss(why cluster.Reason) bool {
	return why.Rule == cluster.RuleNodeLost || why.Rule == cluster.RuleFenced || why.Cause == cluster.CauseStranded
}

// inspectFencing finds a node that still has to be fenced after a failed attempt.
func (ins *inspector) inspectFencing(node string) {
	fence := ins.snap.View.Fenced[node]
	isAutomatic := fence.Epoch != 0 // The administrator sees the result of a manual request.
	if fence.Failures == 0 || !fence.ConfirmedAt.IsZero() || !isAutomatic {
		return
	}
	isBlocked := slices.ContainsFunc(ins.findings, func(f incident.Finding) bool {
		return f.Code == catalog.ResourceBlocked && f.Subject.Node == node
	})
	// If the node has sent a heartbeat since the attempt, its present absence has nothing to do with that attempt.
	isStillAbsent := !ins.snap.IsReachable(node) && !ins.snap.View.Nodes[node].LastSeen.After(fence.Ended)
	if isBlocked || isStillAbsent {
		ins.add(newFinding(nodeKey(catalog.FencingFailed, node), catalog.New(catalog.CauseFenceFailed).With(fence.Why)))
	}
}

// lastContact returns the wall-clock time at which an unreachable node was last known to be up.
func lastContact(s *scheduler.Situation, node string) time.Time {
	if lastSeen := s.View.Nodes[node].LastSeen; !lastSeen.IsZero() {
		return s.View.Wall.Add(lastSeen.Sub(s.Now))
	}
	// This agent has never heard the node. If all machines were off, the node has been down since then.
	elected := s.View.Wall.Add(s.View.LeaderSince.Sub(s.Now))
	if loss := s.State.QuorumLoss; elected.Sub(loss.Until).Abs() < time.Minute {
		return loss.Since
	}
	return elected
}
