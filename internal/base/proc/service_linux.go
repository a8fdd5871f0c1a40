package proc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
)

// ServiceMounts lists the cgroup hierarchies in which systemd keeps units in unified, hybrid and legacy mode.
var ServiceMounts = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}

// ServiceCgroups finds the cgroup directories of a service without querying systemd. The result is empty if
// the service has no cgroup. It returns an error for other unit types, and if no hierarchy is mounted.
func ServiceCgroups(unit string) ([]string, error) {
	if !strings.HasSuffix(unit, ".service") {
		return nil, fmt.Errorf("unit %s is not a service, so its processes are not in one cgroup", unit)
	}
	var dirs []string
	name := strings.ReplaceAll(unit, "/", "_")
	mounted := false
	for _, mount := range ServiceMounts {
		root := filepath.Join(mount, SystemdCgroup())
		if _, err := os.Stat(filepath.Join(root, "cgroup.procs")); err != nil {
			continue
		}
		mounted = true
		found, err := findInSlices(root, name)
		if err != nil {
			return nil, fmt.Errorf("looking for the cgroup of unit %s: %w", unit, err)
		}
		dirs = append(dirs, found...)
	}
	if !mounted {
		return nil, fmt.Errorf("looking for the cgroup of unit %s: systemd's cgroup hierarchy is not mounted", unit)
	}
	return dirs, nil
}

// findInSlices returns the cgroups with the given name below root. It descends only into slices, because a service may
// create child cgroups with any name.
func findInSlices(root, name string) (dirs []string, err error) {
	err = filepath.WalkDir(root, func(p string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case !e.IsDir():
			return nil
		case strings.TrimPrefix(filepath.Base(p), "_") == name:
			// systemd prefixes "_" to names such as memory.service, which could clash with the kernel's files.
			dirs = append(dirs, p)
			return fs.SkipDir
		case p != root && !strings.HasSuffix(p, ".slice"):
			return fs.SkipDir
		}
		return nil
	})
	return dirs, err
}

// knownSystemdCgroup caches SystemdCgroup. Reading /proc/1/cgroup needs the lock that a kill must avoid; see killCgroup.
var knownSystemdCgroup atomic.Pointer[string]

// SystemdCgroup returns the cgroup path below which systemd keeps its units.
func SystemdCgroup() string {
	if known := knownSystemdCgroup.Load(); known != nil {
		return *known
	}
	path, isSystemd := strings.CutSuffix(systemdCgroupOf(1), "/init.scope")
	if isSystemd {
		knownSystemdCgroup.Store(&path)
	}
	return path
}

// KillService kills the processes in the cgroup of a service until the kernel reports it as empty. If ctx is
// done first, the error wraps ErrStillRunning.
func KillService(ctx context.Context, unit string) error {
	delays := backoff.Policy{Initial: time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		dirs, err := ServiceCgroups(unit)
		if err != nil {
			return err
		}
		left := 0
		for _, dir := range dirs {
			n, err := killCgroupProcesses(dir)
			if err != nil {
				return err
			}
			left += n
		}
		if left == 0 {
			return nil
		}
		if !clock.Sleep(ctx, wait) {
			return fmt.Errorf("the cgroup of unit %s is not empty: %w: %w", unit, ErrStillRunning, ctx.Err())
		}
	}
}

// ServiceDirs returns the existing cgroup directories of a service, one per hierarchy. cgroup is the unit's
// ControlGroup property. systemd clears that property when the service stops, so an empty value is derived
// from slice and service.
func ServiceDirs(cgroup, slice, service string) []string {
	if cgroup == "" {
		if slice == "" { // The unit is not a service.
			return nil
		}
		cgroup = path.Join(slicePath(slice), strings.ReplaceAll(service, "/", "_"))
	}
	if !strings.HasSuffix(cgroup, ".service") { // Never return the root or a slice, because callers kill the contents.
		return nil
	}
	var dirs []string
	for _, root := range ServiceMounts {
		if st, err := os.Stat(path.Join(root, cgroup)); err == nil && st.IsDir() {
			dirs = append(dirs, path.Join(root, cgroup))
		}
	}
	return dirs
}

// slicePath returns the path of a slice: a-b.slice is /a.slice/a-b.slice (systemd.slice(5)).
func slicePath(slice string) string {
	name := strings.TrimSuffix(slice, ".slice")
	if name == "-" || name == "" {
		return "/"
	}
	p := "/"
	for i := range name {
		if name[i] == '-' {
			p = path.Join(p, name[:i]+".slice")
		}
	}
	return path.Join(p, slice)
}

// SystemdBootID identifies the current run of PID 1. The kernel's boot ID is not enough, because it stays the
// same when a container reboots.
func SystemdBootID() (string, error) {
	boot, err := BootID()
	if err != nil {
		return "", err
	}
	first, err := ReadStat(1)
	return fmt.Sprintf("%s/%d", boot, first.Start), err
}
