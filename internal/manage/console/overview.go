package console

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// pageState is the JSON document that the status stream sends. It extends api.Status, whose health it never changes.
type pageState struct {
	api.Status
	Groups  []groupRow `json:"groups"` // the most urgent first
	Notices []notice   `json:"notices"`

	Operation *explain.Operation `json:"operation,omitempty"`
	IsPlanned bool               `json:"is_planned"` // see isOnlyPlannedWork

	Service      tile `json:"service"`
	Redundancy   tile `json:"redundancy"`
	ActionNeeded tile `json:"action_needed"`

	Role   localsock.Role `json:"role"`   // role of Person
	Person string         `json:"person"` // who is signed in
	Others []string       `json:"others"` // console URLs of the other members
}

// groupRow is what the overview shows of a group. There may be a thousand groups, so the empty structs
// suppress the large fields of api.GroupStatus in the JSON. The page of a group fetches those separately.
type groupRow struct {
	api.GroupStatus
	Level level `json:"level"`
	// OfflineResources lists the resources that clients need and that were taken offline on all nodes.
	OfflineResources []string `json:"offline_resources,omitempty"`

	Why        struct{} `json:"why,omitzero"`
	Move       struct{} `json:"move,omitzero"`
	LastOutage struct{} `json:"last_outage,omitzero"`
	Uptime     struct{} `json:"uptime,omitzero"`
}

// maxGroupsWithResources limits the size of a pageState. Further groups are sent without their resources and notes.
const maxGroupsWithResources = 12

// level selects the color and the icon of a state.
type level string

const (
	levelOK       level = "ok"
	levelNeutral  level = "neutral"
	levelInfo     level = "info"
	levelWarning  level = "warning"
	levelCritical level = "critical"
)

// A tile answers one question at the top of the overview.
type tile struct {
	Level    level  `json:"level"`
	Headline string `json:"headline"`
	Detail   string `json:"detail"`
}

// A notice describes a state that is not an incident, such as a drained node.
type notice struct {
	Text  string `json:"text"`
	Node  string `json:"node,omitempty"`
	Group string `json:"group,omitempty"`
	// Maintenance is set if the notice is about maintenance mode, so that a button can turn it off.
	Maintenance *cluster.Scope `json:"maintenance,omitempty"`
}

// newPageState converts a status for display. It clears the values that change constantly, so that an idle cluster
// causes no updates. It does not modify st, which all streams share.
func newPageState(st api.Status, formatTime catalog.TimeFormat) pageState {
	st.At = time.Time{}
	st.Nodes = append([]api.NodeStatus{}, st.Nodes...)
	for i := range st.Nodes {
		st.Nodes[i].LastSeen, st.Nodes[i].Lease = 0, 0
	}
	st.Incidents = explain.SortIncidents(st)
	for i, in := range st.Incidents {
		st.Incidents[i] = in.Localized(formatTime)
		st.Incidents[i].Downtime = 0
	}
	st.Groups = slices.Clone(st.Groups)
	slices.SortStableFunc(st.Groups, func(a, b api.GroupStatus) int { return cmp.Compare(urgencyRank(a), urgencyRank(b)) })

	// The operation stands for the drain and the maintenance mode of its node.
	op := explain.CurrentOperation(st)
	st.Maintenance = explain.ManualMaintenance(st)
	for i, n := range st.Nodes {
		if op.HasNode(n.Name) {
			st.Nodes[i].Flags = slices.DeleteFunc(slices.Clone(n.Flags), func(flag string) bool {
				return api.IsDrainFlag(flag) || flag == api.FlagLeaving
			})
		}
	}

	page := pageState{Status: st, Groups: []groupRow{}, Notices: listNotices(st, formatTime),
		Service: serviceTile(st), Redundancy: redundancyTile(st), ActionNeeded: actionTile(st),
		Operation: op, IsPlanned: op != nil && isOnlyPlannedWork(st)}
	if page.IsPlanned {
		page.showAsPlanned()
	}
	for i, g := range st.Groups {
		row := groupRow{GroupStatus: g, Level: groupLevel(g), OfflineResources: listOfflineResources(st, g)}
		if page.IsPlanned && g.Availability == cluster.Starting {
			row.Level = levelInfo
		}
		row.Resources, row.Notes = nil, nil
		if i < maxGroupsWithResources {
			row.Resources = withoutDetails(g.Resources)
		}
		page.Groups = append(page.Groups, row)
	}
	return page
}

