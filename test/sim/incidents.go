package sim

import (
	"fmt"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// The open incidents must equal what is wrong: none is missing, none is duplicated, and none stays open after its cause
// has gone. The checks in this file compare them with the true state of the machines.

// checkIncidentLog runs after each update of the incidents.
func (w *World) checkIncidentLog(before, after *cluster.State, update cluster.UpdateIncidents) {
	seen := map[incident.Key]bool{}
	for _, in := range after.Incidents.Open {
		if seen[in.Key()] {
			w.violate("E1: two incidents %s are open for %+v", in.Code, in.Subject)
		}
		seen[in.Key()] = true
	}
	for _, c := range update.Changes {
		previous, _ := before.Incidents.Latest(c.Incident.Key())
		wasNotified := previous.ID == c.Incident.ID && previous.Notified
		resolves := c.Transition == incident.Resolved
		if wasNotified && c.Notify != resolves {
			w.violate("E1: incident %s was notified twice, or was resolved without a notification", c.Incident.Code)
		}
		if c.Transition != "" {
			w.log("incident %s %+v: %s, notify: %t", c.Incident.Code, c.Incident.Subject, c.Transition, c.Notify)
		}
		if c.Notify && !resolves {
			w.alerts = append(w.alerts, c.Incident)
		}
	}
}

// incidentDetectionTime is how long the incidents may differ from the truth, in addition to some leases.
const incidentDetectionTime = 45 * time.Second

// awaitIncidents runs until the active incidents agree with the true state, and records a violation if they do not.
func (w *World) awaitIncidents() {
	deadline := w.now + incidentDetectionTime + recoveryLeases*w.longestLease()
	for _, m := range w.nodes {
		if !m.up && w.latestState().Nodes[m.name].Role == cluster.RoleWitness {
			deadline += time.Minute // A witness that was shut down gets this time to reboot.
		}
	}
	for w.violation == nil {
		difference := w.describeIncidentDifference()
		if difference == "" {
			return
		}
		if w.now > deadline {
			w.violate("E1: %s", difference)
		}
		w.runUntil(w.now + w.timing.ExtendedLease/2)
	}
}

// describeIncidentDifference returns one difference between the active incidents and the true state, or "".
func (w *World) describeIncidentDifference() string {
	st := w.latestState()
	active := map[incident.Key]bool{}
	for _, in := range st.Incidents.Active() {
		active[in.Key()] = true
		if !w.isJustified(st, in) {
			return fmt.Sprintf("incident %s is active for %+v, but its cause has gone: %s", in.Code, in.Subject, in.Cause)
		}
	}
	var required []incident.Key
	for _, m := range w.nodes {
		switch subject := (incident.Subject{Node: m.name}); {
		case !m.up:
			required = append(required, incident.Key{Code: catalog.NodeDown, Subject: subject})
		case st.WitnessStore != nil && w.store.unreachable[m.index]:
			required = append(required, incident.Key{Code: catalog.WitnessStoreUnavailable, Subject: subject})
		}
	}
	for i, g := range st.Policy.Groups {
		if !st.Groups[g.Name].Offline && !w.isGroupAvailable(i) {
			required = append(required, incident.Key{Code: catalog.GroupDown, Subject: incident.Subject{Group: g.Name}})
		}
	}
	for _, key := range required {
		if !active[key] {
			return fmt.Sprintf("incident %s is missing for %+v", key.Code, key.Subject)
		}
	}
	return ""
}

// isJustified reports whether the true state has what an incident claims.
func (w *World) isJustified(st *cluster.State, in incident.Incident) bool {
	m := w.byName[in.Subject.Node]
	group := -1
	for i, g := range st.Policy.Groups {
		if g.Name == in.Subject.Group {
			group = i
		}
	}
	switch in.Code {
	case catalog.NodeDown, catalog.FencingFailed:
		return !w.isParticipating(m)
	case catalog.DataUndeclared, catalog.DataLeftBehind, catalog.MoveBlocked:
		return w.opt.UndeclaredData
	case catalog.MoveRolledBack:
		return st.Groups[in.Subject.Group].Rollback != nil
	case catalog.GroupDown, catalog.GroupDownInMaintenance:
		return !w.isGroupAvailable(group) || w.lacksOnlyService(st, group)
	case catalog.GroupFailedOver:
		return !w.isReadyFor(m, group) || !w.isGroupAvailable(group) || w.lacksOnlyService(st, group) ||
			st.Groups[in.Subject.Group].Recovery.HasPersistentFailure(m.name)
	case catalog.StandbyFailed:
		return !w.isReadyFor(m, group) || st.Groups[in.Subject.Group].Recovery.HasPersistentFailure(m.name)
	case catalog.NoStandby: // The leader does not reassess the standbys while the group is down.
		return w.lacksStandby(st, group) || w.lacksOnlyService(st, group)
	case catalog.OptionalResourceDown:
		return !m.isActive(w.resourceIndex(in.Subject.Group, in.Subject.Resource)) || !m.up
	case catalog.WitnessStoreUnavailable:
		return w.store.unreachable[m.index]
	case catalog.NodeQuarantined:
		return !st.Nodes[m.name].QuarantinedUntil.IsZero()
	}
	return false
}

// lacksOnlyService reports whether the only service of group g is down. The simulator does not require a service with
// restart_action "none", but clients need it if the group has no other.
func (w *World) lacksOnlyService(st *cluster.State, g int) bool {
	policy := st.Policy.Groups[g]
	for _, res := range policy.Resources {
		i := w.resourceIndex(policy.Name, res.Name)
		if w.specs[i].optional && !policy.IsOptional(res) && !w.ownerOf(g).isActive(i) {
			return true
		}
	}
	return false
}

// isReadyFor reports whether a node is up and all of its hot standby resources of group g work.
func (w *World) isReadyFor(m *machine, g int) bool {
	for i := range w.specs {
		if spec := &w.specs[i]; spec.isRequiredBy(g) && spec.everyNode && (!w.isResourceAvailable(m, i) || m.portsClosed || m.routeLost) {
			return false
		}
	}
	return w.isParticipating(m)
}

// lacksStandby reports whether no other node is ready to receive group g.
func (w *World) lacksStandby(st *cluster.State, g int) bool {
	policy := st.Policy.Groups[g]
	for _, node := range st.PossibleOwners(policy) {
		if node != st.Groups[policy.Name].Owner && st.Nodes[node].Admin == cluster.AdminUp && w.isReadyFor(w.byName[node], g) {
			return false
		}
	}
	return true
}

// checkIncidentOfLastingFault injects one lasting fault into some of the recovered clusters. The incidents must follow
// the fault and its repair.
func (w *World) checkIncidentOfLastingFault() {
	const every = 5 // seeds
	if w.violation != nil || w.opt.Seed%every != 0 || w.pairing != "" || len(w.fence.nodes) > 0 {
		return
	}
	if m, i := w.pickServiceWithProbe(); m != nil {
		w.setDependencyFailure(i, health.Wrong)
		w.awaitIncidents()
		w.setDependencyFailure(i, "")
	} else {
		m := w.ownerOf(0)
		m.powerOff()
		w.awaitIncidents()
		m.powerOn()
	}
	w.awaitRecovery()
	w.awaitIncidents()
}

// pickServiceWithProbe returns a running service that clients need, and its owner, or nil if there is none.
func (w *World) pickServiceWithProbe() (*machine, int) {
	for i := range w.specs {
		if spec := &w.specs[i]; w.isLivenessRun && w.hasProbe(i) && !spec.optional {
			return w.ownerOf(spec.groupIndex), i
		}
	}
	return nil, 0
}
