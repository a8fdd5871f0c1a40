package proc

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// NewCgroup creates a cgroup for one start of a program and returns its directory. The cgroup is a child of
// the cgroup of this process, which systemd delegates to the agent's unit. After an error the caller can
// still track the program by its process group and its environment.
func NewCgroup(name string) (string, error) {
	root, err := cgroup2Mount()
	if err != nil {
		return "", err
	}
	own, err := cgroup2Of(os.Getpid())
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, own, CgroupPrefix+name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", fmt.Errorf("creating a cgroup: %w", err)
	}
	return dir, nil
}

// readCgroups returns the cgroups of a process, one per hierarchy.
func readCgroups(pid int) ([]procfs.Cgroup, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil, err
	}
	return p.Cgroups()
}

// unifiedHierarchyID is the ID of the version 2 hierarchy in /proc/PID/cgroup (cgroups(7)).
const unifiedHierarchyID = 0

// cgroup2Of returns the cgroup path of a process in the unified hierarchy, or "" if it has none.
func cgroup2Of(pid int) (string, error) {
	cgroups, err := readCgroups(pid)
	for _, c := range cgroups {
		if c.HierarchyID == unifiedHierarchyID {
			// A cgroup outside our cgroup namespace begins with "/..", which Clean maps to the visible root.
			return filepath.Clean("/" + c.Path), nil
		}
	}
	return "", err
}

// cgroup2Mount returns the mount point of the unified hierarchy. Systems that also use cgroup version 1 mount
// it at /sys/fs/cgroup/unified.
func cgroup2Mount() (string, error) {
	for _, dir := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		if isCgroup2(dir) {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no cgroup version 2 hierarchy is mounted: %w", errors.ErrUnsupported)
}

// isCgroup2 reports whether a directory is in the unified hierarchy.
func isCgroup2(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Type == unix.CGROUP2_SUPER_MAGIC
}

// CgroupProcesses lists the live processes of a cgroup and its descendants. A missing cgroup has no
// processes.
func CgroupProcesses(dir string) ([]ID, error) {
	var procs []ID
	err := filepath.WalkDir(dir, func(p string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || !e.IsDir() {
			return err
		}
		pids, err := readPIDs(filepath.Join(p, "cgroup.procs"))
		if err != nil {
			return err
		}
		for _, pid := range pids {
			if st, err := ReadStat(pid); err == nil && !st.Dead() {
				procs = append(procs, ID{pid, st.Start})
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("listing cgroup %s: %w", dir, err)
	}
	return procs, nil
}

// CgroupEmpty reports whether a cgroup and its descendants contain no process. It reads cgroup.events,
// because cgroup.procs omits an exiting process that still has its files and sockets open.
func CgroupEmpty(dir string) (bool, error) {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.events"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("checking whether cgroup %s is empty: %w", dir, err)
	}
	return strings.Contains(string(b), "populated 0\n"), nil
}

// systemdCgroupOf returns the cgroup path of a process in systemd's named hierarchy if cgroup version 1 is in use, and
// otherwise in the unified hierarchy. It returns "/" if the path is unknown.
func systemdCgroupOf(pid int) string {
	cgroups, _ := readCgroups(pid)
	path := "/"
	for _, c := range cgroups {
		switch {
		case slices.Contains(c.Controllers, "name=systemd"):
			path = c.Path
		case c.HierarchyID == unifiedHierarchyID && path == "/":
			path = c.Path
		}
	}
	return filepath.Clean("/" + path)
}

// readPIDs parses a cgroup.procs file. A missing file counts as empty.
func readPIDs(file string) ([]int, error) {
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var pids []int
	sc := bufio.NewScanner(f)
	for sc.Scan() {
		// A process outside our PID namespace is listed as 0. It cannot belong to a resource.
		if pid, err := strconv.Atoi(sc.Text()); err == nil && pid > 0 {
			pids = append(pids, pid)
		}
	}

	// ENODEV means that the cgroup was removed. EOPNOTSUPP means that it is threaded, so an ancestor lists its processes.
	if err := sc.Err(); err != nil && !errors.Is(err, unix.ENODEV) && !errors.Is(err, unix.EOPNOTSUPP) {
		return nil, err
	}
	return pids, nil
}

// killCgroup sends SIGKILL to the known members of a cgroup, and then to the whole cgroup if the kernel supports that.
func killCgroup(dir string, members []ID) (err error) {
	// The signals come first. cgroup.kill needs the kernel's cgroup lock, which a freeze that has timed out may still
	// hold: moving a process waits for an RCU grace period, and that can take seconds on a saturated processor.
	//safeguard:kill-waits-for-freeze
	for _, p := range members {
		err = errors.Join(err, p.Signal(unix.SIGKILL))
	}

	// cgroup.kill also reaches concurrent forks. Version 1 and kernels before 5.14 do not have it.
	if writeCgroupFile(dir, "cgroup.kill", "1") == nil {
		return nil
	}
	return err
}

// isOwnCgroup reports whether the name of a cgroup has the prefix that NewCgroup uses.
func isOwnCgroup(dir string) bool { return strings.HasPrefix(filepath.Base(dir), CgroupPrefix) }

// RemoveCgroup removes an empty cgroup and its descendants. It refuses a cgroup that NewCgroup did not
// create.
func RemoveCgroup(dir string) error {
	if !isOwnCgroup(dir) {
		return fmt.Errorf("cgroup %q does not belong to this program", dir)
	}
	var dirs []string
	err := filepath.WalkDir(dir, func(p string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() {
			dirs = append(dirs, p)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	for i := len(dirs) - 1; i >= 0; i-- {
		if e := unix.Rmdir(dirs[i]); e != nil && !errors.Is(e, unix.ENOENT) {
			err = errors.Join(err, fmt.Errorf("removing cgroup %s: %w", dirs[i], e))
		}
	}
	return err
}

// Cgroups returns the cgroup paths of the process in systemd's hierarchy and in the unified hierarchy.
func (p ID) Cgroups() []string {
	unified, _ := cgroup2Of(p.PID) // The path is empty if the process has exited.
	return []string{systemdCgroupOf(p.PID), unified}
}

// moveProcesses moves the processes that are in one cgroup now, each with all its threads, to another cgroup.
func moveProcesses(from, to string) error {
	pids, err := readPIDs(filepath.Join(from, "cgroup.procs"))
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if err := writeCgroupFile(to, "cgroup.procs", strconv.Itoa(pid)); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}

func writeCgroupFile(dir, name, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// killCgroupProcesses sends SIGKILL to all processes of a cgroup and its descendants, and returns how many it
// found. The count is 0 only if the cgroup is empty or there is an error.
func killCgroupProcesses(dir string) (found int, err error) {
	procs, err := CgroupProcesses(dir)
	if err != nil {
		return 0, err
	}
	if len(procs) > 0 {
		return len(procs), killCgroup(dir, procs)
	}
	// Version 1 has no cgroup.events, but its process list includes exiting processes.
	if !isCgroup2(dir) {
		return 0, nil
	}
	if empty, err := CgroupEmpty(dir); err != nil || empty {
		return 0, err
	}
	return 1, nil // At least one process is still exiting.
}
