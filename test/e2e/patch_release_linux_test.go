//go:build release

package e2e

import "testing"

func TestPatchRestartsHotStandby(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: "standard", Service: "test"})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	standby := OtherMember(owner)
	mainPID := func() string {
		pid, err := c.Shell(ctx, standby, "systemctl", "show", "--property=MainPID", "--value", TomcatUnit)
		if err != nil {
			t.Fatal(err)
		}
		return pid
	}

	since := c.Client.Mark()
	for _, update := range []string{"true", "systemctl stop " + TomcatUnit + "; systemctl restart had"} {
		before := mainPID()
		out, err := c.Shell(ctx, standby, "sh", "-c", "hactl node patch --ready-within 40s -- sh -c '"+update+"' 2>&1")
		t.Log(out)
		if after := mainPID(); err != nil || after == before || after == "0" {
			t.Fatalf("%s: the service had PID %s and has PID %s (%v)", update, before, after, err)
		}
	}
	c.expectRollingRunSucceeds(ctx, t, "patch without a reboot", since)
}
