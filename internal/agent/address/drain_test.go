package address

import (
	"sync"
	"testing"
)

// The act loop asks in each round, also while a start or a stop ends the drain.
func TestADrainCanEndWhileItIsAskedFor(t *testing.T) {
	ended := make(chan struct{})
	close(ended)
	c, done := &Connections{}, make(chan struct{})
	var loop sync.WaitGroup
	for range 4 {
		loop.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
					c.Finishing()
				}
			}
		})
	}
	for range 100_000 {
		c.mu.Lock()
		c.drain = &draining{DrainOfProgress: DrainOfProgress{Giving: true}, stop: func() {}, ended: ended}
		c.mu.Unlock()
		c.end()
	}
	close(done)
	loop.Wait()
}
