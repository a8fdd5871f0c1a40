//go:build systemd

package containment

import (
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/resources/drivertest"
)

const (
	oneshot = "Type=oneshot\nRemainAfterExit=yes\n"
	sysV    = "Type=forking\nRemainAfterExit=yes\nGuessMainPID=no\n"
	// script runs the shell commands of a test case, so that systemd does not interpret them.
	script  = "ExecStart=/bin/sh /tmp/start.sh"
	pidPath = "/tmp/app.pid"
)

var (
	byPort    = []health.Spec{tcpProbe("127.0.0.1", 8099)}
	byPIDFile = []health.Spec{{Kind: health.KindProcess, PIDFile: pidPath}}
)

// guardedUnit installs an exclusive unit. APP stands for a service that opens its port after one second.
func guardedUnit(t *testing.T, unit, commands string, probes []health.Spec) (*Guard, resources.Driver) {
	t.Helper()
	drivertest.NeedSystemd(t)
	fill := strings.NewReplacer("APP", os.Args[0]+" listen :8099 1s").Replace
	must(t, os.WriteFile("/tmp/start.sh", []byte(fill(commands)), 0o644))
	t.Cleanup(func() {
		drivertest.Shell(t, "rm -f "+pidPath+"; kill -9 "+strings.Join(instances(t), " ")+" || true")
		waitFor(t, "the service to exit", func() bool { return len(instances(t)) == 0 })
	})
	d, _ := drivertest.InstallUnit(t, func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		s.Exclusive = true
		return driver.New(s, log)
	}, fill(unit))
	return NewGuard(d, service(probes...), func() bool { return true }), d
}

func instances(t *testing.T) []string {
	return strings.Fields(drivertest.Shell(t, "pgrep -f '[l]isten :8099' || true"))
}

func waitFor(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for ", what)
		}
	}
}

func status(t *testing.T, d resources.Driver) resources.Status {
	t.Helper()
	st, err := d.Status(t.Context())
	must(t, err)
	return st
}

func TestSystemdEscapedServiceFailsAndIsKilled(t *testing.T) {
	const login = "su - daemon -s /bin/sh -c 'APP >/dev/null 2>&1 & echo $! >" + pidPath + "'"
	for name, c := range map[string]struct {
		unit, commands string
		probes         []health.Spec
		adopted        bool
	}{
		"PID file":         {unit: oneshot + script, commands: login + "; true", probes: byPIDFile},
		"late listener":    {unit: oneshot + script, commands: login + "; true", probes: byPort},
		"adopted":          {unit: oneshot + script, commands: login + "; true", probes: byPort, adopted: true},
		"unit exits":       {unit: "Type=forking\n" + script, commands: login + "; true", probes: byPort},
		"start job fails":  {unit: "Type=forking\nTimeoutStartSec=10\nPIDFile=" + pidPath + "\n" + script, commands: "exec " + login},
		"su is ExecStart":  {unit: oneshot + script, commands: "exec " + login},
		"environment only": {unit: oneshot + script, commands: "su daemon -s /bin/sh -c 'APP &'; true"},
		"main process":     {unit: "ExecStart=/bin/su - daemon -s /bin/sh -c 'APP'"},
		"other daemon": {unit: oneshot + script + "\nExecStop=/bin/systemctl stop other",
			commands: "systemd-run --collect --unit=other APP", probes: byPort},
	} {
		t.Run(name, func(t *testing.T) {
			g, d := guardedUnit(t, c.unit, c.commands, c.probes)
			if c.adopted {
				drivertest.MustStart(t, d)
			} else {
				t.Log("start:", g.Start(t.Context(), 1))
			}
			waitFor(t, "the escape to be detected", func() bool { return status(t, g).Escaped })
			t.Log(status(t, g).Detail)
			if len(instances(t)) == 0 {
				t.Fatal("the service is not running")
			}
			must(t, g.Kill(drivertest.Context(t, 30*time.Second)))
			if left := instances(t); len(left) > 0 {
				t.Errorf("processes %v survived the kill", left)
			}
			if st := status(t, g); !isStopped(st) {
				t.Errorf("after the kill: %+v", st)
			}
		})
	}
}

