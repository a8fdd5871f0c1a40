package deadline

import "testing"

// Whether the supervisor has still heard of an ending agent's last lease is a race. The address must not stay longer
// for that.
func TestAnExecutorDoesNotWaitForTheBackupOfTheGate(t *testing.T) {
	for _, reported := range []int{400, 2500} {
		var c Clock
		until := at(reported + 2000).UnixNano()
		c.Receive(Message{Until: &until, Lease: at(reported).UnixNano()}, at(0))
		o, _ := c.Order(at(2500))
		executor := o.Clock(at(100), nil)
		if executor.Due(at(2399)).Release || !executor.Due(at(2500)).Release {
			t.Errorf("after a report of a lease until %d ms it acts at %v", reported, instant(o.Until).Sub(at(0)))
		}
	}
}

// An agent that was started twice within seconds held nothing the second time, and ended with a long lease.
func TestWhoseLeaseIsInTheFile(t *testing.T) {
	o := Order{Last: at(2500).UnixNano()}
	for next, want := range map[int]bool{900: false, 1200: true, 2500: false, 3000: true} {
		if got := o.Succeeded(at(1000), at(next)); got != want {
			t.Errorf("a lease until %d ms is a successor's: %v", next, got)
		}
	}
}
