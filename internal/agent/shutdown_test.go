package agent

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// A stopping agent waits only while another node could still take its groups.
func TestIsHandoverFutile(t *testing.T) {
	holds := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {Holding: true}}}
	empty := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {}}}
	for name, c := range map[string]struct {
		known, expired bool
		left           time.Duration
		leader         string
		report         cluster.Report
		want           bool
	}{
		"its lease runs":      {true, true, 1, "", empty, false},
		"no majority is left": {true, false, 0, "", empty, true},
		"no majority is left, and a service still stops": {true, false, 0, "", holds, false},
		"it lost its lease for a moment":                 {true, false, 0, "n2", empty, false},
		"it was removed":                                 {true, true, 0, "n2", empty, true},
		"it was started just now":                        {false, false, 0, "", empty, false},
		"it was started, and nobody has answered":        {false, true, 0, "", empty, true},
	} {
		if got := isHandoverFutile(c.known, c.expired, c.left, c.leader, c.report); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}

func TestCatchUpTimeout(t *testing.T) {
	const longest = 12 * time.Second
	for name, c := range map[string]struct {
		uptime   time.Duration
		caughtUp bool
		leader   string
		want     time.Duration
	}{
		"started without quorum long ago": {time.Minute, false, "", 0},
		"the previous lease may be valid": {2 * time.Second, false, "", 10 * time.Second},
		"catching up with a leader":       {time.Minute, false, "n2", longest},
		"during an election":              {time.Minute, true, "", longest},
	} {
		if got := catchUpTimeout(longest, c.uptime, c.caughtUp, c.leader); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
