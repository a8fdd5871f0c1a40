package incident

import (
	"slices"
	"time"
)

// Period is a span of time in which a group was down. To is zero while it lasts.
type Period struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to,omitzero"`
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

func (d Downtime) equal(o Downtime) bool {
	return d.Earlier == o.Earlier && slices.EqualFunc(d.Periods, o.Periods, Period.Equal)
}
