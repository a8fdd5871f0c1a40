package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// checkPauses compares each node's longest recorded pause with the timing profiles.
func checkPauses(st api.Status) (out []Check) {
	for _, n := range st.Nodes {
		if len(n.Pauses) == 0 {
			continue
		}
		longest := slices.MaxFunc(n.Pauses, func(a, b cluster.Pause) int { return cmp.Compare(a.Length, b.Length) })
		result, advice := judgePause(n.Name, longest.Length, st.Timing)
		out = append(out, finding(result, "pauses", n.Name, "%s at %s, its longest pause in the last 14 days. %s",
			longest, timefmt.Timestamp(longest.Start()), advice))
	}
	if len(out) == 0 {
		out = append(out, finding(OK, "pauses", "", "no pause of a node was recorded in the last 14 days"))
	}
	return out
}

func judgePause(node string, length time.Duration, current lease.Timing) (Result, string) {
	// The pause may have been one heartbeat interval longer than measured.
	fastest, found := fastestTolerating(length + current.Heartbeat)
	tolerated := length <= current.PauseTolerance()
	switch {
	case tolerated && found && fastest.Lease < current.Lease:
		return OK, fmt.Sprintf("The current timing (%s) tolerates this pause, and so would %s.", current.Profile,
			fastest.Profile)
	case tolerated:
		return OK, fmt.Sprintf("The current timing (%s) tolerates this pause.", current.Profile)
	case !found:
		return Warn, fmt.Sprintf("No timing profile tolerates such a long pause. Run `hactl node drain %s` before a "+
			"snapshot or migration, and `hactl node resume %[1]s` afterwards. Or set a longer `lease` under "+
			"[timing_override] in cluster.toml: the standard profile tolerates a pause of 80%% of the lease. A longer "+
			"lease also delays the failover after a crash.", node)
	case fastest.Profile == current.Profile:
		return Warn, fmt.Sprintf("The %s profile would have tolerated this pause. Remove the shorter lease from "+
			"cluster.toml and run `hactl apply`.", fastest.Profile)
	}
	return Warn, fmt.Sprintf("The %s profile would have tolerated this pause, but %s does not. Set timing = %[1]q in "+
		"cluster.toml and run `hactl apply`.", fastest.Profile, current.Profile)
}

// fastestTolerating returns the timing of the profile with the shortest lease that tolerates a pause.
func fastestTolerating(pause time.Duration) (lease.Timing, bool) {
	for _, profile := range []lease.Profile{lease.Fast, lease.LAN, lease.Standard} {
		t, err := lease.Derive(profile, lease.Filter, lease.Overrides{})
		if err == nil && pause <= t.PauseTolerance() {
			return t, true
		}
	}
	return lease.Timing{}, false
}