func TestSystemdContainedServiceIsVerified(t *testing.T) {
	for name, commands := range map[string]string{
		"main process":    "exec APP",
		"su for a helper": "su daemon -s /bin/sh -c 'sleep 1'; exec APP",
		"child cgroup":    "d=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/child; mkdir $d && echo $$ >$d/cgroup.procs && exec APP",
	} {
		t.Run(name, func(t *testing.T) {
			g, _ := guardedUnit(t, script, commands, byPort)
			drivertest.MustStart(t, g)
			waitFor(t, "the verification", func() bool {
				drivertest.WantStatus(t, g, true, false)
				return g.snapshot().verified
			})
		})
	}
}

func TestSystemdFrozenServiceIsInsideItsUnit(t *testing.T) {
	g, d := guardedUnit(t, script, "exec APP", byPort)
	drivertest.MustStart(t, g)
	waitFor(t, "the verification", func() bool { return status(t, g).Running && g.snapshot().verified })
	must(t, g.Freeze(drivertest.Context(t, time.Minute), clock.Now()))

	nextAgent := NewGuard(d, service(byPort...), func() bool { return true })
	if st := status(t, nextAgent); !st.Freeze.Confirmed || !nextAgent.snapshot().verified {
		t.Errorf("the frozen service was not adopted: %+v", st)
	}
	must(t, nextAgent.Thaw(t.Context(), clock.Now().Add(time.Minute)))
	drivertest.WantStatus(t, nextAgent, true, false)
}

func TestSystemdHelperSessionPreventsFreezeAndIsStopped(t *testing.T) {
	g, _ := guardedUnit(t, script, "su daemon -s /bin/sh -c 'sleep 600 & echo $! >"+pidPath+"'; exec APP", byPort)
	drivertest.MustStart(t, g)
	waitFor(t, "the verification", func() bool { return status(t, g).Running && g.snapshot().verified })
	if g.Freeze(drivertest.Context(t, time.Minute), clock.Now()) == nil {
		t.Error("a freeze would leave the helper running")
	}
	must(t, g.Stop(t.Context(), 1))
	if drivertest.Alive(drivertest.Atoi(t, drivertest.Shell(t, "cat "+pidPath))) {
		t.Error("the helper survived the stop")
	}
}

func TestSystemdProcessResourceWithSu(t *testing.T) {
	drivertest.NeedSystemd(t)
	d, err := driver.New(resources.Spec{Group: "g", Name: "app", Kind: resources.KindProcess, Exclusive: true,
		StateDir: t.TempDir(), Command: []string{"su", "-", "daemon", "-s", "/bin/sh", "-c", os.Args[0] + " listen :8099 0s"},
	}, drivertest.Log(t))
	must(t, err)
	g := NewGuard(d, service(), func() bool { return true })
	drivertest.MustStart(t, g)
	waitFor(t, "su to start the service", func() bool { return len(instances(t)) > 1 })
	drivertest.WantStatus(t, g, false, true)
	must(t, g.Kill(drivertest.Context(t, 30*time.Second)))
	if left := instances(t); len(left) > 0 {
		t.Errorf("processes %v survived the kill", left)
	}
}

// The service controls its PID file, and must not be able to have the session of another user killed.
func TestSystemdUnrelatedSessionSurvives(t *testing.T) {
	g, _ := guardedUnit(t, "ExecStart=/bin/sleep 600", "su daemon -s /bin/sh -c 'APP & echo $! >"+pidPath+"'", byPIDFile)
	drivertest.MustStart(t, g)
	drivertest.Shell(t, "systemd-run --wait sh /tmp/start.sh && grep session- /proc/$(cat "+pidPath+")/cgroup")
	drivertest.Shell(t, "chown nobody "+pidPath)
	drivertest.WantStatus(t, g, true, false)
	must(t, g.Kill(drivertest.Context(t, 30*time.Second)))
	if len(instances(t)) == 0 {
		t.Error("the unrelated session was killed")
	}
}

