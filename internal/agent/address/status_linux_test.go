//go:build integration

package address

import (
	"strings"
	"testing"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/internal/core/reconcile"
)

// idleRunner is the Runner of a VIP that has not been started.
type idleRunner struct{ Runner }

func (idleRunner) Snapshot() reconcile.Resource { return reconcile.Resource{} }

// An externally configured VIP causes a warning, is silenced by the filter, and is replaced by a start.
// Without the filter it is removed immediately, unless this node can never own it.
func TestExternallyConfiguredVIP(t *testing.T) {
	for name, c := range map[string]struct {
		filtered, impossible, own, removed bool
	}{
		"behind a filter":                    {filtered: true},
		"without a filter":                   {removed: true},
		"where it can never be held":         {impossible: true},
		"where members reach the node by it": {own: true},
	} {
		t.Run(name, func(t *testing.T) {
			a, mine, _ := newAddress(t)
			a.cfg.Leases, a.cfg.PossibleOwner, a.cfg.IsNodeAddress = fakeLeases{heldByLastOwner: true}, !c.impossible, c.own
			if c.filtered {
				if _, err := a.cfg.Filter.Guard(testVIP.Addr()); err != nil {
					t.Fatal(err)
				}
			}
			testutil.Run(t, "ip", "-n", mine, "addr", "add", testVIP.String(), "dev", "eth0")
			if st, err := a.Status(t.Context()); err != nil || st.Running || st.Detail != "added to eth0 outside the cluster" {
				t.Errorf("%+v, %v", st, err)
			}
			if a.orphaned.Load() != c.removed {
				t.Errorf("is removed: %v, want %v", a.orphaned.Load(), c.removed)
			}
			if f := (Managed{Address: a, Runner: idleRunner{}}).filterTarget(); f.PossibleOwner == (c.own || c.impossible) {
				t.Errorf("the filter stands before it: %v", f.PossibleOwner)
			}
			want := "ip addr del " + testVIP.String() + " dev eth0"
			if c.own {
				want = string(catalog.VIPIsNodeAddress)
			}
			if w := incidenttest.Text(t, a.Conditions()); !strings.Contains(w, want) {
				t.Errorf("warning %q, want %q in it", w, want)
			}
			err := a.Start(t.Context(), 1)
			if (err != nil) != c.own {
				t.Errorf("started: %v", err)
			}
			if st, err := a.Status(t.Context()); err != nil || st.Running == c.own || (a.foreign.Load() != nil) != c.own {
				t.Errorf("after the start: %+v, %v, by hand %v", st, err, a.foreign.Load())
			}
		})
	}
}
