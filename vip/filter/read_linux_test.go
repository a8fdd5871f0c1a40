package filter

import (
	"errors"
	"testing"
	"time"

	"hacluster/internal/testutil"
	"hacluster/vip/viptest"
)

// Reads must reflect the kernel's state, and distinguish a missing set from an empty one.
func TestFilterStateIsReadFromKernel(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	m := w.m1
	viptest.Must(t, m.OpenUntil(w.Addrs(), viptest.FromNow(time.Minute)))
	m.mu.Lock()
	defer m.mu.Unlock()
	left, err := m.listSet(inet4.managed)
	if err != nil || len(left) != 1 {
		t.Errorf("%v, %v", left, err)
	}
	for _, s := range inet4.alive {
		left, err := m.listSet(s)
		if d := left[w.v4.Address.Addr()]; err != nil || d <= 0 || d > time.Minute {
			t.Errorf("%s: %v, %v", s.Name, left, err)
		}
	}
	gone := *inet4.managed
	gone.Name = "nothing"
	if got, err := m.listSet(&gone); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("a set that is missing: %v, %v", got, err)
	}
	if err := m.rules.Check(filterTables()); err != nil {
		t.Error(err)
	}
	testutil.Run(t, "ip", "netns", "exec", w.N1, "nft", "flush", "chain", "inet", TableName, "out")
	if err := wrapNotSetUp(m.rules.Check(filterTables())); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("without the rules of one chain: %v", err)
	}
	testutil.Run(t, "ip", "netns", "exec", w.N1, "nft", "delete", "table", "arp", TableName)
	if err := wrapNotSetUp(m.rules.Check(filterTables())); !errors.Is(err, ErrNotSetUp) {
		t.Errorf("without a table: %v", err)
	}
}
