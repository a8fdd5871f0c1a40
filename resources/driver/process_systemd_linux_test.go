//go:build systemd

package driver

import (
	"context"
	"fmt"
	"testing"

	"hacluster/internal/base/testutil"
	"hacluster/resources/drivertest"
)

// L3: the installed agent is a unit with KillMode=process, so its programs survive its restart.
func TestSystemdAgentRestartKeepsProcesses(t *testing.T) {
	drivertest.NeedSystemd(t)
	d := newTestProcess(t, "wait", nil)
	agent, unit := drivertest.InstallUnit(t, New, fmt.Sprintf("KillMode=process\nDelegate=yes\nEnvironment=%s=agent-service\n"+
		"ExecStart=%s %s %s", helperVar, testBinary(t), d.spec.Name, d.spec.StateDir))
	drivertest.MustStart(t, agent)
	testutil.Eventually(t, "the resource", func() bool {
		st, err := d.Status(context.Background())
		return err == nil && st.Running
	})
	pid, first := drivertest.WantStatus(t, d, true, false).PID, drivertest.WantStatus(t, agent, true, false).PID
	for _, how := range []string{"systemctl restart " + unit,
		"systemctl kill --kill-who=main -s KILL " + unit + "; sleep 0.2; systemctl restart " + unit} {
		drivertest.Shell(t, how)
		if now := drivertest.WantStatus(t, agent, true, false).PID; now == first {
			t.Fatalf("%s: the agent was not restarted", how)
		}
		if now := drivertest.WantStatus(t, d, true, false).PID; now != pid || !drivertest.Alive(pid) {
			t.Fatalf("%s: got pid %d, want %d still", how, now, pid)
		}
	}
	if err := d.Kill(context.Background()); err != nil {
		t.Fatal(err)
	}
	if drivertest.Alive(pid) || !drivertest.Alive(drivertest.WantStatus(t, agent, true, false).PID) {
		t.Fatal("want the resource dead and the agent alive")
	}
}
