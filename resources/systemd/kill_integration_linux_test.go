//go:build integration

package systemd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// startInFakeUnit creates the cgroup of a service in one hierarchy, as systemd would, and starts two
// processes in it.
func startInFakeUnit(t *testing.T, mount string) (d *Driver, dir string, running func() bool) {
	t.Helper()
	unit := fmt.Sprintf("had-test-%d.service", time.Now().UnixNano())
	root := filepath.Join(mount, proc.SystemdCgroup())
	if _, err := os.Stat(filepath.Join(root, "cgroup.procs")); err != nil {
		t.Skipf("this machine has no cgroup hierarchy of systemd at %s", mount)
	}
	slice := filepath.Join(root, "hadtest.slice")
	dir = filepath.Join(slice, "hadtest-a.slice", unit)
	if err := os.MkdirAll(filepath.Join(dir, "below"), 0o755); err != nil {
		t.Skip("needs cgroups that can be made: ", err)
	}
	cmd := exec.Command("sh", "-c", "trap '' TERM; read go; setsid sleep 300 & exec sleep 300")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go cmd.Wait()
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		for range 100 {
			os.Remove(filepath.Join(dir, "below"))
			if err := os.Remove(dir); err == nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		os.Remove(filepath.Dir(dir))
		os.Remove(slice)
	})
	if err := os.WriteFile(filepath.Join(dir, "below", "cgroup.procs"), fmt.Append(nil, cmd.Process.Pid), 0); err != nil {
		t.Skip("needs cgroups that can be filled: ", err)
	}
	fmt.Fprintln(in, "go")
	running = func() bool {
		procs, err := proc.CgroupProcesses(dir)
		return err == nil && len(procs) > 0
	}
	testutil.Eventually(t, "both processes run", func() bool {
		procs, _ := proc.CgroupProcesses(dir)
		return len(procs) == 2
	})
	drv, err := newWithDefaults(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: unit,
		KillTimeout: 2 * time.Second}, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	return drv.(*Driver), dir, running
}

// S2: a unit is killed within the kill timeout even if systemd does not respond, and the kernel confirms the
// result.
func TestKillFallsBackToKernel(t *testing.T) {
	for _, mount := range proc.ServiceMounts {
		t.Run(strings.ReplaceAll(strings.TrimPrefix(mount, "/sys/fs/"), "/", " "), func(t *testing.T) {
			d, _, running := startInFakeUnit(t, mount)
			makeSystemdUnresponsive(t)
			if !running() {
				t.Fatal("the unit does not run")
			}
			begun := time.Now()
			if err := d.Kill(t.Context()); err != nil {
				t.Error(err)
			}
			if took := time.Since(begun); took > d.spec.KillTimeout {
				t.Errorf("took %v of %v", took, d.spec.KillTimeout)
			} else {
				t.Log("took", took)
			}
			if running() {
				t.Error("proven dead, and something of it runs")
			}
			begun = time.Now()
			if err := d.Kill(t.Context()); err != nil || time.Since(begun) > d.spec.KillTimeout {
				t.Errorf("a unit of which nothing runs: %v after %v", err, time.Since(begun))
			}
		})
	}
}
