package systemd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func TestKillFailsWithoutServiceCgroup(t *testing.T) {
	makeSystemdUnresponsive(t)
	d, err := newWithDefaults(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: "x.scope",
		KillTimeout: 200 * time.Millisecond},
		drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Kill(t.Context()); err == nil {
		t.Error("a unit that nobody could ask about is said to be dead")
	}
	old := proc.ServiceMounts
	proc.ServiceMounts = []string{t.TempDir()}
	defer func() { proc.ServiceMounts = old }()
	if _, err := proc.ServiceCgroups("x.service"); err == nil {
		t.Error("a machine without cgroups is said to have none of the unit")
	}
}

func TestUnitCgroupsAreFoundInSlicesOnly(t *testing.T) {
	old := proc.ServiceMounts
	proc.ServiceMounts = []string{t.TempDir()}
	defer func() { proc.ServiceMounts = old }()
	root := filepath.Join(proc.ServiceMounts[0], proc.SystemdCgroup())
	want := []string{filepath.Join(root, "a.slice", "a-b.slice", "x.service"),
		filepath.Join(root, "system.slice", "x.service")}
	for _, dir := range append([]string{filepath.Join(root, "system.slice", "other.service", "x.service"),
		filepath.Join(root, "user.slice")}, want...) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(root, "cgroup.procs"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := proc.ServiceCgroups("x.service"); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
	if got, err := proc.ServiceCgroups("y.service"); err != nil || len(got) != 0 {
		t.Errorf("a unit without processes: %q, %v", got, err)
	}
}

// L1: the group cannot fail over until the start has failed.
func TestStartTimesOutWhenSystemdIsUnresponsive(t *testing.T) {
	makeSystemdUnresponsive(t)
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		d := ForUnit("a.service", resources.Spec{PendingTimeout: 3 * time.Minute}, drivertest.Log(t))
		err := d.runWhileResponsive(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		took := time.Since(begun)
		if !strings.Contains(err.Error(), "has not responded") || took != jobPollInterval+unresponsiveTimeout {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

func TestUnreachableSystemdReturnsErrNoSystemd(t *testing.T) {
	// Hide the real systemd, if this machine has one.
	missing := filepath.Join(t.TempDir(), "missing")
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+missing)
	oldSocket, oldDir := privateSocket, bootedMarkerDir
	t.Cleanup(func() { privateSocket, bootedMarkerDir = oldSocket, oldDir })
	privateSocket, bootedMarkerDir = "unix:path="+missing, missing
	Close()

	d, err := newWithDefaults(resources.Spec{Name: "u", Kind: resources.KindSystemd, Unit: "x", KillTimeout: time.Minute},
		drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	_, err = d.Status(context.Background())
	drivertest.WantError(t, err, ErrNoSystemd, "systemd is not reachable on the system bus: ")
	for name, err := range map[string]error{
		"Start": d.Start(context.Background(), 1), "Stop": d.Stop(context.Background(), 1),
		"Kill":   d.Kill(context.Background()),
		"manage": manage(context.Background(), "x", ""),
	} {
		t.Log(name, err)
		drivertest.WantError(t, err, ErrNoSystemd, "")
	}
}

func TestDropInAvoidsOrderingCycle(t *testing.T) {
	for after, before := range map[string]bool{"network.target": true, agentUnit: false, "multi-user.target": false} {
		var p unitProps
		p.After = []string{after}
		if text := dropInText(p); strings.Contains(text, "Before=") != before {
			t.Errorf("after %s: %s", after, text)
		}
	}
}
