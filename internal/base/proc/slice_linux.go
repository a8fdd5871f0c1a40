package proc

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
)

// closedMarker is the name of an empty child cgroup that marks a slice as closed.
const closedMarker = "had-closed"

// Slice is the name of a top-level systemd slice, such as "idm.slice", in which a container runtime creates the cgroups
// of containers. Its methods use only the kernel, so they work while systemd and the runtime hang. The zero value
// stands for a service without containers: it is empty, and the methods do nothing.
//
// Unlike Freezer, Slice freezes the cgroup itself. That includes the processes that the runtime adds later.
type Slice string

// SliceContents describes the child cgroups of a slice that contain processes.
type SliceContents struct {
	Containers []string // directories, in all hierarchies
	// Foreign is the name of a systemd service in the slice, or of the cgroup of this process. Such a cgroup is never
	// killed, and a slice that contains one is never frozen.
	Foreign string

	processes []ID // of the containers
}

// Contents lists what runs in the slice. It does not need the kernel's cgroup lock.
func (s Slice) Contents() (c SliceContents, err error) {
	if s == "" {
		return c, nil
	}
	isSelf := func(p ID) bool { return p.PID == os.Getpid() }
	for _, mount := range ServiceMounts {
		err := walkSlice(filepath.Join(mount, SystemdCgroup(), string(s)), func(dir string) error {
			if populated, err := isPopulated(dir); err != nil || !populated {
				return err
			}
			members, err := CgroupProcesses(dir)
			if err != nil {
				return err
			}
			if strings.HasSuffix(dir, ".service") || slices.ContainsFunc(members, isSelf) {
				c.Foreign = filepath.Base(dir)
			} else {
				c.Containers = append(c.Containers, dir)
				c.processes = append(c.processes, members...)
			}
			return nil
		})
		if err != nil {
			return c, fmt.Errorf("listing cgroup %s: %w", s, err)
		}
	}
	return c, nil
}

// walkSlice calls visit for each cgroup in a slice and in its nested slices. A missing slice is empty.
func walkSlice(root string, visit func(dir string) error) error {
	return filepath.WalkDir(root, func(dir string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case !e.IsDir() || dir == root || strings.HasSuffix(dir, ".slice"):
			return nil
		}
		if err := visit(dir); err != nil {
			return err
		}
		return fs.SkipDir
	})
}

// isPopulated reports whether a cgroup of either version, or one of its descendants, contains a process.
func isPopulated(dir string) (bool, error) {
	if isCgroup2(dir) {
		empty, err := CgroupEmpty(dir)
		return !empty, err
	}
	procs, err := CgroupProcesses(dir)
	return len(procs) > 0, err
}

// unifiedDir returns the directory of the slice in the version 2 hierarchy, or "". The directory may not exist.
func (s Slice) unifiedDir() string {
	mount, err := cgroup2Mount()
	if err != nil || s == "" {
		return ""
	}
	return filepath.Join(mount, SystemdCgroup(), string(s))
}

// Freeze returns nil when the kernel confirms that all containers are frozen.
func (s Slice) Freeze(ctx context.Context) error {
	if s == "" {
		return nil
	}
	c, err := s.Contents()
	switch {
	case err != nil:
		return err
	case c.Foreign != "":
		return fmt.Errorf("cgroup %s also contains %s", s, c.Foreign)
	case !slices.ContainsFunc(c.Containers, isCgroup2):
		return fmt.Errorf("no container runs in the version 2 cgroup %s", s)
	}
	dir := s.unifiedDir()
	unlock, err := Freezer{dir}.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := removeClosedMarker(dir); err != nil { // Otherwise Open would thaw the containers.
		return err
	}
	wasFrozen := s.IsFrozen()
	if err := writeCgroupFile(dir, "cgroup.freeze", "1"); err != nil {
		return err
	}
	for !s.IsFrozen() {
		if !clock.Sleep(ctx, freezerPollInterval) {
			return fmt.Errorf("waiting for cgroup %s to freeze: %w", s, ctx.Err())
		}
	}
	if wasFrozen {
		return nil
	}
	return checkRemoteLocks(ctx, c.Containers...) // See Freezer.Freeze.
}

// IsFrozen reports whether the kernel confirms that the slice and all cgroups below it are frozen. It checks each
// cgroup, because the kernel may report a cgroup as frozen when only its descendants are.
func (s Slice) IsFrozen() bool {
	frozen := false
	_ = filepath.WalkDir(s.unifiedDir(), func(dir string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			return nil
		}
		events, _ := os.ReadFile(filepath.Join(dir, "cgroup.events"))
		frozen = err == nil && strings.Contains(string(events), "frozen 1\n")
		if !frozen {
			return fs.SkipAll
		}
		return nil
	})
	return frozen
}