// listOfflineResources returns groupRow.OfflineResources.
func listOfflineResources(st api.Status, g api.GroupStatus) (names []string) {
	for _, in := range st.Incidents {
		if in.Code != catalog.ResourceOffline || in.Subject.Group != g.Name || in.Subject.Node != "" {
			continue
		}
		isOptional := func(r api.ResourceStatus) bool { return r.Name == in.Subject.Resource && r.Optional }
		if !slices.ContainsFunc(g.Resources, isOptional) {
			names = append(names, in.Subject.Resource)
		}
	}
	return names
}

// isOnlyPlannedWork reports whether nothing is wrong apart from the effects of the rolling run, which must exist.
func isOnlyPlannedWork(st api.Status) bool {
	hasFailed := st.Rolling.Deployment != nil && !st.Rolling.Deployment.Failure.IsZero()
	hasWarning := slices.ContainsFunc(st.Incidents, isNotInfo) || slices.ContainsFunc(st.Nodes, hasNotes)
	return !hasFailed && !hasWarning && st.Health != api.HealthDown && st.Rolling.OlderFiles.IsZero() && len(st.Maintenance) == 0
}

// showAsPlanned makes the tiles state the effects of the operation without warning of them.
func (page *pageState) showAsPlanned() {
	page.ActionNeeded = tile{levelOK, "None", "The " + page.Operation.Name + " continues automatically."}
	if len(page.Rolling.Command) > 0 {
		page.ActionNeeded.Detail = "The rolling run continues as long as its `hactl` is running."
	}
	if page.Redundancy.Level == levelWarning {
		page.Redundancy.Level = levelInfo
	}
	isStarting := slices.ContainsFunc(page.Status.Groups, func(g api.GroupStatus) bool { return g.Availability == cluster.Starting })
	if isStarting {
		page.Service.Level, page.Service.Headline = levelInfo, "Planned downtime"
	}
}

// withoutDetails returns a copy of the resources without the output of their probes, which changes with each check.
func withoutDetails(resources []api.ResourceStatus) []api.ResourceStatus {
	resources = slices.Clone(resources)
	for i := range resources {
		resources[i].Detail = ""
	}
	return resources
}

func groupLevel(g api.GroupStatus) level {
	switch {
	case g.Availability == cluster.Down:
		return levelCritical
	case g.Availability == cluster.Offline:
		return levelNeutral
	case g.Availability == cluster.Up && g.State == api.GroupOnline:
		return levelOK
	case g.Availability == cluster.Up && g.Phase == cluster.PhaseReleasing: // A switchover has just begun.
		return levelOK
	}
	return levelWarning
}

// urgencyRank returns the sort key of a group. Lower ranks are more urgent.
func urgencyRank(g api.GroupStatus) int {
	if groupLevel(g) == levelOK && g.HasReadyStandby() {
		return 4
	}
	return slices.Index([]level{levelCritical, levelWarning, levelOK, levelNeutral}, groupLevel(g))
}

// listNotices returns the notes that `hactl status` prints, and one notice for each period of maintenance mode.
func listNotices(st api.Status, formatTime catalog.TimeFormat) []notice {
	notices := []notice{}
	for _, note := range explain.Notes(st, st.Groups[:min(len(st.Groups), maxGroupsWithResources)]...) {
		if note.Code != catalog.NoteMaintenance {
			notices = append(notices, notice{Text: note.Explain(formatTime), Node: note.Args["node"], Group: note.Args["group"]})
		}
	}
	for _, m := range st.Maintenance {
		notices = append(notices, notice{Text: api.MaintenanceNote(m).Sentence(formatTime), Node: m.Node, Group: m.Group,
			Maintenance: &m.Scope})
	}
	return notices
}

// serviceTile states whether users are served, in the words of `hactl status`.
func serviceTile(st api.Status) tile {
	s := explain.AssessService(st, st.Groups...)
	t := map[explain.ServiceState]tile{
		explain.NoGroups: {Level: levelNeutral, Headline: "No groups"},
		explain.Served:   {Level: levelOK, Headline: "Serving users"},
		explain.Running:  {Level: levelOK, Headline: "Running"},
		explain.Offline:  {Level: levelWarning, Headline: "Offline"},
		explain.Doubtful: {Level: levelWarning, Headline: "Impaired"},
		explain.Unknown:  {Level: levelWarning, Headline: "Unknown"},
		explain.Impaired: {Level: levelWarning, Headline: "Impaired"},
		explain.Starting: {Level: levelWarning, Headline: "Starting"},
		explain.Down:     {Level: levelCritical, Headline: "Down"},
	}[s.State]
	if st.Stale {
		t.Level = levelCritical
	}
	t.Detail = catalog.Sentence(s.Text)
	return t
}

