package address

import (
	"sync"
	"testing"
)

// The act loop asks in each round, also while a start or a stop ends the drain.
func TestADrainCanEndWhileItIsAskedFor(t *testing.T) {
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
		c.active = &activeDrain{DrainState: DrainState{Outgoing: true}, stop: func() {}, done: ended}
		c.mu.Unlock()
		c.stopPolling()
	}
	close(done)
	loop.Wait()
}
