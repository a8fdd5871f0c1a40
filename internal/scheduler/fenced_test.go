package scheduler

import (
	"testing"
	"time"
)

func TestThePauseGrowsOnlyWhileTheSameGroupsWait(t *testing.T) {
	now := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		failed Order
		want   time.Duration
	}{
		"for the same groups":    {Order{Node: "a", Epoch: 7}, 80 * time.Second},
		"for an earlier trouble": {Order{Node: "a", Epoch: 6}, firstPause},
		"by an administrator":    {Order{Node: "a", Epoch: 7, ByHand: true}, firstPause},
	} {
		var r Runs
		r.Forget()
		for range 5 {
			r.Ended(r.Begin(c.failed, 1, Heartbeat{}, false).Number, "no route", now)
		}
		if got := r.Views["a"].Next(7).Sub(now); got != c.want {
			t.Errorf("after five failures %s: %s, want %s", name, got, c.want)
		}
	}
}
