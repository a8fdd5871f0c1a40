package deadline

import "testing"

// The supervisor may or may not receive the last lease of an exiting agent. In neither case may the VIP
// outlast that lease.
func TestExecutorIgnoresBackupDelay(t *testing.T) {
	for _, reported := range []int{400, 2500} {
		var c Tracker
		until := at(reported + 2000).UnixNano()
		c.Receive(Message{Until: &until, Lease: at(reported).UnixNano()}, at(0))
		o, _ := c.ExecutorJob(at(2500))
		executor := o.NewTracker(at(100), nil)
		if executor.Step(at(2399)).Release || !executor.Step(at(2500)).Release {
			t.Errorf("after a report of a lease until %d ms it acts at %v", reported, timeFromNanos(o.Until).Sub(at(0)))
		}
	}
}

// The exited agent left a long lease in the file, so a successor's lease may expire earlier.
func TestHasSuccessor(t *testing.T) {
	o := ExecutorJob{LastLease: at(2500).UnixNano()}
	for next, want := range map[int]bool{900: false, 1200: true, 2500: false, 3000: true} {
		if got := o.HasSuccessor(at(1000), at(next)); got != want {
			t.Errorf("a lease until %d ms is a successor's: %v", next, got)
		}
	}
}
