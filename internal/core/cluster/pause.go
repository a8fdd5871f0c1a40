package cluster

import (
	"fmt"
	"time"
)

const (
	// PauseRetention is how long pauses are remembered.
	PauseRetention = 14 * 24 * time.Hour
	// MinPause is the length of the shortest pause that is recorded.
	MinPause = 250 * time.Millisecond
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
