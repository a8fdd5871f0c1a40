package conns

import (
	"sync"
	"testing"
)

// When a lease expires, the agent and the supervisor delete the same tables. Both must succeed.
func TestConcurrentTakeDown(t *testing.T) {
	t.Parallel()
	w := newWorldOfForward(t)
	other := w.open(w.N1)
	for range 50 {
		if err := w.m1.SetUp(); err != nil {
			t.Fatal(err)
		}
		if err := w.m1.Ready(); err != nil {
			t.Fatal(err)
		}
		var both sync.WaitGroup
		for _, m := range []*nodeOfForward{w.m1, other} {
			both.Go(func() {
				if err := m.Forwarder.TakeDown(); err != nil {
					t.Error(err)
				}
				if err := m.Filter.TakeDown(); err != nil {
					t.Error(err)
				}
			})
		}
		both.Wait()
	}
}
