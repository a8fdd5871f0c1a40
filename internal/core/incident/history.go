package incident

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

const (
	day = 24 * time.Hour
	// historyLength is how long a History remembers an outage.
	historyLength = 30 * day
	// maxListedOutages limits History.Outages.
	maxListedOutages = 50
)

// A ListedOutage is a period in which clients could not use a group.
type ListedOutage struct {
	Period
	Planned bool            `json:"planned,omitempty"` // True if it was requested, or began in maintenance mode.
	Cause   catalog.Message `json:"cause"`             // Why the group was down.
}

// DowntimeSum adds up outages.
type DowntimeSum struct {
	Count     int           `json:"count"`        // The number of outages.
	Planned   time.Duration `json:"planned_ns"`   // The planned downtime.
	Unplanned time.Duration `json:"unplanned_ns"` // The unplanned downtime.
}

func (s *DowntimeSum) addTime(d time.Duration, planned bool) {
	if planned {
		s.Planned += d
	} else {
		s.Unplanned += d
	}
}

// DailyDowntime is the downtime of one day in UTC. An outage is counted on the day on which it ends.
type DailyDowntime struct {
	Day time.Time `json:"day"`
	DowntimeSum
}

// History holds the outages of one group in the last 30 days. Its methods never modify the slices.
type History struct {
	// Since is when the group was first available. Nothing is recorded before that.
	Since time.Time `json:"since,omitzero"`
	// Outages holds the latest outages that have ended, in chronological order. They do not overlap.
	Outages []ListedOutage `json:"outages,omitempty"`
	// Earlier holds the sums of the outages that no longer fit into Outages.
	Earlier []DailyDowntime `json:"earlier,omitempty"`
	// Planned is the planned outage in progress, or nil. An unplanned one is an open incident.
	Planned *ListedOutage `json:"planned,omitempty"`
}

// With returns the history with an outage that has ended. Time that is already listed is not counted again.
func (h History) With(o ListedOutage) History {
	if h.Since.IsZero() {
		return h
	}
	oldest := o.To.Add(-historyLength)
	o.From = latest(o.From, h.Since)
	o.Cause = o.Cause.Brief() // The output of probes can be long, and the event log has it.

	// Insert the parts of the outage that lie between the listed ones.
	var outages []ListedOutage
	for _, listed := range h.Outages {
		part := o
		if listed.From.Before(part.To) {
			part.To = listed.From
		}
		outages = append(outages, part, listed)
		o.From = latest(o.From, listed.To)
	}
	h.Outages = slices.DeleteFunc(append(outages, o), func(o ListedOutage) bool { return !o.To.After(latest(o.From, oldest)) })

	// Keep only daily sums of the outages that do not fit.
	h.Earlier = slices.DeleteFunc(slices.Clone(h.Earlier), func(d DailyDowntime) bool { return d.Day.Add(day).Before(oldest) })
	for ; len(h.Outages) > maxListedOutages; h.Outages = h.Outages[1:] {
		old := h.Outages[0]
		for from := latest(old.From, oldest); from.Before(old.To); {
			midnight := from.Truncate(day).UTC()
			i := slices.IndexFunc(h.Earlier, func(d DailyDowntime) bool { return d.Day.Equal(midnight) })
			if i < 0 {
				i, h.Earlier = len(h.Earlier), append(h.Earlier, DailyDowntime{Day: midnight})
			}
			to := midnight.Add(day)
			if !old.To.After(to) {
				to = old.To
				h.Earlier[i].Count++
			}
			h.Earlier[i].addTime(to.Sub(from), old.Planned)
			from = to
		}
	}
	return h
}

// Uptime describes the availability of a group in the last 30 days.
type Uptime struct {
	Since   time.Time `json:"since"`   // The start of the period: 30 days ago, or when the group was first available.
	Percent float64   `json:"percent"` // The share of the period without an outage, rounded down to three decimals.
	DowntimeSum
	// The latest 50 outages, latest first, with `from`, `to`, `planned` and `cause`. An ongoing outage has no `to`.
	Outages []ListedOutage `json:"outages,omitempty"`
}

// Uptime sums up the history and the ongoing outages of open incidents. It returns nil if the group has never been available.
func (h History) Uptime(ongoing []ListedOutage, now time.Time) *Uptime {
	if h.Since.IsZero() || !now.After(h.Since) {
		return nil
	}
	if h.Planned != nil {
		ongoing = append(slices.Clip(ongoing), *h.Planned)
	}
	for _, o := range ongoing {
		o.To = now
		h = h.With(o)
	}

	// A daily sum cannot be divided. If the period would begin within one, it begins on the next day instead.
	start := now.Add(-historyLength)
	u := &Uptime{Since: latest(h.Since, start)}
	for _, d := range h.Earlier {
		if latest(d.Day, h.Since).Before(start) {
			u.Since = latest(u.Since, d.Day.Add(day))
			continue
		}
		u.Count += d.Count
		u.Planned += d.Planned
		u.Unplanned += d.Unplanned
	}

	for _, o := range slices.Backward(h.Outages) {
		if !o.To.After(u.Since) {
			break
		}
		u.Count++
		u.addTime(o.To.Sub(latest(o.From, u.Since)), o.Planned)
		if len(ongoing) > 0 && o.To.Equal(now) {
			o.To = time.Time{}
		}
		u.Outages = append(u.Outages, o)
	}

	// Rounding down never turns a short outage into 100%.
	observed := now.Sub(u.Since)
	available := max(0, observed-u.Planned-u.Unplanned)
	u.Percent = float64(int(100_000*(float64(available)/float64(observed)))) / 1000
	return u
}
