//go:build release

package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"hacluster/test/lab"
)

// prepareBenchmark builds the binaries. It skips the test if the host cannot run the systems.
func prepareBenchmark(t *testing.T, systems ...string) (bin string, ctx context.Context) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs real root: keepalived hears of processes in the machine's own namespaces only")
	}
	if err := checkInstalled(systems); err != nil {
		t.Skip("needs peers: ", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	bin = t.TempDir()
	if err := lab.Build(ctx, bin, "hacluster/cmd/had", "hacluster/cmd/hactl", lab.TestService); err != nil {
		t.Fatal(err)
	}
	return bin, ctx
}

// TestShortBenchmark measures two real systems in two scenarios.
func TestShortBenchmark(t *testing.T) {
	systems := []string{HadFast, KeepalivedFast}
	bin, ctx := prepareBenchmark(t, systems...)
	var runs Runs
	err := Plan{Rounds: 1, Systems: systems, Scenarios: []string{Switchover, ServiceKilled}, Bin: bin, Logf: t.Logf,
		OnResult: func(r Run) { t.Log(r); runs = append(runs, r) }}.Run(ctx)
	if errors.Is(err, lab.ErrNotPermitted) {
		t.Skip("needs network namespaces: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(runs) != 4 {
		t.Fatalf("%d runs of 4", len(runs))
	}
	for _, r := range runs {
		if r.NotRecovered || r.From == r.To || !slices.Contains(members, r.To) {
			t.Errorf("%s, %s: from %q to %q, lost %v", r.System, r.Scenario, r.From, r.To, r.NotRecovered)
		}
		// The client connects every 5 ms, so a much shorter gap means that nothing was measured.
		if r.Outage < 4*time.Millisecond || r.Outage > 20*time.Second {
			t.Errorf("%s, %s: outage %s", r.System, r.Scenario, r.Outage)
		}
		if r.System == HadFast && r.SplitBrain > 0 {
			t.Errorf("%s: two nodes answered for %s (S1)", r.Scenario, r.SplitBrain)
		}
		if r.LostSessions < userCount {
			t.Errorf("%s, %s: the group moved, but only %d sessions were lost", r.System, r.Scenario, r.LostSessions)
		}
		// keepalived can survive a crash without a failed request, so only had proves that failures are counted.
		if r.System == HadFast && r.Scenario == ServiceKilled && r.Failed == 0 {
			t.Errorf("%s: the service was killed and no request failed", r.System)
		}
	}
}

// TestShortBenchmarkUnderLoad checks that the load test produces load and measurements. It does not rate the
// performance of the systems.
func TestShortBenchmarkUnderLoad(t *testing.T) {
	bin, ctx := prepareBenchmark(t, HadLan, KeepalivedDefault)
	l := Load{Duration: 4 * time.Second, Systems: []string{HadLan, KeepalivedDefault, Manual}, Bin: bin, Logf: t.Logf}
	r, err := l.Run(ctx)
	if errors.Is(err, lab.ErrNotPermitted) {
		t.Skip("needs network namespaces: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Systems) != 2 || r.Elapsed < l.Duration {
		t.Fatalf("%+v", r)
	}
	if r.Idle > 0.1 {
		t.Errorf("the processors were idle for %.0f %% of the time: that is no load", 100*r.Idle)
	}
	for _, x := range r.Systems {
		// The client connects every 50 ms, but falls behind under load.
		maxRequests := int(r.Elapsed/loadRequestInterval) + 25
		plausibleCount := x.Requests >= maxRequests/4 && x.Requests <= maxRequests
		plausibleTimes := x.Gap >= loadRequestInterval/2 && x.P99 != 0
		if !plausibleCount || !plausibleTimes || x.Error != "" {
			t.Errorf("%s measured nothing: %+v", x.System, x)
		}
		if x.System == HadLan && x.SplitBrain > 0 {
			t.Errorf("two nodes answered for %s (S1)", x.SplitBrain)
		}
	}
}
