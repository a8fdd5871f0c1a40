package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// withHistories adds to the outage histories what an update has found. before is the incident log without the update.
func (s State) withHistories(c UpdateIncidents, before incident.Log, now time.Time) State {
	changed := map[string]incident.History{}
	history := func(group string) incident.History {
		if h, exists := changed[group]; exists {
			return h
		}
		return s.Groups[group].History
	}

	for _, group := range c.FirstAvailable {
		changed[group] = incident.History{Since: now}
	}

	// Each period of an incident is copied when it ends, because the log soon forgets periods and incidents.
	for _, change := range c.Changes {
		in := change.Incident
		if !s.Incidents.IsOutage(in) {
			continue
		}
		previous, _ := before.Latest(in.Key())
		for _, period := range in.Downtime.Periods {
			if !period.IsOngoing() && !slices.ContainsFunc(previous.Downtime.Periods, period.Equal) {
				changed[in.Subject.Group] = history(in.Subject.Group).With(s.listedOutage(in, period))
			}
		}
	}

	// order-free: each group is updated independently.
	for group, outage := range c.Planned {
		h := history(group)
		h.Planned = &outage
		if !outage.IsOngoing() {
			h.Planned = nil
			h = h.With(outage)
		}
		changed[group] = h
	}

	if len(changed) > 0 {
		s.Groups = writableCopy(s.Groups)
	}
	// order-free: each group is updated independently.
	for name, h := range changed {
		if g, exists := s.Groups[name]; exists {
			g.History = h
			s.Groups[name] = g
		}
	}
	return s
}

// listedOutage describes one period of an incident. Maintenance mode makes it a planned outage, unless it was turned on
// only in response.
func (s *State) listedOutage(in incident.Incident, period incident.Period) incident.ListedOutage {
	group := in.Subject.Group
	m := s.Maintenance.Overlapping(group, s.Groups[group].Owner)
	outage := incident.ListedOutage{Period: period, Planned: in.Excused && m != nil && !m.Since.After(period.From), Cause: in.Cause}
	if in.Code == catalog.GroupUnreachable {
		outage.Cause = catalog.New(catalog.OutageUnreachable)
	}
	return outage
}

// Uptime returns the outages of a group in the last 30 days, or nil if the group has never been available.
func (s *State) Uptime(group string, now time.Time) *incident.Uptime {
	var ongoing []incident.ListedOutage
	for i := range s.Incidents.Open {
		in := &s.Incidents.Open[i]
		if in.Subject.Group != group || !s.Incidents.IsOutage(*in) {
			continue
		}
		if i := slices.IndexFunc(in.Downtime.Periods, incident.Period.IsOngoing); i >= 0 {
			ongoing = append(ongoing, s.listedOutage(*in, in.Downtime.Periods[i]))
		}
	}
	return s.Groups[group].History.Uptime(ongoing, now)
}
