package incident

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// sameFaultWindow is how long before a failure a problem may have begun and still be part of the same fault. A service
// that has worked for longer despite the problem has failed for another reason.
const sameFaultWindow = 5 * time.Minute

// causalOrder lists the incidents that can cause others. Each can cause only those that follow it or are not listed, so
// there are no cycles.
var causalOrder = []catalog.Code{
	catalog.GroupDownInMaintenance, catalog.NodeDown, catalog.DiskFailing, catalog.DeployFailed, catalog.MoveRolledBack,
	catalog.PatchFailed, catalog.ConnectorFailed, catalog.DeploymentFailed, catalog.GroupDown, catalog.GroupUnreachable,
	catalog.GroupImpaired, catalog.StandbyFailed,
}

// DescribeAll describes active incidents in the same order, and sets Description.CausedBy.
func DescribeAll(active []Incident, now time.Time) (described []Description) {
	// A lost node can cause incidents in a thousand groups, so each is compared only with those of its group and the nodes.
	causesByGroup := map[string][]*Incident{}
	for _, code := range causalOrder {
		for i := range active {
			if in := &active[i]; in.Code == code && in.ID != 0 {
				causesByGroup[in.Subject.Group] = append(causesByGroup[in.Subject.Group], in)
			}
		}
	}
	findCause := func(effect *Incident) *Incident {
		rank := slices.Index(causalOrder, effect.Code)
		for _, in := range slices.Concat(causesByGroup[""], causesByGroup[effect.Subject.Group]) {
			isEarlier := rank < 0 || slices.Index(causalOrder, in.Code) < rank
			if isEarlier && in.explains(effect) {
				return in
			}
		}
		return nil
	}

	for i := range active {
		d := active[i].Describe(now, nil)
		for cause := findCause(&active[i]); cause != nil; cause = findCause(cause) {
			d.CausedBy = cause.ID
		}
		described = append(described, d)
	}
	return described
}

// explains reports whether effect is a consequence of the incident, and therefore needs no remedy of its own. If the
// incident is about a group, effect is about the same one.
func (in *Incident) explains(effect *Incident) bool {
	node := in.Subject.Node
	isOnNode := func(codes ...catalog.Code) bool {
		return effect.Subject.Node == node && slices.Contains(codes, effect.Code)
	}
	isOutage := effect.Code == catalog.GroupDown || effect.Code == catalog.GroupImpaired
	lostStandby := effect.Code == catalog.NoStandby && len(effect.Cause.Details) == 1 && effect.Cause.Details[0].Args["node"] == node
	coincides := effect.Since.Sub(in.Since).Abs() < sameFaultWindow

	switch in.Code {
	case catalog.GroupDownInMaintenance:
		return effect.Code == catalog.GroupDown

	case catalog.NodeDown:
		// What the node reported about its standby before it was lost is no longer the reason.
		lostOwner := effect.Cause.Code == catalog.CauseOwnerLost && effect.Blames(node)
		return lostOwner || lostStandby || isOnNode(catalog.StandbyFailed)

	case catalog.PatchFailed:
		return lostStandby

	case catalog.DataLeftBehind:
		return isOnNode(catalog.DataUndeclared)

	case catalog.DiskFailing:
		return isOnNode(catalog.DiskAlmostFull)

	case catalog.DeployFailed:
		isServiceFault := isOutage || slices.Contains([]catalog.Code{catalog.StandbyFailed, catalog.DeploymentFailed, catalog.ConnectorFailed}, effect.Code)
		return coincides && isServiceFault

	case catalog.MoveRolledBack:
		return isOutage && effect.Blames(node) || isOnNode(catalog.StandbyFailed)

	case catalog.ConnectorFailed, catalog.DeploymentFailed:
		failsProbes := effect.Cause.Code == catalog.CauseResourceErrors || effect.Cause.Code == catalog.CauseStartOverdue ||
			effect.Cause.Contains(catalog.ProbesDead)
		return coincides && failsProbes && effect.Blames(node)

	case catalog.GroupDown, catalog.GroupUnreachable, catalog.GroupImpaired:
		switch effect.Code {
		case catalog.StandbyFailed:
			sharesDependency := in.Cause.Code == catalog.DependencyDown && effect.Cause.Code == catalog.CauseResourceErrors
			return sharesDependency || in.Blames(effect.Subject.Node)
		case catalog.StartTakesLong:
			return in.Cause.Code == catalog.CauseMayBeMigrating && in.Blames(effect.Subject.Node)
		case catalog.GroupFailedOver:
			return in.Code != catalog.GroupImpaired && !effect.Since.Before(in.Since.Add(-sameFaultWindow))
		case catalog.GroupUnreachable, catalog.GroupImpaired: // They cannot be checked while the group is down.
			return in.Code == catalog.GroupDown
		}

	case catalog.StandbyFailed:
		return isOnNode(catalog.GroupFailedOver, catalog.ObserverCutOff)
	}
	return false
}

// Blames reports whether the cause of the condition is a fault on the node.
func (c Condition) Blames(node string) bool {
	if previous := c.Cause.Args["previous"]; previous != "" {
		return previous == node
	}
	return c.Cause.Args["node"] == node || c.Cause.Args["other"] == node
}

// A Story is one fault: the incident that is the cause, and its consequences.
type Story struct {
	Description
	Effects []Description
}

// HasFailure reports whether a service may have logged something about the story.
func (s Story) HasFailure() bool {
	return s.Code.IsFailure() || slices.ContainsFunc(s.Effects, func(d Description) bool { return d.Code.IsFailure() })
}

// DescribeAsCause returns the sentences that explain one of the effects of the story.
func (s Story) DescribeAsCause() string {
	if s.Code == catalog.MoveRolledBack || s.Code == catalog.GroupDownInMaintenance { // Their cause includes their summary.
		return s.Cause
	}
	return catalog.Sentence(s.Summary) + " " + s.Cause
}

// Stories groups incidents by Description.CausedBy, in the order in which each story first appears. An incident whose
// cause is not in the list is a story of its own.
func Stories(incidents []Description) (stories []Story) {
	positions := map[uint64]int{} // in incidents, by ID
	for i, d := range incidents {
		if d.ID != 0 {
			positions[d.ID] = i
		}
	}

	storyOf := map[int]int{} // by the position of the cause
	for i, d := range incidents {
		cause, isEffect := positions[d.CausedBy]
		if !isEffect {
			cause = i
		}
		if _, exists := storyOf[cause]; !exists {
			storyOf[cause] = len(stories)
			stories = append(stories, Story{Description: incidents[cause]})
		}
		if isEffect {
			story := &stories[storyOf[cause]]
			story.Effects = append(story.Effects, d)
		}
	}
	return stories
}