// Thaw lets the containers continue. It checks the deadline as Freezer.Thaw does.
func (s Slice) Thaw(ctx context.Context, deadline time.Time) error {
	dir := s.unifiedDir()
	if !isCgroup2(dir) {
		return nil
	}
	unlock, err := Freezer{dir}.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if !clock.Now().Before(deadline) {
		return ErrThawTooLate
	}
	return writeCgroupFile(dir, "cgroup.freeze", "0")
}

// Close sends SIGKILL to the containers without waiting for them, and leaves the slice frozen until Open is called. A
// daemon such as dockerd may complete a start after its client was killed, or restart a container by itself. In a closed
// slice, such a container never executes.
func (s Slice) Close() error {
	c, err := s.Contents()
	if err != nil {
		return err
	}

	// Every later step may have to wait for the kernel's cgroup lock; see killCgroup.
	//safeguard:container-kill-waits-for-freeze
	for _, p := range c.processes {
		_ = p.Signal(syscall.SIGKILL) // killCgroupProcesses reports a process that cannot be killed.
	}

	dir := s.unifiedDir()
	frozen := false
	if dir != "" && c.Foreign == "" {
		_ = os.Mkdir(dir, 0o755)                                   // The first container may not have been created yet.
		frozen = writeCgroupFile(dir, "cgroup.freeze", "1") == nil // Kernels before 5.2 can only kill.
		if c, err = s.Contents(); err != nil {
			return err
		}
	}
	for _, container := range c.Containers {
		if _, err := killCgroupProcesses(container); err != nil {
			return err
		}
	}
	if frozen {
		_ = os.Mkdir(filepath.Join(dir, closedMarker), 0o755) // Open also accepts an empty slice without the marker.
	}
	return nil
}

// Kill closes the slice and waits until the kernel reports that no container is left. If ctx is done first, the error
// wraps ErrStillRunning.
func (s Slice) Kill(ctx context.Context) error {
	for {
		if err := s.Close(); err != nil {
			return err
		}
		if c, err := s.Contents(); err != nil || len(c.Containers) == 0 {
			return err
		}
		if !clock.Sleep(ctx, 5*time.Millisecond) {
			return fmt.Errorf("cgroup %s is not empty: %w: %w", s, ErrStillRunning, ctx.Err())
		}
	}
}

// Open undoes Close, so that a new container can run. It never thaws containers that Freeze has frozen.
func (s Slice) Open() error {
	dir := s.unifiedDir()
	if !isCgroup2(dir) {
		return nil
	}
	_, markerErr := os.Stat(filepath.Join(dir, closedMarker))
	empty, err := CgroupEmpty(dir)
	if err != nil || (markerErr != nil && !empty) {
		return err
	}
	if err := writeCgroupFile(dir, "cgroup.freeze", "0"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("thawing cgroup %s: %w", s, err)
	}
	return removeClosedMarker(dir)
}

// OpenScript returns shell commands that open a closed slice while had is not running, or "" if none are needed.
func (s Slice) OpenScript() string {
	dir := s.unifiedDir()
	if dir == "" {
		return ""
	}
	return fmt.Sprintf("if rmdir %s/%s 2>/dev/null; then echo 0 >%[1]s/cgroup.freeze; fi", dir, closedMarker)
}

func removeClosedMarker(dir string) error {
	if err := os.Remove(filepath.Join(dir, closedMarker)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// containerPrefixes begin the names of the scopes that Docker and Podman create for containers.
var containerPrefixes = []string{"docker-", "libpod-"}

// Containers returns the processes of each Docker or Podman container on this machine, the oldest process first. It finds
// only containers whose cgroup systemd manages, which is the default with cgroup version 2.
func Containers() (all [][]ID) {
	mount, err := cgroup2Mount()
	if err != nil {
		return nil
	}
	_ = walkSlice(filepath.Join(mount, SystemdCgroup()), func(dir string) error { // An incomplete list is still useful.
		name := filepath.Base(dir)
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		if !strings.HasSuffix(name, ".scope") || !slices.ContainsFunc(containerPrefixes, hasPrefix) {
			return nil
		}
		if procs, _ := CgroupProcesses(dir); len(procs) > 0 {
			slices.SortFunc(procs, func(a, b ID) int { return a.StartTime().Compare(b.StartTime()) })
			all = append(all, procs)
		}
		return nil
	})
	return all
}
