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
	"time"

	"hacluster/internal/backoff"

	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
)

// ServiceMounts lists where systemd keeps units, by hierarchy: version 2, version 2 beside version 1, or version 1.
var ServiceMounts = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}

// ServiceCgroups finds the cgroup directories of a service without asking systemd: they are in a slice below systemd's
// own cgroup. There is none when the service has no process.
func ServiceCgroups(unit string) ([]string, error) {
	if !strings.HasSuffix(unit, ".service") {
		return nil, fmt.Errorf("unit %s is no service: what it runs is not in one cgroup", unit)
	}
	var dirs []string
	name, mounted := strings.ReplaceAll(unit, "/", "_"), false
	for _, mount := range ServiceMounts {
		root := filepath.Join(mount, SystemdCgroup())
		if _, err := os.Stat(filepath.Join(root, "cgroup.procs")); err != nil {
			continue
		}
		mounted = true
		err := filepath.WalkDir(root, func(p string, e fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return err
			case !e.IsDir():
				return nil
			case strings.TrimPrefix(filepath.Base(p), "_") == name:
				// with names such as memory.service, which are files of the kernel
				dirs = append(dirs, p)
				return fs.SkipDir
			case p != root && !strings.HasSuffix(p, ".slice"):
				return fs.SkipDir
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("looking for the cgroup of unit %s: %w", unit, err)
		}
	}
	if !mounted {
		return nil, fmt.Errorf("looking for the cgroup of unit %s: no hierarchy with systemd's units is mounted", unit)
	}
	return dirs, nil
}

// SystemdCgroup returns the cgroup below which process 1 keeps its units: its own, without init.scope.
func SystemdCgroup() string { return strings.TrimSuffix(systemdCgroupOf(1), "/init.scope") }

// KillService kills all processes in the cgroup of a service until the kernel reports it as empty, or ctx ends.
func KillService(ctx context.Context, unit string) error {
	delays := backoff.Policy{Initial: time.Millisecond, Max: 25 * time.Millisecond}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		dirs, err := ServiceCgroups(unit)
		if err != nil {
			return err
		}
		left := 0
		for _, dir := range dirs {
			n, err := killDir(dir)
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

// killDir kills all processes in one cgroup and below, and returns how many are left: 0 when the kernel reports it as
// empty.
func killDir(dir string) (left int, err error) {
	procs, err := CgroupProcesses(dir)
	if err != nil {
		return 0, err
	}
	if len(procs) > 0 && !killCgroup(dir) { // version 1, or before Linux 5.14: one by one
		for _, p := range procs {
			err = errors.Join(err, p.Signal(unix.SIGKILL))
		}
	}
	if err != nil || len(procs) > 0 {
		return len(procs), err
	}
	// version 1 has no report for empty; its list of processes also names those that are about to end
	if !isCgroup2(dir) {
		return 0, nil
	}
	empty, err := CgroupEmpty(dir)
	if err == nil && !empty {
		left = 1
	}
	return left, err
}

// ServiceDirs returns the current or former directories of a service's cgroup: one per hierarchy in which systemd keeps
// units. cgroup is what systemd says of it; it forgets that when the service has ended.
func ServiceDirs(cgroup, slice, service string) []string {
	if cgroup == "" {
		if slice == "" { // not a service, so it has no processes
			return nil
		}
		cgroup = path.Join(slicePath(slice), strings.ReplaceAll(service, "/", "_"))
	}
	if !strings.HasSuffix(cgroup, ".service") { // never the root or a slice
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

// SystemdBootID identifies this run of systemd as process 1. The boot id alone is not enough: in a container it is that
// of the host, and the container boots more often.
func SystemdBootID() (string, error) {
	boot, err := BootID()
	if err != nil {
		return "", err
	}
	first, err := ReadStat(1)
	return fmt.Sprintf("%s/%d", boot, first.Start), err
}