// Only its timing connects the session to the unit, so it is not killed, and the service does not count as stopped.
func TestSystemdSysVSessionIsAnEscape(t *testing.T) {
	const login = "su - daemon -s /bin/sh -c 'nohup APP >/dev/null 2>&1 &'; touch " + pidPath
	closedPort := []health.Spec{tcpProbe("127.0.0.1", 8098)}
	wantBlocked := func(t *testing.T, g *Guard, err error) {
		t.Helper()
		drivertest.WantError(t, err, proc.ErrStillRunning, "User=")
		drivertest.Shell(t, "kill -9 "+strings.Join(instances(t), " "))
		must(t, g.Kill(drivertest.Context(t, 30*time.Second)))
	}
	for name, probes := range map[string][]health.Spec{"no probe": nil, "slow start": closedPort} {
		t.Run(name, func(t *testing.T) {
			g, d := guardedUnit(t, sysV+script, login, probes)
			drivertest.MustStart(t, g)
			if st := status(t, g); !st.Escaped {
				t.Errorf("the start did not fail: %+v", st)
			}
			if Inspect(t.Context(), service(probes...), status(t, d)) == nil {
				t.Error("apply would adopt the unit")
			}
			wantBlocked(t, g, g.Stop(t.Context(), 1))
		})
	}
	t.Run("kill during the start", func(t *testing.T) {
		g, _ := guardedUnit(t, sysV+script, login+"; sleep 600", closedPort)
		started := make(chan error, 1)
		go func() { started <- g.Start(t.Context(), 1) }()
		waitFor(t, "su to return", func() bool { _, err := os.Stat(pidPath); return err == nil })
		err := g.Kill(drivertest.Context(t, 30*time.Second))
		<-started
		wantBlocked(t, g, err)
	})
}

func TestSystemdSysVUnitIgnoresALaterSession(t *testing.T) {
	g, _ := guardedUnit(t, sysV+"ExecStart=/bin/true", "su - daemon -s /bin/sh -c 'APP &'", nil)
	drivertest.MustStart(t, g)
	drivertest.Shell(t, "systemd-run --wait sh /tmp/start.sh")
	drivertest.WantStatus(t, g, true, false)
	must(t, g.Stop(t.Context(), 1))
	if len(instances(t)) == 0 {
		t.Error("the unrelated session was killed")
	}
}

func TestSystemdFreezeReportsAStoppedUnit(t *testing.T) {
	g, _ := guardedUnit(t, script, "", nil)
	drivertest.WantError(t, g.Freeze(t.Context(), clock.Now()), nil, "has no running processes")
}

// A process inside the unit may be the service, so the session is only suspicious.
func TestSystemdUnidentifiableSessionCausesAWarning(t *testing.T) {
	g, d := guardedUnit(t, oneshot+script, "su - daemon -s /bin/sh -c 'APP &'; sleep 600 &", nil)
	drivertest.MustStart(t, g)
	if all := incidenttest.Text(t, d.(resources.ConditionReporter).Conditions(t.Context())); !strings.Contains(all, "session-") {
		t.Errorf("no warning names the session: %q", all)
	}
}

func TestSystemdDelegatingUnitDoesNotStart(t *testing.T) {
	g, _ := guardedUnit(t, "ExecStart=/usr/bin/docker run app", "", nil)
	drivertest.WantError(t, g.Start(t.Context(), 1), nil, "docker run")
	if status(t, g).Ineligible == "" {
		t.Error("the node counts as able to run the unit")
	}
}
