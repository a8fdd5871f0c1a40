package cluster

import (
	"slices"
	"testing"
	"time"
)

func TestRecordsOfOnePauseAreMerged(t *testing.T) {
	now := time.Now()
	pause := func(node string, ago, seconds time.Duration) Pause {
		return Pause{Node: node, End: now.Add(-ago), Length: seconds * time.Second}
	}
	got := MergePauses("a", now.Add(-PauseRetention), []Pause{pause("a", 15*24*time.Hour, 9), pause("a", time.Hour, 4), pause("c", 0, 7),
		pause("a", time.Hour, 5), pause("a", time.Minute, 1)})
	if want := []Pause{pause("a", time.Hour, 5), pause("a", time.Minute, 1)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
