package address

import (
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// The reconcile loop calls IsDraining in every pass, even while a start or stop ends the drain.
func TestIsDrainingDuringStop(t *testing.T) {
	ended := make(chan struct{})
	close(ended)
	c, done := &Drainer{}, make(chan struct{})
	var loop sync.WaitGroup
	for range 4 {
		loop.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					c.IsDraining()
				}
			}
		})
	}
	for range 100_000 {
		c.mu.Lock()
		c.active = &activeDrain{state: DrainState{Outgoing: true}, stop: func() {}, done: ended}
		c.mu.Unlock()
		c.stopPolling()
	}
	close(done)
	loop.Wait()
}

func TestResetIsRetriedOnlyWhileGuarded(t *testing.T) {
	for name, c := range map[string]struct {
		late, stands []bool // results of successive calls; the last one repeats
		want         int
	}{
		"in time":                {[]bool{false}, []bool{true}, 1},
		"late twice":             {[]bool{true, true, false}, []bool{true}, 3},
		"always late":            {[]bool{true}, []bool{true}, 5},
		"without a filter":       {[]bool{true}, []bool{false}, 1},
		"the filter is lost now": {[]bool{true}, []bool{true, true, false}, 3},
	} {
		tries, asked := 0, 0
		retryReset(func() bool { tries++; return c.late[min(tries, len(c.late))-1] },
			func() bool { asked++; return c.stands[min(asked, len(c.stands))-1] }, 5)
		if tries != c.want {
			t.Errorf("%s: %d tries, want %d", name, tries, c.want)
		}
	}
}

func TestMergeDrainReports(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	r := func(epoch uint64, total, left, cut int, done bool, until time.Time) cluster.DrainReport {
		return cluster.DrainReport{Epoch: epoch, Total: total, Remaining: left, Cut: cut, Done: done, Until: until}
	}
	for name, c := range map[string]struct {
		all  []cluster.DrainReport
		want cluster.DrainReport
	}{
		"one": {[]cluster.DrainReport{r(3, 4, 2, 1, true, early)}, r(3, 4, 2, 1, true, early)},
		"two": {[]cluster.DrainReport{r(3, 4, 2, 1, true, early), r(3, 5, 1, 2, true, late)}, r(3, 9, 3, 3, true, late)},
		"one of them goes on": {[]cluster.DrainReport{r(3, 4, 0, 1, true, late), r(3, 5, 1, 0, false, early)},
			r(3, 9, 1, 1, false, late)},
		"one of a move before": {[]cluster.DrainReport{r(3, 4, 0, 1, true, late), r(2, 5, 1, 0, false, early)},
			r(3, 4, 0, 1, true, late)},
		"the first of it is so": {[]cluster.DrainReport{r(2, 5, 1, 0, false, early), r(3, 4, 0, 1, true, late)},
			r(3, 4, 0, 1, true, late)},
	} {
		var sum *cluster.DrainReport
		for _, one := range c.all {
			sum = MergeDrainReports(sum, one)
		}
		if *sum != c.want {
			t.Errorf("%s: %+v, want %+v", name, *sum, c.want)
		}
	}
}

// A configuration change can replace the Drainer during a drain. Only the new one may poll.
func TestClosedDrainerStopsPolling(t *testing.T) {
	c := &Drainer{cfg: DrainerConfig{Plans: stalePlans{}, Clock: clock.Now, Wake: func() {}}}
	c.startPolling(DrainState{Until: clock.Now().Add(time.Hour)})
	d := c.current()
	c.Close()
	select {
	case <-d.done:
	default:
		t.Error("the drain is synced by two")
	}
}
