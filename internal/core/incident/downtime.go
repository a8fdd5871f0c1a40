package incident

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// Period is a span of time in which a group was down. To is zero while it lasts.
type Period struct {
	From time.Time `json:"from"`        // The start.
	To   time.Time `json:"to,omitzero"` // The end, unless the period is ongoing.
}

// IsOngoing reports whether the period has no end yet.
func (p Period) IsOngoing() bool { return p.To.IsZero() }

// Equal reports whether two periods are the same.
func (p Period) Equal(o Period) bool { return p.From.Equal(o.From) && p.To.Equal(o.To) }

// Length returns the duration of the period. An ongoing period ends at now.
func (p Period) Length(now time.Time) time.Duration {
	if p.IsOngoing() {
		return max(0, now.Sub(p.From))
	}
	return max(0, p.To.Sub(p.From))
}

// Downtime is the time in which a group was down during one incident.
type Downtime struct {
	// Periods holds the latest periods in chronological order. They do not overlap.
	Periods []Period `json:"periods,omitempty"`
	// Earlier is the sum of the periods that no longer fit into Periods.
	Earlier time.Duration `json:"earlier_ns,omitempty"`
}

// maxPeriods limits Downtime.Periods.
const maxPeriods = 32

// Total returns the sum of all periods. An ongoing period ends at now.
func (d Downtime) Total(now time.Time) time.Duration {
	total := d.Earlier
	for _, p := range d.Periods {
		total += p.Length(now)
	}
	return total
}

// MaxOutageGap is the longest gap within one outage. The leader and the owners each measure a part of it.
const MaxOutageGap = time.Second

// IndexOfLatestOutage returns the index of the period with which the latest outage begins, or 0 if there is none.
func IndexOfLatestOutage(periods []Period) int {
	i := max(0, len(periods)-1)
	for i > 0 && periods[i].From.Sub(periods[i-1].To) <= MaxOutageGap {
		i--
	}
	return i
}

// LatestOutage returns the incident without its earlier outages. An incident joins outages that follow each other
// closely, so that they cause one notification, but its cause and arguments describe only the latest one.
func (in Incident) LatestOutage() Incident {
	if i := IndexOfLatestOutage(in.Downtime.Periods); i > 0 {
		in.Since, in.Downtime = in.Downtime.Periods[i].From, Downtime{Periods: in.Downtime.Periods[i:]}
	}
	return in
}

// LatestEndedOutage is like LatestOutage, but skips an ongoing outage. h is the history of the group.
func (in Incident) LatestEndedOutage(h History) (outage Incident, exists bool) {
	if !in.IsActive() {
		return in.LatestOutage(), true
	}
	ended := in.Downtime.Periods[:IndexOfLatestOutage(in.Downtime.Periods)]
	if len(ended) == 0 {
		return Incident{}, false
	}

	// Only the history still has the cause of that outage.
	in.Downtime.Periods, in.End = ended, ended[len(ended)-1].To
	in.Args, in.Cause = nil, catalog.Message{}
	if i := slices.IndexFunc(h.Outages, func(o ListedOutage) bool { return o.To.Equal(in.End) }); i >= 0 {
		in.Cause = h.Outages[i].Cause
	}
	return in.LatestOutage(), true
}

func (d Downtime) equal(o Downtime) bool {
	return d.Earlier == o.Earlier && slices.EqualFunc(d.Periods, o.Periods, Period.Equal)
}

// with returns the downtime with further periods, which must be in chronological order. Time that is already recorded
// is not counted again.
func (d Downtime) with(periods []Period) Downtime {
	if len(periods) == 0 {
		return d
	}
	d.Periods = slices.Clone(d.Periods)
	for _, p := range periods {
		d.add(p)
	}
	for len(d.Periods) > maxPeriods {
		d.Earlier += d.Periods[0].Length(time.Time{})
		d.Periods = d.Periods[1:]
	}
	return d
}

func (d *Downtime) add(p Period) {
	if len(d.Periods) == 0 {
		d.Periods = append(d.Periods, p)
		return
	}
	last := &d.Periods[len(d.Periods)-1]
	// Times that were converted from another clock vary a little with each call, which must not count as a change.
	const conversionError = time.Second
	isFirst := len(d.Periods) == 1 && d.Earlier == 0
	if isFirst && last.IsOngoing() && last.From.Sub(p.From) > conversionError {
		last.From = p.From // The leader has learned that the outage began earlier, for example before a reboot.
	}
	switch {
	case last.IsOngoing() && p.IsOngoing():
	case last.IsOngoing():
		last.To = latest(last.From, p.To) // The owner reports the end of the period that the leader saw begin.
	case p.IsOngoing() || p.To.After(last.To):
		d.Periods = append(d.Periods, Period{From: latest(p.From, last.To), To: p.To})
	}
}

// endedAt returns the downtime with the ongoing period, if any, ended at the given time.
func (d Downtime) endedAt(end time.Time) Downtime {
	if n := len(d.Periods); n > 0 && d.Periods[n-1].IsOngoing() {
		return d.with([]Period{{From: d.Periods[n-1].From, To: end}})
	}
	return d
}

// IsOutage reports whether the downtime of an incident counts toward the downtime of its group. A group that is
// unreachable from outside may also go down, for example when it moves. That time is part of the longer outage.
func (l Log) IsOutage(in Incident) bool {
	contains := func(other Incident) bool {
		return other.Code == catalog.GroupUnreachable && other.Subject == in.Subject && other.Since.Before(in.Since) &&
			(other.IsActive() || !other.End.Before(in.End))
	}
	return in.Code == catalog.GroupUnreachable ||
		in.Code == catalog.GroupDown && !slices.ContainsFunc(l.Open, contains) && !slices.ContainsFunc(l.Recent, contains)
}
