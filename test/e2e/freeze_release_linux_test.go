//go:build release

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// With default settings and a real Tomcat, a switch outage of 30 s costs no session.
func TestSystemdFreezeKeepsSessions(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Cold: true, Minimal: true})
	o := findColdOwner(ctx, t, c)
	o.must(c.System(o.name).WriteFile("/var/lib/tomcat10/webapps/ROOT/session.jsp", []byte("<%= session.getId() %>"), 0o644))
	request := fmt.Sprintf("curl -fsS -b /root/cookies -c /root/cookies http://%s:%d/session.jsp", c.VIP.Addr(), Port)
	session := o.shell(request)
	for _, n := range Nodes {
		o.must(c.Lab.Node(n).Silence())
	}
	outage := time.After(30 * time.Second)
	o.waitFrozen()
	<-outage
	for _, n := range Nodes {
		o.must(c.Lab.Node(n).Unsilence())
	}
	o.healAndExpectSameProcess()
	if after := o.shell(request); after != session || session == "" {
		t.Errorf("session %q became %q", session, after)
	}
	expectNoSandboxOrWatchdogErrors(ctx, t, c)
}

const (
	// ticksFile grows while the service executes, and when it handles a signal.
	ticksFile      = "/var/log/tomcat10/ticks"
	tickingService = `#!/bin/sh
/usr/local/bin/testservice -name "$(hostname)" -listen :8080 -ajp :8009 &
trap 'echo >>` + ticksFile + `' HUP
trap 'echo >>` + ticksFile + `; exit' TERM
while :; do echo >>` + ticksFile + `; sleep 0.05; done
`
	tickingUnit = "[Service]\nExecStart=\nExecStart=/usr/local/bin/ticking\nExecReload=/bin/kill -HUP $MAINPID\n"

	// testFreezeTimeout ends before systemd restarts a had.service whose agents all hang (WatchdogSec).
	testFreezeTimeout = 12 * time.Second
	// wellBeforeTimeout distinguishes an immediate kill from the one at freeze_timeout.
	wellBeforeTimeout = 6 * time.Second
)

// waitFrozenAndWatch returns a function that fails the test if the service has executed since it was frozen.
func (o *coldOwner) waitFrozenAndWatch() (expectNoExecution func()) {
	o.waitFrozen()
	ticks := func() int64 {
		st, err := os.Stat(o.path(ticksFile))
		o.must(err)
		return st.Size()
	}
	before := ticks()
	return func() {
		o.t.Helper()
		if n := ticks() - before; n != 0 {
			o.t.Errorf("the frozen service executed, and wrote %d ticks", n)
		}
	}
}

func (o *coldOwner) waitKilled(limit time.Duration) time.Duration {
	o.t.Helper()
	return testutil.EventuallyWithin(o.t, limit, "the service is killed", func() bool { return !o.c.hasServiceProcess(o.name) })
}

const stopAgent = "kill -STOP $(pgrep -P $(systemctl show --property=MainPID --value " + AgentUnit + "))"

