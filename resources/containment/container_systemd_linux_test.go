//go:build systemd

package containment

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/resources/drivertest"
)

const (
	testSlice = proc.Slice("box.slice")
	// inSlice and outsideSlice create a scope as a container runtime does. Killing the unit does not reach the scope.
	inSlice      = "systemd-run --scope --collect --slice=box.slice --unit=docker-$$ /bin/sleep 654321 & wait"
	outsideSlice = "systemd-run --scope --collect --unit=docker-$$ /bin/sleep 654321 & wait"
)

// containerUnit installs an exclusive unit whose resource names testSlice.
func containerUnit(t *testing.T, unit, commands string) (*Guard, resources.Driver, Service) {
	t.Helper()
	drivertest.NeedSystemd(t)
	must(t, os.WriteFile("/tmp/start.sh", []byte(commands), 0o644))
	t.Cleanup(func() {
		drivertest.Shell(t, "pkill -9 -fx '/bin/sleep 654321' || true")
		waitFor(t, "the container to exit", func() bool { return !containerExists(t) })
		must(t, testSlice.Open())
	})
	s := service()
	d, _ := drivertest.InstallUnit(t, func(spec resources.Spec, log *slog.Logger) (resources.Driver, error) {
		spec.Exclusive, spec.Cgroup, spec.PendingTimeout = true, string(testSlice), time.Minute
		s.Spec = spec
		return driver.New(spec, log)
	}, unit)
	return NewGuard(d, s, func() bool { return true }), d, s
}

func containerExists(t *testing.T) bool {
	return drivertest.Shell(t, "pgrep -fx '/bin/sleep 654321' || true") != ""
}

func TestSystemdContainerIsFrozenThawedAndKilled(t *testing.T) {
	g, _, s := containerUnit(t, script, inSlice)
	drivertest.MustStart(t, g)
	waitFor(t, "the container to start", func() bool { return containerExists(t) })
	must(t, g.Freeze(t.Context(), clock.Now()))
	if !testSlice.IsFrozen() || !status(t, g).Freeze.Confirmed {
		t.Fatal("the container is not frozen")
	}
	must(t, testSlice.Open())
	if err := g.Thaw(t.Context(), clock.Now()); !errors.Is(err, resources.ErrNoLease) || !testSlice.IsFrozen() {
		t.Fatalf("the container was thawed without a lease: %v", err)
	}
	must(t, g.Thaw(t.Context(), clock.Now().Add(time.Hour)))
	if st := status(t, g); testSlice.IsFrozen() || !st.Running || st.Freeze.Active() {
		t.Fatalf("after the thaw: %+v", st)
	}
	must(t, g.Kill(t.Context()))
	if containerExists(t) {
		t.Fatal("the container survived the kill")
	}

	// The runtime completes a start after the kill.
	drivertest.Shell(t, "systemd-run --scope --collect --slice=box.slice touch /tmp/executed >/dev/null 2>&1 &")
	waitFor(t, "the late container to be reported", func() bool { return status(t, g).Leftovers })
	waitFor(t, "the late container to be frozen", testSlice.IsFrozen)
	must(t, g.Kill(t.Context()))
	if os.Remove("/tmp/executed") == nil {
		t.Error("a container executed after the kill")
	}

	drivertest.Shell(t, "systemctl start "+s.Spec.Unit)
	waitFor(t, "a manual start to run its container", func() bool { return containerExists(t) })
}

func TestSystemdContainerOutsideItsCgroupIsNeverRunning(t *testing.T) {
	g, d, s := containerUnit(t, script, outsideSlice)
	drivertest.Shell(t, "systemctl start "+s.Spec.Unit)
	waitFor(t, "the container to start", func() bool { return containerExists(t) })
	if st := status(t, g); st.Running || !strings.Contains(st.Detail, string(testSlice)) {
		t.Errorf("status: %+v", st)
	}
	if Inspect(t.Context(), s, status(t, d)) == nil {
		t.Error("the unit could be adopted")
	}
	drivertest.WantError(t, g.Kill(drivertest.Context(t, time.Second)), proc.ErrStillRunning, "--cgroup-parent=box.slice")
	if !containerExists(t) {
		t.Error("a container that may belong to something else was killed")
	}
}

func TestSystemdUnusableCgroupPreventsTheStart(t *testing.T) {
	for unit, remedy := range map[string]string{
		"ExecStart=/usr/bin/docker run app":                               "add --cgroup-parent=box.slice",
		"ExecStart=/usr/bin/podman run --cgroup-parent=sandbox.slice app": "add --cgroup-parent=box.slice",
		"Slice=box.slice\nExecStart=/usr/bin/docker start --attach app":   "remove Slice=",
	} {
		g, _, _ := containerUnit(t, unit, "")
		if why := status(t, g).Ineligible; !strings.Contains(why, remedy) {
			t.Errorf("%q: the node is ineligible because of %q, want %q", unit, why, remedy)
		}
	}
}

func TestSystemdOtherServiceInTheCgroupIsLeftAlone(t *testing.T) {
	g, _, _ := containerUnit(t, script, inSlice)
	drivertest.MustStart(t, g)
	waitFor(t, "the container to start", func() bool { return containerExists(t) })
	drivertest.Shell(t, "systemd-run --collect --slice=box.slice --unit=bystander --service-type=exec sleep 600")
	defer drivertest.Shell(t, "systemctl stop bystander")
	drivertest.WantError(t, g.Freeze(t.Context(), clock.Now()), nil, "bystander.service")
	must(t, g.Kill(t.Context()))
	if containerExists(t) || testSlice.IsFrozen() || drivertest.Shell(t, "systemctl is-active bystander") != "active" {
		t.Error("the kill must reach the container and nothing else")
	}
}
