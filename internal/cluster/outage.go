package cluster

// The history tells that clients are not served while that goes on, and it tells the end. Whoever was woken must learn
// of the end, also where the service came back on another node. The history itself is the memory of this.

// VIPUnreachablePrefix begins the text of an event of RuleVIPUnreachable, before the name of the group.
const VIPUnreachablePrefix = "clients may be kept out of group "

// Impact is what an event says of how a group is.
type Impact int

const (
	ImpactNone     Impact = iota
	ImpactPossible        // clients may be served: only probes that never passed, or other nodes, speak against it
	ImpactOutage          // clients are not served, and that goes on
	ImpactResolved        // of either
)

// Impact reads an event. A change of owner is no end: the next owner may not serve yet.
func (e *Event) Impact() Impact {
	switch c := e.Reason.Cause; {
	case e.Group == "":
		return ImpactNone
	case c == CauseProbe, e.Reason.Rule == RuleVIPUnreachable:
		return ImpactPossible
	case e.Kind == string(CmdGroupFailed), c == CauseDown, c == CauseBlocked, e.IsFailover() && e.To == "":
		return ImpactOutage
	case e.Kind == string(CmdGroupRecovered), c == CauseOutage, c == CauseServed:
		return ImpactResolved
	}
	return ImpactNone
}

// OpenIncident is a trouble of a group whose end is not in the history.
type OpenIncident struct {
	Event      // the newest that tells it
	Moved bool // the group has had another owner since
}

// OpenIncidents are these troubles, by group. It reads the history once.
func (s State) OpenIncidents() map[string]OpenIncident {
	var open map[string]OpenIncident
	for i := range s.Events {
		e := &s.Events[i]
		switch impact := e.Impact(); {
		case impact == ImpactOutage, impact == ImpactPossible:
			if open == nil {
				open = map[string]OpenIncident{}
			}
			open[e.Group] = OpenIncident{Event: *e}
		case len(open) == 0:
		case impact == ImpactResolved:
			delete(open, e.Group)
		case e.ChangesOwner() && e.To != "":
			if incident, ok := open[e.Group]; ok {
				incident.Moved = true
				open[e.Group] = incident
			}
		}
	}
	return open
}

// IsUp reports whether all that a group needs is online on its owner and passes its probes.
func (g GroupPolicy) IsUp(gs GroupState, r GroupReport) bool {
	for _, res := range g.Resources {
		if !r.Resources[res.Name].IsUp() && g.IsWantedOnline(gs, res.Name) && !g.IsOptional(res) {
			return false
		}
	}
	return true
}

// IsUp reports whether a resource is online and passes its probes.
func (r ResourceReport) IsUp() bool {
	//safeguard:failing-is-served
	ill := r.Health == HealthHung || r.Health == HealthUnhealthy || r.Health == HealthFailing
	return r.State == StateOnline && !ill
}

// IsHealthy is stricter than Well: the resource is online, and has no probes or passes them without a warning.
func (r ResourceReport) IsHealthy() bool {
	return r.State == StateOnline && (r.Health == "" || r.Health == HealthHealthy)
}
