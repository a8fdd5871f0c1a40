package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

// ServiceState says what the users of a group get, as far as the cluster has observed it. A higher value is more urgent.
type ServiceState int

const (
	NoGroups ServiceState = iota
	Served                // Another node has reached the group as a client does.
	Running               // The probes on the owner pass, but no other node has reached the group.
	Offline               // An administrator took the group offline.
	Doubtful              // The group runs, but there are signs that some users get errors.
	Unknown               // There is no current report.
	Impaired              // An incident states that some users get errors or have to wait.
	Starting              // The group is not available because of a planned start or move.
	Down
)

// A Service is the answer to the question of whether users are served, and where. `hactl status`, `hactl why`, the console
// and the notifications all begin with it.
type Service struct {
	State ServiceState
	// Text is the answer as a clause, such as "group web serves users on tomcat1".
	Text string
	// Incident is the incident that causes State. Its Code is empty if there is none.
	Incident incident.Description
}

// Works reports whether the cluster has observed nothing that affects the users.
func (s Service) Works() bool { return s.State == Served || s.State == Running }

// AssessService returns the answer for the most urgent of the groups. A group that was taken offline counts only if all were,
// because it may stay offline for months.
func AssessService(st api.Status, groups ...api.GroupStatus) Service {
	switch {
	case len(groups) == 0 && st.Stale:
		return Service{State: Unknown, Text: "it is unknown whether users are served, because " + st.Node + " " + describeStale(st)}
	case len(groups) == 0:
		return Service{Text: "no service is protected yet"}
	}

	wanted := slices.DeleteFunc(slices.Clone(groups), func(g api.GroupStatus) bool { return g.Availability == cluster.Offline })
	offline := len(groups) - len(wanted)
	if len(wanted) > 0 {
		groups = wanted
	}

	incidents := map[string][]incident.Description{} // by group; a cluster may have a thousand groups
	for _, in := range SortIncidents(st) {
		if effectOnUsers(in) > Offline {
			incidents[in.Subject.Group] = append(incidents[in.Subject.Group], in)
		}
	}
	var worst Service
	others := 0
	for _, g := range groups {
		s := assessGroup(st, g, incidents[g.Name])
		if s.State > worst.State {
			worst, others = s, 0
		} else if s.State == worst.State {
			others++
		}
	}

	// The status does not say which groups are behind a load balancer.
	switch balancer, isBalancerDown := st.FindIncident(catalog.BalancerDown); {
	case isBalancerDown && !st.Stale && worst.State < Down:
		return Service{State: Down, Incident: balancer, Text: "load balancer " + balancer.Subject.Name + " is DOWN, so its users are not served"}
	case len(groups) > 1 && worst.State == Served:
		worst.Text = fmt.Sprintf("%d groups serve users", len(groups))
	case len(groups) > 1 && worst.State == Running:
		worst.Text = fmt.Sprintf("%d groups are running", len(groups))
	case others > 0:
		worst.Text += fmt.Sprintf(" (%d groups are in this state)", others+1)
	}
	if offline > 0 && len(wanted) > 0 {
		worst.Text += fmt.Sprintf(" (%d of %d groups offline)", offline, offline+len(wanted))
	}
	return worst
}

// HasSymptoms reports whether users of a group wait or may get errors now. That is so before an incident opens, because
// a probe must fail several times.
func HasSymptoms(st api.Status, g api.GroupStatus) bool {
	state := AssessService(st, g).State
	return state == Doubtful || state >= Impaired || slices.ContainsFunc(g.Resources, func(r api.ResourceStatus) bool {
		return r.Node == g.Owner && len(r.SuspectProbes) > 0
	})
}

// AssessImpact returns the answer for a notification.
func AssessImpact(st api.Status) notify.Service {
	s := AssessService(st, st.Groups...)

	impact := notify.ImpactUnknown
	if s.State == Served {
		impact = notify.ImpactNone
	} else if s.State >= Impaired {
		impact = notify.ImpactAffected
	}
	return notify.Service{Impact: impact, IsDown: s.State == Down, Text: s.Text, Incident: s.Incident.ID}
}

