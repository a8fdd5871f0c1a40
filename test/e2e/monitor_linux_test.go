//go:build integration

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// TestMonitorOnly runs examples/monitor-only with a service that the test starts and kills.
func TestMonitorOnly(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Name: "web", NoApply: true})
	services := map[string]*lab.Proc{}
	startService := func(node string) {
		p, err := f.Lab.Node(node).Start(lab.ProcOptions{Name: "service",
			Args: []string{filepath.Join(f.Bin, "testservice"), "-name", node, "-listen", ":8080"}})
		f.must(err)
		services[node] = p
	}
	for _, node := range members {
		startService(node)
	}
	text, err := os.ReadFile(filepath.Join(moduleRoot(), "examples", "monitor-only", "cluster.toml"))
	f.must(err)
	f.must(f.Apply(f.ctx, strings.ReplaceAll(string(text), "10.0.0.5/24", f.VIP.String())))
	f.mustBeReady()

	// A pause of the service moves nothing (L4).
	before, err := f.Status(f.ctx)
	f.must(err)
	first := MainGroup(before).Owner
	second := OtherMember(first)
	f.must(services[first].Freeze())
	clock.Sleep(f.ctx, 10*time.Second)
	f.must(services[first].Thaw())
	f.waitForStatus("the service is healthy again", func(st api.Status) bool {
		return slices.ContainsFunc(MainGroup(st).Resources, func(r api.ResourceStatus) bool {
			return r.Name == "service" && r.Node == first && r.Health == cluster.HealthHealthy
		})
	})
	after, err := f.Status(f.ctx)
	f.must(err)
	if MainGroup(after).Epoch != MainGroup(before).Epoch {
		t.Fatalf("a pause of the service moved the group to %s", MainGroup(after).Owner)
	}

	f.must(f.StartInstruments())
	start := time.Now()

	// A crash moves the virtual IP. The standby becomes ready again when someone else restarts its service.
	outcome, err := f.Run(f.ctx, Scenario{Name: "service killed", MovesGroup: true,
		Inject: func(context.Context, *Cluster, string) error { return services[first].Kill9() },
		Repair: func(context.Context, *Cluster, string) error { startService(first); return nil }})
	f.must(err)
	if outcome.To != second {
		t.Fatalf("the group is on %s, want %s", outcome.To, second)
	}

	// Without any working service, the virtual IP stays on the owner until the probes pass on a node.
	for _, node := range []string{first, second} {
		f.must(services[node].Kill9())
		f.waitForStatus("the service has failed on "+node, func(st api.Status) bool {
			return slices.ContainsFunc(MainGroup(st).Resources, func(r api.ResourceStatus) bool {
				return r.Name == "service" && r.Node == node && r.State == cluster.StateFailed
			})
		})
	}
	f.must(f.checkNoVIP(first))
	if f.checkNoVIP(second) == nil {
		t.Error("the virtual IP has left its owner")
	}
	report, _ := f.Hactl(f.ctx, first, "status")
	t.Log(report)
	startService(first)
	f.waitForStatus("the group is online on "+first, func(st api.Status) bool {
		return MainGroup(st).Owner == first && MainGroup(st).State == api.GroupOnline
	})
	f.must(f.waitSteady(f.ctx, time.Now()))
	f.expectNoSplitBrain(start)
}
