package admin

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestRecordsOfOnePauseAreMerged(t *testing.T) {
	now := time.Now()
	pause := func(node string, ago, seconds time.Duration) cluster.Pause {
		return cluster.Pause{Node: node, End: now.Add(-ago), Length: seconds * time.Second}
	}
	got := mergePauses("a", map[string]cluster.Report{
		"b": {Pauses: []cluster.Pause{pause("a", 15*24*time.Hour, 9), pause("a", time.Hour, 4), pause("c", 0, 7)}},
		"c": {Pauses: []cluster.Pause{pause("a", time.Hour, 5), pause("a", time.Minute, 1)}},
	}, now)
	if want := []cluster.Pause{pause("a", time.Hour, 5), pause("a", time.Minute, 1)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
