//go:build integration

package e2e

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"hacluster/internal/base/text"
)

var joinCommandPattern = regexp.MustCompile(`(?m)^ +(hactl join .*)$`)

// copyPackagedFiles gives every node the files of the package that it needs. Building the package would take minutes.
func (f *fixture) copyPackagedFiles() {
	for _, node := range Nodes {
		s := f.System(node)
		f.must(errors.Join(
			s.CopyIn(filepath.Join(f.Bin, "had"), "/usr/bin/had"),
			s.CopyIn(filepath.Join(f.Bin, "hactl"), "/usr/bin/hactl"),
			s.CopyIn(filepath.Join(moduleRoot(), "cmd", "had", AgentUnit), filepath.Join(text.PackagedUnitDir, AgentUnit))))
	}
}

// TestFourCommandsProtectTomcat follows a new user from installed packages to a protected Tomcat. The Debian package has
// enabled and started Tomcat on both members.
func TestFourCommandsProtectTomcat(t *testing.T) {
	t.Parallel()
	f := newSystemdFixture(t, Options{OnlyBoot: true, Cold: true})
	f.copyPackagedFiles()
	for _, node := range members {
		f.must(f.configureTomcat(node))
		f.must(deployCounterApp(f.System(node), "/var/lib/tomcat10/webapps/idm"))
		f.runCommand(node, "systemctl", "enable", "--now", TomcatUnit)
	}
	for _, node := range members {
		f.must(f.waitTomcatWarm(f.ctx, node))
	}
	// The commands run on the member that would lose a tie, because its name sorts last.
	const local, standby = "tomcat2", "tomcat1"
	invocation := f.serviceInvocation(f.ctx, t, local)

	joins := joinCommandPattern.FindAllStringSubmatch(
		f.runCommand(local, "hactl", "init", "--cluster", "idm", "--address", f.addr(local)), -1)
	if len(joins) != 2 {
		t.Fatalf("init printed %d join commands, want 2", len(joins))
	}
	f.runCommand(standby, strings.Fields(joins[0][1])...)
	f.runCommand("witness", strings.Fields(joins[1][1])...)

	// Each mistake gets only its error. A script stands in for Docker.
	f.must(f.System(local).WriteFile("/usr/local/bin/docker", []byte("#!/bin/sh\nexec sleep infinity\n"), 0o755))
	f.runCommand(local, "systemd-run", "--unit=container", "/usr/local/bin/docker", "run", "idm")
	for _, c := range []struct{ node, unit, address, want string }{
		{local, "tomcat10", "192.0.2.5/24", f.VIP.Masked().String()},
		{local, "tomcat10", f.addr(local) + "/24", "address of a node"},
		{local, "container", f.VIP.String(), "Docker or Podman"},
		{"witness", "tomcat10", f.VIP.String(), "is a witness"},
	} {
		out := f.runScript(c.node, "! hactl protect "+c.unit+" --address "+c.address+" --yes 2>&1")
		if !strings.Contains(out, c.want) || !strings.HasPrefix(out, "hactl: ") {
			t.Errorf("%+v:\n%s", c, out)
		}
	}
	summary := f.runCommand(local, "hactl", "protect", "tomcat10", "--address", f.VIP.String(), "--yes")
	if !strings.Contains(summary, "stopped on "+standby+".\nFrom now on") {
		t.Errorf("the summary does not name the standby:\n%s", summary)
	}

	f.mustBeReady()
	if f.serviceInvocation(f.ctx, t, local) != invocation {
		t.Errorf("Tomcat was restarted on %s", local)
	}
	f.eventually("Tomcat has stopped on the standby", func() (bool, string) { return !f.hasServiceProcess(standby), "it runs" })
	if out := f.runScript(standby, "! hactl protect tomcat10 --address "+f.VIP.String()+" 2>&1"); !strings.Contains(out, "already protected") {
		t.Errorf("on the standby:\n%s", out)
	}
	for _, node := range members {
		expectOutput(f.ctx, t, f.Cluster, node, "UnitFileState=disabled", "systemctl", "show", "--property=UnitFileState", TomcatUnit)
	}
	if config := f.runScript(local, "hactl config show"); !strings.Contains(config, `"http://127.0.0.1:8080/idm/health"`) {
		t.Errorf("the application has no probe:\n%s", config)
	}
	page := []string{"curl", "-fsS", "-m", "10", "http://" + f.VIP.Addr().String() + ":8080/"}
	expectOutput(f.ctx, t, f.Cluster, "witness", "node="+local, page...)
	f.runCommand(local, "hactl", "switchover", "--wait")
	expectOutput(f.ctx, t, f.Cluster, "witness", "node="+standby, page...)
}
