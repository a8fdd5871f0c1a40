package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/reconcile"
)

func TestMoveToAnExpiredCertificateIsUndone(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		onOwner, onStandby time.Duration // until the expiry
		move, owner        string
	}{
		"only on the new owner": {day, -day, "drain n1", "n1"},
		"on both":               {-day, -day, "drain n1", "n2"},
		"on neither":            {2 * day, day, "drain n1", "n2"},
		"a failover":            {day, -day, "power n1 off", "n2"},
	} {
		w := newFakeCluster(t)
		w.play(coldPair)
		began := w.wall()
		w.editApp("n1", func(r *reconcile.Resource) { r.CertificateExpiry = began.Add(c.onOwner) })
		w.play("run 1s\n" + c.move)
		for range 100 { // Each start and stop replaces the fake resource.
			for node, left := range map[string]time.Duration{"n1": c.onOwner, "n2": c.onStandby} {
				if w.nodes[node].local["job"] != nil {
					w.editApp(node, func(r *reconcile.Resource) { r.CertificateExpiry = began.Add(left) })
				}
			}
			w.play("run 300ms")
		}

		gs := w.state.Groups["job"]
		if gs.Owner != c.owner {
			t.Errorf("%s: the owner is %s:\n%s", name, gs.Owner, strings.Join(w.out, "\n"))
		} else if rollback := gs.Rollback; c.owner == "n1" && (rollback == nil || !strings.Contains(rollback.Cause.String(), "certificate expired")) {
			t.Errorf("%s: the rollback is %+v", name, rollback)
		}
	}
}
