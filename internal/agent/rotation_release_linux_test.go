//go:build release

package agent

import (
	"sync"
	"testing"

	"hacluster/internal/manage/api"
)

// Several administrators rotate the keys concurrently. Every node must end up with the committed keys, which
// at first exist only on the leader's disk.
func TestConcurrentKeyRotations(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	for range 5 {
		var both sync.WaitGroup
		for range 3 {
			both.Go(func() {
				if _, err := c.write(api.RotateKeysRequest{}); err != nil {
					t.Log(err)
				}
			})
		}
		both.Wait()
		c.waitForCurrentKeys()
	}
}
