package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/text"
	"hacluster/resources"
)

// A wrong port in a new probe is no reason to kill what serves, also after a restart of the agent or of the service.
// A probe that has passed on any node is right.
func TestAProbeThatHasNeverPassedIsNoProofOfAFailure(t *testing.T) {
	res := probed(filepath.Join(t.TempDir(), "pid")) // which is not there
	old := func(m *machine) { m.running, m.status = true, runsSince(time.Hour) }
	inBubble(t, res, old, func(t *testing.T, m *machine, r *Runner) {
		gather(r, reconcile.ClusterView{})
		settle(10 * time.Second)
		if lr := wantState(t, r, cluster.StateOnline); lr.Ready ||
			!strings.Contains(lr.Unhealthy, "never passed since it was configured") {
			t.Errorf("after a restart of the agent: %+v", lr)
		}
		do(r, reconcile.ActStop)
		do(r, reconcile.ActStart)
		settle(2 * time.Minute)
		gather(r, reconcile.ClusterView{})
		if lr := wantState(t, r, cluster.StateOnline); lr.Unhealthy == "" || len(lr.Proven) > 0 {
			t.Errorf("after a restart of the service: %+v", lr)
		}
	})
	inBubble(t, res, old, func(t *testing.T, _ *machine, r *Runner) {
		look(r)
		settle(10 * time.Second)
		wantState(t, r, cluster.StateFailed)
	})
}

func TestAProbeThatPassesIsToldOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probed(file)
	inBubble(t, res, func(m *machine) { m.running = true }, func(t *testing.T, _ *machine, r *Runner) {
		gather(r, reconcile.ClusterView{})
		settle(time.Second)
		if lr := wantState(t, r, cluster.StateOnline); !slices.Equal(lr.Proven, []string{res.Probes[0].Fingerprint()}) {
			t.Errorf("it passes: %+v", lr)
		}
		remove(t, file)
		settle(10 * time.Second)
		wantState(t, r, cluster.StateFailed)
	})
}

// Whoever reads that a service has failed looks for its log next.
func TestWhatFailedNamesItsLog(t *testing.T) {
	for want, spec := range map[string]resources.Spec{
		text.TailLogCommand("tomcat10.service"): {Kind: resources.KindSystemd, Unit: "tomcat10.service"},
		filepath.Join("/var/lib/x", "app.log"):  {Kind: resources.KindProcess, StateDir: "/var/lib/x", Name: "app"},
	} {
		m, now := reconcile.NewMachine(reconcile.MachineConfig{LogHint: logOf(spec)}), time.Unix(1000, 0)
		sees := func(st resources.Status) string {
			m.Step(reconcile.StatusReceived{Query: m.NextQuery(), Status: st}, now, true)
			return m.TakeSnapshot(now).Detail
		}
		if got := sees(resources.Status{Running: true}); strings.Contains(got, want) {
			t.Errorf("nothing has failed: %q", got)
		}
		if got := sees(resources.Status{Failed: true, Detail: "exit code 1"}); !strings.HasSuffix(got,
			"exit code 1; its log there: "+want) {
			t.Errorf("detail %q, want the log %s", got, want)
		}
	}
}