// assessGroup returns the answer for one group. incidents are those that affect its users.
func assessGroup(st api.Status, g api.GroupStatus, incidents []incident.Description) Service {
	var s Service
	for _, in := range incidents {
		// A service that is faulty only on a standby has no users.
		isOnStandby := in.Subject.Resource != "" && in.Subject.Node != g.Owner && !g.Why.Everywhere
		if state := effectOnUsers(in); state > s.State && !isOnStandby {
			s = Service{State: state, Incident: in}
		}
	}
	say := func(state ServiceState, predicate string) Service {
		s.State, s.Text = state, "group "+g.Name+" "+predicate
		return s
	}
	where := strings.Join(servingNodes(g), " and ")

	// Without a leader, the recorded incidents may be outdated. The node knows only about itself.
	if st.Stale {
		s.Incident = incident.Description{}
		switch {
		case g.Availability == cluster.Offline:
			return say(Offline, "is offline")
		case g.Owner == st.Node && g.Availability.IsAvailable():
			return say(Unknown, "still runs on "+st.Node+", which "+describeStale(st))
		case g.Owner == st.Node && g.Availability.IsUnavailable():
			return say(Down, "is DOWN, unless other nodes have taken over from "+st.Node)
		}
		return say(Unknown, "may be down: "+st.Node+" "+describeStale(st))
	}

	down := "is DOWN"
	if s.State == Down && s.Incident.Downtime > 0 {
		down = "has been DOWN for " + timefmt.Duration(s.Incident.Downtime)
	}
	why := g.Verification.Summary
	switch {
	case g.Availability == cluster.Offline, g.Offline:
		s.Incident = incident.Description{}
		return say(Offline, "is offline")
	case g.Verification.State == cluster.Unreachable || s.Incident.Code == catalog.GroupUnreachable:
		return say(Down, down+": it runs on "+cmp.Or(where, g.Owner)+", but cannot be reached")
	case g.Doubt == cluster.DoubtOtherPageWorks: // A start page that redirects to the login needs neither memory nor a database.
		return say(Down, "may be DOWN on "+where+": a probe fails, although another page responds")
	case g.Doubt != "":
		return say(Down, "may still serve users on "+where+": "+cmp.Or(doubtTexts[g.Doubt], "a probe fails"))
	case s.State == Down && g.Availability.IsAvailable(): // The owner may have taken over only a moment ago.
		return say(Down, down)
	case s.State == Down || g.Availability == cluster.Down:
		return say(Down, down+describePlace(g, s.Incident.Progress != ""))
	case g.Availability == cluster.Starting:
		return say(Starting, "is not available"+describePlace(g, true))
	case !g.Availability.IsAvailable():
		return say(Unknown, "may be down: there is no current report from "+cmp.Or(g.Owner, "its nodes"))
	case s.State > Offline || g.Availability == cluster.Impaired || why.Contains(catalog.VerifyFailing):
		return say(max(s.State, Doubtful), "runs on "+where+", but users may get errors")
	case g.Verification.State == cluster.Verified:
		return say(Served, "serves users on "+where)
	}
	return say(Running, "runs on "+where)
}

// doubtTexts say what passes and what fails.
var doubtTexts = map[cluster.Doubt]string{
	cluster.DoubtLockedOut:    "the service responds, but denies access to its probe",
	cluster.DoubtBackendWorks: "the application works, but its proxy responds with status 503",
}

// describeStale says why the responding node has no current status.
func describeStale(st api.Status) string {
	if st.Leader == "" {
		return "cannot reach enough nodes"
	}
	return "gets no response from the leader"
}

// describePlace continues a sentence about a group that is not available.
func describePlace(g api.GroupStatus, isStarting bool) string {
	switch {
	case g.Why.Everywhere:
		return ""
	case g.Owner == "":
		return " and has no owner"
	case g.Phase == cluster.PhaseReleasing:
		return " and is moving away from " + g.Owner
	case isStarting:
		return " and is starting on " + g.Owner
	}
	return " on " + g.Owner
}

// servingNodes returns the nodes that handle the requests of an available group.
func servingNodes(g api.GroupStatus) (nodes []string) {
	if !g.Why.Everywhere {
		return []string{g.Owner}
	}
	if g.OwnerAvailability.IsAvailable() {
		nodes = append(nodes, g.Owner)
	}
	nodes = append(nodes, readyStandbys(g)...)
	if len(nodes) == 0 {
		return []string{"another node"}
	}
	return nodes
}

