//go:build integration

package supervisor

import (
	"log/slog"
	"testing"
	"time"

	"hacluster/resources"
	"hacluster/resources/driver"
)

// S2: the previous supervisor was killed while a stop command hung. The next owner does not wait for a second
// kill timeout.
func TestLateKillCountsBudgetFromLeaseExpiry(t *testing.T) {
	const budget = 20 * time.Second
	for _, late := range []time.Duration{budget - time.Second, time.Hour} {
		dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
		sh := func(script string) []string { return []string{"/bin/sh", "-c", "cd " + dir + "; " + script} }
		s := resources.Spec{Group: "g", Name: "s", Kind: resources.KindScript, Exclusive: true, StateDir: dir,
			KillTimeout: budget, Stop: sh("sleep 100"), Status: sh("flock -n lock true && exit 3; exit 0"),
			Start: sh("exec 9>lock; flock 9; setsid sleep 100 >/dev/null 2>&1 &")}
		drv, err := driver.New(s, log)
		if err == nil {
			err = drv.Start(t.Context(), 1)
		}
		if err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		if left := KillAll([]resources.Spec{s}, late, log); len(left) > 0 || time.Since(begun) > budget/2 {
			t.Errorf("%v late: %+v after %v", late, left, time.Since(begun))
		}
	}
}

// As with a container, only the stop command can stop this service, so it must not be cut short.
func TestALateSupervisorLetsAStopFinish(t *testing.T) {
	dir := t.TempDir()
	sh := func(script string) []string { return []string{"/bin/sh", "-c", "cd " + dir + "; " + script} }
	s := resources.Spec{Group: "g", Name: "s", Kind: resources.KindScript, Exclusive: true, StateDir: dir,
		KillTimeout: 20 * time.Second, Start: sh("rm gone"), Stop: sh("sleep 0.5; touch gone"),
		Status: sh("test -e gone && exit 3; exit 0")}
	if left := KillAll([]resources.Spec{s}, time.Hour, slog.New(slog.DiscardHandler)); len(left) > 0 {
		t.Error(left)
	}
}
