package cluster

// VIPUnreachablePrefix starts the text of an event with RuleVIPUnreachable. The group's name follows.
const VIPUnreachablePrefix = "clients may be kept out of group "

// Impact is what an event implies about the availability of its group.
type Impact int

const (
	ImpactNone     Impact = iota
	ImpactPossible        // Only an unproven probe or another node suggests an outage.
	ImpactOutage          // The group is unavailable.
	ImpactResolved        // An actual or possible outage has ended.
)

// Impact classifies the event. A change of owner resolves nothing, because the new owner may still be
// starting.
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

// OpenIncident is an event that reports an actual or possible outage whose end is not in the history yet.
// Recipients of the alert must also be notified of the end, even if the service recovers on another node.
type OpenIncident struct {
	Event      // the latest event of the incident
	Moved bool // whether the group has had a new owner since
}

// OpenIncidents scans the history and returns the open incidents by group.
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

// IsHealthy is stricter than IsUp: the resource is online, and has no probes or passes them without a
// warning.
func (r ResourceReport) IsHealthy() bool {
	return r.State == StateOnline && (r.Health == "" || r.Health == HealthHealthy)
}