func readyStandbys(g api.GroupStatus) (nodes []string) {
	for _, s := range g.Standbys {
		if s.Ready {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// effectOnUsers returns the state that an incident implies for its group, or zero if it implies none.
func effectOnUsers(in incident.Description) ServiceState {
	switch in.Code {
	case catalog.GroupDown, catalog.GroupUnreachable, catalog.BalancerDown:
		return Down
	case catalog.GroupImpaired, catalog.DependencyUnreachable, catalog.VIPConflict:
		return Impaired
	case catalog.ConnectorFailed, catalog.DeploymentFailed, catalog.ServiceCertificateExpired, catalog.OutsideChecksFail:
		return Doubtful // The probes may pass despite these.
	case catalog.GroupOffline:
		return Offline
	}
	return 0
}

// SortIncidents returns the incidents in the order in which they are shown: those that affect users come first. Without a
// leader the order stays, because the reason for that comes first, and a recorded outage may have ended.
func SortIncidents(st api.Status) []incident.Description {
	sorted := append([]incident.Description{}, st.Incidents...)
	rank := func(in incident.Description) ServiceState {
		if effect := effectOnUsers(in); effect != Offline || len(st.Groups) == 1 {
			return effect
		}
		return 0 // One of several groups may be offline for months.
	}
	if !st.Stale {
		slices.SortStableFunc(sorted, func(a, b incident.Description) int { return cmp.Compare(rank(b), rank(a)) })
	}
	return sorted
}

// Summarize answers in one sentence whether the users of the groups are served. If there is only one group and nothing more
// urgent, it adds whether a standby is ready.
func Summarize(st api.Status, groups ...api.GroupStatus) string {
	s := AssessService(st, groups...)
	if !s.Works() || len(groups) > 1 || groups[0].Why.Everywhere {
		return catalog.Sentence(s.Text)
	}

	g := groups[0]
	standbys, isCurrent := describeReadyStandbys(g)
	switch {
	case standbys == "":
		s.Text += ", but no standby is ready"
	case IsFailoverSuspended(st, g):
		s.Text += ", but maintenance mode prevents a failover"
	case st.CrashLosesQuorum(g.Owner) && len(st.Nodes) == 2 && st.Quorum.Witness == nil:
		s.Text += standbys + ". Without a witness, a crash of " + g.Owner + " needs a manual failover"
	case st.CrashLosesQuorum(g.Owner) && isCurrent:
		s.Text += standbys + ", but a crash of " + listNeededVoters(st, g) + " would cause a loss of quorum"
	case st.CrashLosesQuorum(g.Owner):
		s.Text += standbys + ", and a crash of " + listNeededVoters(st, g) + " would cause a loss of quorum"
	case isCurrent:
		s.Text += standbys + " to take over"
	default:
		s.Text += standbys
	}
	return catalog.Sentence(s.Text)
}

// listNeededVoters names the owner of a group, and the standbys whose crash would stop the group too.
func listNeededVoters(st api.Status, g api.GroupStatus) string {
	standbys := slices.DeleteFunc(readyStandbys(g), func(node string) bool { return !st.CrashLosesQuorum(node) })
	return strings.Join(append([]string{g.Owner}, standbys...), " or ")
}

// describeReadyStandbys returns the clause of Summarize about the ready standbys, or "". isCurrent means that one of them has
// the owner's files.
func describeReadyStandbys(g api.GroupStatus) (clause string, isCurrent bool) {
	var current []string
	for _, s := range g.Standbys {
		switch {
		case !s.Ready:
		case s.OlderFiles.IsZero():
			current = append(current, s.Node)
		case s.OlderFiles.Contains(catalog.NodeHasOtherFiles):
			clause = ", but " + s.Node + " may have older files"
		default:
			clause = ", but " + s.Node + " has older files"
		}
	}
	if len(current) > 0 {
		return ", and " + strings.Join(current, " or ") + " is ready", true
	}
	return clause, false
}

// IsFailoverSuspended reports whether maintenance mode keeps a group from failing over.
func IsFailoverSuspended(st api.Status, g api.GroupStatus) bool {
	return slices.ContainsFunc(st.Maintenance, func(m cluster.Maintenance) bool {
		coversOwner := m.Node == "" || m.Node == g.Owner
		coversGroup := m.Group == "" || m.Group == g.Name
		return m.Resource == "" && coversOwner && coversGroup
	})
}
