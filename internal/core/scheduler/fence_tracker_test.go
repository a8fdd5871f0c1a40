package scheduler

import (
	"testing"
	"time"
)

func TestFenceBackoffGrowsWithinEpoch(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		failed FenceRequest
		want   time.Duration
	}{
		"for the same groups":    {FenceRequest{Node: "a", Epoch: 7}, 80 * time.Second},
		"for an earlier trouble": {FenceRequest{Node: "a", Epoch: 6}, initialFenceRetryDelay},
		"by an administrator":    {FenceRequest{Node: "a", Epoch: 7, Manual: true}, initialFenceRetryDelay},
	} {
		var r fenceTracker
		r.reset()
		for range 5 {
			r.finish(r.begin(c.failed, 1, heartbeatID{}, false).ID, "no route", now)
		}
		if got := r.statuses["a"].nextAttempt(7).Sub(now); got != c.want {
			t.Errorf("after five failures %s: %s, want %s", name, got, c.want)
		}
	}
}
