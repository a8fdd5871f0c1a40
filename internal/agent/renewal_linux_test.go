//go:build integration

package agent

import (
	"slices"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

// An idle node renews its lease and its filter ten times per second. Few of these renewals need a full pass.
func TestRenewalNeedsNoFullPass(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, lanTiming)
	g.waitForOtherLeader("a")
	n := g.nodes["a"].agent
	grants, fullPasses := map[time.Time]bool{}, map[time.Time]bool{}
	var behind []time.Duration // how long before the lease the filter would close
	for end := clock.Now().Add(ioTimeout); len(grants) < 40 && clock.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		until, _ := n.leases.Expiry("web")
		grants[until], fullPasses[n.reconciler.lastFullPassTime()] = true, true
		entries, err := n.stack.Filter.Entries()
		if err != nil || len(entries) != 1 {
			t.Fatalf("the filter has %v (%v)", entries, err)
		}
		behind = append(behind, until.Sub(clock.Now().Add(entries[0].Remaining)))
	}
	slices.Sort(behind)
	median := behind[len(behind)/2]
	t.Logf("%d renewals, %d full passes; the filter closes %v before the end of the lease (median of %d)", len(grants),
		len(fullPasses), median, len(behind))
	if len(grants) < 10 || 2*len(fullPasses) > len(grants) {
		t.Errorf("%d renewals, %d full passes", len(grants), len(fullPasses))
	}
	if median > n.timing.Current().Heartbeat {
		t.Errorf("the filter closes %v before the end of the lease: it does not follow the renewals", median)
	}
}
