package cluster

// Availability is what clients get from a group or a resource.
type Availability string

const (
	// Up means that everything that clients need is online, and no probe has failed repeatedly.
	Up Availability = "up"
	// Impaired means that clients get responses, but not everything is as it should be: the service is slow, a probe
	// that may be misconfigured fails, or an administrator has taken a part of the group offline.
	Impaired Availability = "impaired"
	// Unknown means that there is no recent observation. The owner is unreachable, or its agent has just restarted.
	Unknown Availability = "unknown"
	// Starting means that clients are waiting while the group starts or moves, and nothing has failed in this attempt.
	Starting Availability = "starting"
	// Down means that something that clients need has failed, is hung or responds with errors, or that the group has no
	// owner.
	Down Availability = "down"
	// Offline means that an administrator wants the group or everything that clients need to be offline, or keeps a
	// required resource offline on this node.
	Offline Availability = "offline"
)

// IsAvailable reports whether clients are known to get responses.
func (a Availability) IsAvailable() bool { return a == Up || a == Impaired }

// IsUnavailable reports whether clients of something that should be online are known to get no useful response.
func (a Availability) IsUnavailable() bool { return a == Starting || a == Down }

// isWorseThan orders availabilities from Up to Down. Offline comes last, so that a node which was taken out of
// service does not hide the outage of the others.
func (a Availability) isWorseThan(b Availability) bool { return a.rank() > b.rank() }

func (a Availability) rank() int {
	switch a {
	case Up:
		return 0
	case Impaired:
		return 1
	case Unknown:
		return 2
	case Starting:
		return 3
	case Down:
		return 4
	}
	return 5
}

// Assessment is the answer to the question whether clients can use a group.
type Assessment struct {
	Availability Availability
	// Node is the node that was assessed. It is the owner, unless the group runs on all nodes and another one is better.
	Node string
	// Resource is the resource that causes an Availability other than Up. It is empty if no single resource does.
	Resource string
	// AwaitsAnnounce means that the resources are available, but the group's announce command has not succeeded yet.
	AwaitsAnnounce bool
}

// Reports provides what the nodes currently report.
type Reports interface {
	// CurrentReport returns a node's report on a group. ok is false if the node is unreachable.
	CurrentReport(node, group string) (report GroupReport, ok bool)
}

// Assess determines whether clients can use a group. It is the only definition of availability: the scheduler, the
// incidents, the status, the health port and the metrics all compare its result. It uses the probes on the group's own
// nodes. Verify adds whether the network lets clients reach a group that is available there.
func Assess(g GroupPolicy, s *State, reports Reports) Assessment {
	gs := s.Groups[g.Name]
	switch {
	case gs.Offline:
		return Assessment{Availability: Offline}
	case gs.Owner == "" && !g.RunsEverywhere():
		return Assessment{Availability: Down}
	}
	best := Assessment{Availability: Unknown, Node: gs.Owner}
	if report, ok := reports.CurrentReport(gs.Owner, g.Name); ok {
		best = AssessNode(g, gs, gs.Owner, report)
	} else if gs.Owner == "" || s.Nodes[gs.Owner].Lost && g.RunsEverywhere() {
		best.Availability = Down
	}
	if !g.RunsEverywhere() || best.Availability == Up {
		return best
	}
	// Every node handles requests, so the group is as available as its best node.
	for _, node := range s.PossibleOwners(g) {
		n := s.Nodes[node]
		if node == gs.Owner || n.Lost || n.Admin == AdminDrain {
			continue
		}
		other := Assessment{Availability: Unknown, Node: node}
		if report, ok := reports.CurrentReport(node, g.Name); ok {
			other = AssessNode(g, gs, node, report)
		}
		if best.Availability.isWorseThan(other.Availability) {
			best = other
		}
	}
	return best
}

// AssessNode determines whether clients can use a group on one node, from that node's report. The group is as
// available as the worst resource that clients need. Optional resources do not count.
func AssessNode(g GroupPolicy, gs GroupState, node string, report GroupReport) Assessment {
	if gs.Offline {
		return Assessment{Availability: Offline, Node: node}
	}
	worst := Assessment{Availability: Up, Node: node}
	wanted := 0
	for _, res := range g.Resources {
		if g.IsOptional(res) {
			continue
		}
		availability := Impaired // An administrator has taken this part of the group offline.
		if g.IsWantedOnline(gs, res.Name) {
			if gs.IsResourceOffline(res.Name, node) { // On this node only, as during `hactl resource restart`.
				return Assessment{Availability: Offline, Node: node, Resource: res.Name}
			}
			wanted++
			availability = report.Resources[res.Name].Assess()
		}
		// A resource that waits for another one is only a consequence, so name the one that is starting.
		replacesWaiting := availability == Starting && worst.Availability == Starting &&
			report.Resources[worst.Resource].State == StateOffline && report.Resources[res.Name].State != StateOffline
		if availability.isWorseThan(worst.Availability) || replacesWaiting {
			worst.Availability, worst.Resource = availability, res.Name
		}
	}
	switch {
	case wanted == 0 && len(g.Resources) > 0:
		return Assessment{Availability: Offline, Node: node}
	case node == gs.Owner && gs.IsStartRefused():
		return Assessment{Availability: Down, Node: node}
	case worst.Availability.IsAvailable() && g.Announce.IsSet() && node == gs.Owner:
		return assessAnnounce(worst, report.Announce.InEpoch(gs.Epoch))
	}
	return worst
}

// Assess determines whether a resource that should be online is usable. It never returns Offline.
func (r ResourceReport) Assess() Availability {
	switch health := r.OverallHealth(); {
	case health.IsDown(), r.State == StateFrozen, r.State == StateOffline && r.StoppedManually:
		return Down
	case health == HealthStarting:
		return Starting
	case r.State != StateOnline:
		return Unknown
	case health == HealthImpaired:
		return Impaired
	}
	return Up
}