// redundancyTile states whether the cluster would recover from the failure of a node.
func redundancyTile(st api.Status) tile {
	inMaintenance := listGroups(st, func(g api.GroupStatus) bool { return explain.IsFailoverSuspended(st, g) })
	withoutStandby := listGroups(st, func(g api.GroupStatus) bool { return !g.Offline && !g.HasReadyStandby() })
	isOnline := func(g api.GroupStatus) bool { return !g.Offline && g.Availability != cluster.Offline }
	switch {
	case st.Stale || st.Quorum.FailureTolerance() < 0:
		return tile{levelCritical, "No quorum", "Groups cannot fail over until quorum is restored."}
	case len(st.Groups) > 0 && !slices.ContainsFunc(st.Groups, isOnline):
		return tile{levelNeutral, "Offline", "No group is online, so nothing can fail over."}
	case withoutStandby != "":
		return tile{levelWarning, "Not redundant", "No standby is ready for " + withoutStandby + "."}
	case explain.AssessService(st, st.Groups...).State == explain.Down:
		return tile{levelWarning, "Unknown", "The standby may have the same problem as the owner."}
	case len(st.Groups) == 0:
		return tile{levelNeutral, "No groups", "To add a group, run `hactl protect`."}
	case st.Quorum.FailureTolerance() == 0:
		return tile{levelWarning, "Not redundant", "The failure of one more voter would cause a loss of quorum."}
	case inMaintenance != "":
		return tile{levelWarning, "Suspended", "Maintenance mode prevents the failover of " + inMaintenance + "."}
	}
	return tile{levelOK, "Redundant", "Any one node can fail."}
}

// actionTile states whether an administrator has to do something.
func actionTile(st api.Status) tile {
	switch {
	case isRecovering(st):
		return tile{levelInfo, "Not yet", "Wait until the service has started. Then follow the remedy of any open incident."}
	case st.Health == api.HealthDown || slices.ContainsFunc(st.Incidents, isCritical):
		return tile{levelCritical, "Yes, now", "Follow the remedy of the first open incident."}
	case slices.ContainsFunc(st.Incidents, needsOperator):
		return tile{levelWarning, "Yes", "Follow the remedies of the open incidents."}
	case slices.ContainsFunc(st.Nodes, hasNotes):
		return tile{levelWarning, "Yes", "A node is not in normal operation. See the notices."}
	case slices.ContainsFunc(st.Incidents, isNotInfo):
		return tile{levelInfo, "Not yet", "The cluster is trying to recover automatically."}
	case len(st.Maintenance) > 0:
		return tile{levelInfo, "Not yet", "Turn off maintenance mode when the work is finished."}
	case st.Health != api.HealthOK:
		return tile{levelInfo, "Not yet", "The cluster is degraded. Check the groups and the nodes."}
	}
	return tile{levelOK, "None", "Nothing needs your attention."}
}

// isRecovering reports whether there are critical incidents, and a start in progress is expected to end all of them.
func isRecovering(st api.Status) bool {
	needsHelp := func(in incident.Description) bool { return isCritical(in) && !in.Recovering }
	return slices.ContainsFunc(st.Incidents, isCritical) && !slices.ContainsFunc(st.Incidents, needsHelp)
}

func isNotInfo(in incident.Description) bool { return in.Severity != catalog.Info }

// hasNotes reports whether a node needs attention. A node that was shut down gets an incident if it stays away.
func hasNotes(n api.NodeStatus) bool {
	return len(n.Notes) > 0 && !slices.Contains(n.Flags, api.FlagLeaving)
}

func isCritical(in incident.Description) bool { return in.Severity == catalog.Critical }

// needsOperator reports whether an incident is unlikely to end by itself. The cluster waits for a standby that is
// starting, and restarts a hung service after hung_timeout.
func needsOperator(in incident.Description) bool {
	isStarting := in.Code == catalog.NoStandby && in.CauseMessage.Contains(catalog.NodeResourceNotReady)
	isHung := in.CauseCode == catalog.CauseResourceHung
	return in.Severity != catalog.Info && in.CausedBy == 0 && !isStarting && !isHung
}

// listGroups returns the names of the first groups that match, or "" if none does.
func listGroups(st api.Status, matches func(api.GroupStatus) bool) string {
	const maxNames = 4
	var names []string
	for _, g := range st.Groups {
		if matches(g) {
			names = append(names, g.Name)
		}
	}
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}