func TestSystemdFreezeScenarios(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: "lan", Cold: true, Minimal: true, Service: "test"})
	o := findColdOwner(ctx, t, c)
	for _, n := range members {
		o.must(c.System(n).WriteFile("/usr/local/bin/ticking", []byte(tickingService), 0o755))
		o.must(c.System(n).WriteFile("/etc/systemd/system/"+TomcatUnit+".d/20-ticking.conf", []byte(tickingUnit), 0o644))
		_, err := c.Shell(ctx, n, "systemctl", "daemon-reload")
		o.must(err)
	}
	text, err := c.systemdConfig()
	o.must(err)
	text = strings.Replace(text, "\nunit = ", fmt.Sprintf("\nfreeze_timeout = %q\nunit = ", testFreezeTimeout), 1)
	o.must(c.System(o.name).WriteFile("/root/freeze.toml", []byte(text), 0o644))
	o.shell("hactl apply /root/freeze.toml && hactl group move " + Group + " --wait --to " + OtherMember(o.name))

	killedBy := func(command string) func(*coldOwner) {
		return func(o *coldOwner) {
			o.cutAllLinks()
			defer o.waitFrozenAndWatch()()
			o.shell(command)
			o.waitKilled(wellBeforeTimeout)
		}
	}
	timesOut := func(o *coldOwner) {
		o.cutAllLinks()
		defer o.waitFrozenAndWatch()()
		if took := o.waitKilled(testFreezeTimeout + 5*time.Second); took < testFreezeTimeout-5*time.Second {
			o.t.Errorf("killed after %s", took)
		}
	}
	for _, s := range []struct {
		name string
		run  func(*coldOwner)
	}{
		{"reload", func(o *coldOwner) {
			o.cutAllLinks()
			expectNoExecution := o.waitFrozenAndWatch()
			o.shell("systemctl --no-block reload " + TomcatUnit)
			testutil.Eventually(o.t, "the reload command has started", func() bool {
				return !strings.Contains(o.shell("systemctl show --property=ExecReload "+TomcatUnit), "pid=0")
			})
			o.waitFrozen()
			expectNoExecution()
			o.healAndExpectSameProcess()
		}},
		{"agent hangs", func(o *coldOwner) {
			o.shell(stopAgent)
			o.cutAllLinks()
			expectNoExecution := o.waitFrozenAndWatch()
			testutil.EventuallyWithin(o.t, 15*time.Second, "a new agent finds the frozen service", func() bool {
				status, _ := c.Shell(ctx, o.name, "hactl", "status")
				return strings.Contains(status, "quorum")
			})
			expectNoExecution()
			o.healAndExpectSameProcess()
		}},
		{"takeover", func(o *coldOwner) {
			cut := time.Now()
			o.must(c.Lab.IsolateFromPeers(o.name))
			defer o.waitFrozenAndWatch()()
			testutil.EventuallyWithin(o.t, 20*time.Second, "the standby serves", func() bool {
				return c.Client.AnsweredBy(OtherMember(o.name), cut)
			})
			if !o.isFrozen() {
				o.t.Error("the service is no longer frozen")
			}
			o.must(c.Lab.Heal())
			o.waitKilled(wellBeforeTimeout)
		}},
		{"restart", killedBy("systemctl --no-block restart " + TomcatUnit)},
		{"timeout", timesOut},
		{"timeout without an agent", func(o *coldOwner) {
			// Each new agent blocks while it opens its configuration.
			o.shell("cd /etc/had && mv had.toml saved && mkfifo had.toml && " + stopAgent)
			defer o.shell("cd /etc/had && exec 3<>had.toml && cat saved >&3 && mv saved had.toml")
			timesOut(o)
		}},
		{"had restarts", killedBy("systemctl --no-block restart " + AgentUnit)},
		{"shutdown", func(o *coldOwner) {
			o.cutAllLinks()
			defer o.waitFrozenAndWatch()()
			o.must(c.reboot(ctx, o.name, "systemctl", "reboot"))
		}},
		{"stop", killedBy("systemctl --no-block stop " + TomcatUnit)}, // This is last, because the service stays stopped.
	} {
		t.Run(s.name, func(t *testing.T) {
			s.run(findColdOwner(ctx, t, c))
		})
		o.must(c.Lab.Heal())
	}
}

// A rebooting switch removes the carrier. The virtual IP must not fail before the service that depends on it is frozen.
func TestSwitchRebootFreezesADependentService(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: "standard", Cold: true, Minimal: true, Service: "test"})
	o := findColdOwner(ctx, t, c)
	text, err := c.systemdConfig()
	o.must(err)
	text = strings.Replace(text, "\nunit = ", "\ndepends_on = \"vip\"\nunit = ", 1)
	o.must(c.System(o.name).WriteFile("/root/dependent.toml", []byte(text), 0o644))
	o.shell("hactl apply --wait /root/dependent.toml")
	o = findColdOwner(ctx, t, c)
	for _, n := range Nodes {
		o.must(c.Lab.Node(n).CableOut())
	}
	outage := time.After(25 * time.Second)
	testutil.EventuallyWithin(t, 25*time.Second, "the service is frozen", o.isFrozen)
	<-outage
	for _, n := range Nodes {
		o.must(c.Lab.Node(n).CableIn())
	}
	o.healAndExpectSameProcess()
}
