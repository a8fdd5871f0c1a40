package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

const (
	// PauseRetention is how long pauses are remembered.
	PauseRetention = 14 * 24 * time.Hour
	// MinPause is the length of the shortest pause that is recorded.
	MinPause = 250 * time.Millisecond
	// MinInterruption is the length from which clients notice a pause or a lost link.
	MinInterruption = time.Second
	// InterruptionWindow is the time within which the interruptions of a node are counted.
	InterruptionWindow = 10 * time.Minute
)

// Pause is a period in which a node's agent did not run, as another node measured it. No decision depends on it.
type Pause struct {
	Node   string        `json:"node"`      // The node that was paused.
	End    time.Time     `json:"end"`       // When its heartbeats arrived again, by the observer's clock.
	Length time.Duration `json:"length_ns"` // The length, which may be too short by one heartbeat interval.
}

// Start is when the pause began.
func (p Pause) Start() time.Time { return p.End.Add(-p.Length) }

// String returns a sentence such as "tomcat1 was paused for 14 s".
func (p Pause) String() string {
	precision := 100 * time.Millisecond
	if p.Length >= 11*time.Second { // a pause just over the default tolerance must not read as 10 s
		precision = time.Second
	}
	return fmt.Sprintf("%s was paused for %.6g s", p.Node, p.Length.Round(precision).Seconds())
}

// MergePauses returns the pauses of a node that have ended after a time, oldest first. Overlapping records describe the same
// pause, and the longest one is kept.
func MergePauses(node string, after time.Time, records []Pause) (merged []Pause) {
	records = slices.DeleteFunc(slices.Clone(records), func(p Pause) bool { return p.Node != node || !p.End.After(after) })
	slices.SortFunc(records, func(a, b Pause) int { return cmp.Or(a.Start().Compare(b.Start()), a.End.Compare(b.End)) })
	for _, p := range records {
		last := len(merged) - 1
		if last < 0 || p.Start().After(merged[last].End) {
			merged = append(merged, p)
		} else if p.Length > merged[last].Length {
			merged[last] = p
		}
	}
	return merged
}
