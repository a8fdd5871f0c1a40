package runner

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/resources"
)

// A wrong port in a new probe must not get a working service killed, not even after a restart of the agent or
// the service. A probe that has passed on any node is trusted.
func TestUnprovenProbeDoesNotFailService(t *testing.T) {
	res := probedService(filepath.Join(t.TempDir(), "pid")) // The file does not exist.
	old := func(m *fakeDriver) { m.running, m.status = true, runningFor(time.Hour) }
	withRunner(t, res, old, func(t *testing.T, m *fakeDriver, r *Runner) {
		gather(r, reconcile.ClusterView{})
		advanceTime(10 * time.Second)
		if snap := wantState(t, r, cluster.StateOnline); snap.Ready ||
			!strings.Contains(snap.Detail.String(), "never passed since it was configured") {
			t.Errorf("after a restart of the agent: %+v", snap)
		}
		perform(r, reconcile.ActStop)
		perform(r, reconcile.ActStart)
		advanceTime(2 * time.Minute)
		gather(r, reconcile.ClusterView{})
		if snap := wantState(t, r, cluster.StateOnline); snap.Symptom != cluster.SymptomUnproven || len(snap.Proven) > 0 {
			t.Errorf("after a restart of the service: %+v", snap)
		}
	})
	withRunner(t, res, old, func(t *testing.T, _ *fakeDriver, r *Runner) {
		sendDefaultView(r)
		advanceTime(10 * time.Second)
		wantState(t, r, cluster.StateFailed)
	})
}

func TestPassedProbeIsReportedAsProven(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	write(t, file, fmt.Sprint(os.Getpid()))
	res := probedService(file)
	withRunner(t, res, func(m *fakeDriver) { m.running = true }, func(t *testing.T, _ *fakeDriver, r *Runner) {
		gather(r, reconcile.ClusterView{})
		advanceTime(time.Second)
		if snap := wantState(t, r, cluster.StateOnline); !slices.Equal(snap.Proven, []string{res.Probes[0].Fingerprint()}) {
			t.Errorf("it passes: %+v", snap)
		}
		remove(t, file)
		advanceTime(10 * time.Second)
		wantState(t, r, cluster.StateFailed)
	})
}

func TestFailureDetailNamesLog(t *testing.T) {
	tomcatLog := text.Local.Choose(text.TailLogCommand("tomcat10.service"), `CATALINA_BASE\logs`)
	for want, spec := range map[string]resources.Spec{
		tomcatLog:                              {Kind: resources.KindTomcat, Unit: "tomcat10.service"},
		filepath.Join("/var/lib/x", "app.log"): {Kind: resources.KindProcess, StateDir: "/var/lib/x", Name: "app"},
	} {
		m, now := reconcile.NewMachine(reconcile.MachineConfig{LogHint: logHint(spec)}), time.Unix(1000, 0)
		sendStatus := func(st resources.Status) string {
			m.Step(reconcile.StatusReceived{Query: m.NextQuery(), Status: st}, now, true)
			return m.TakeSnapshot(now).Detail.String()
		}
		if got := sendStatus(resources.Status{Running: true}); strings.Contains(got, want) {
			t.Errorf("nothing has failed: %q", got)
		}
		if got := sendStatus(resources.Status{Failed: true, Detail: "exit code 1"}); !strings.HasSuffix(got,
			"exit code 1; log: "+want) {
			t.Errorf("detail %q, want the log %s", got, want)
		}
	}
}
