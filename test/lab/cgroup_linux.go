package lab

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
	"time"

	"golang.org/x/sys/unix"
)

// A cgroup is a node's group in the cgroup2 hierarchy. It is used to freeze or kill all of the node's
// processes together. Where cgroups are unavailable, the pointer is nil and callers signal individual
// processes instead.
type cgroup struct {
	path string
	dir  *os.File
}

// cgroup2Root returns the mount point of the cgroup2 hierarchy, or "" if there is none. In hybrid setups it
// is a subdirectory of /sys/fs/cgroup.
func cgroup2Root() string {
	f, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return ""
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		before, after, ok := strings.Cut(s.Text(), " - ")
		fields := strings.Fields(before)
		if ok && strings.HasPrefix(after, "cgroup2 ") && len(fields) > 4 {
			return fields[4]
		}
	}
	return ""
}

func newCgroup(path string) (*cgroup, error) {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return nil, fmt.Errorf("creating cgroup: %w", err)
	}
	if _, err := os.Stat(filepath.Join(path, "cgroup.freeze")); err != nil {
		return nil, errors.Join(fmt.Errorf("using cgroup: %w", err), os.Remove(path))
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening cgroup: %w", err), os.Remove(path))
	}
	return &cgroup{path: path, dir: dir}, nil
}

func (c *cgroup) close() {
	if c != nil {
		c.dir.Close()
	}
}

func (c *cgroup) write(file, value string) error {
	if err := os.WriteFile(filepath.Join(c.path, file), []byte(value), 0); err != nil {
		return fmt.Errorf("writing %s: %w", file, err)
	}
	return nil
}

// setFrozen freezes or thaws every process in the group and its descendants, and waits for the kernel to
// confirm.
func (c *cgroup) setFrozen(on bool) error {
	value := "0"
	if on {
		value = "1"
	}
	if err := c.write("cgroup.freeze", value); err != nil {
		return err
	}
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(200 * time.Microsecond) {
		b, err := os.ReadFile(filepath.Join(c.path, "cgroup.events"))
		if err != nil {
			return fmt.Errorf("reading cgroup.events: %w", err)
		}
		if strings.Contains(string(b), "frozen "+value) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("waiting for cgroup %s to be frozen=%s: not confirmed in 5s", c.path, value)
		}
	}
}

// contains reports whether a process is in the group or one of its descendants.
func (c *cgroup) contains(pid int) bool { return inCgroup(c.path, pid) }

// CPUTime returns the processor time of all processes that the node has run. It requires cgroups.
func (n *Node) CPUTime() (time.Duration, error) {
	if n.cgroup == nil {
		return 0, fmt.Errorf("node %s has no cgroup", n.Name)
	}
	text, err := os.ReadFile(filepath.Join(n.cgroup.path, "cpu.stat"))
	if err != nil {
		return 0, err
	}
	var microseconds int64
	_, err = fmt.Sscanf(string(text), "usage_usec %d", &microseconds)
	return time.Duration(microseconds) * time.Microsecond, err
}

func inCgroup(path string, pid int) bool {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		return false
	}
	root := cgroup2Root()
	for line := range strings.Lines(string(b)) {
		if p, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			p = filepath.Join(root, p)
			return p == path || strings.HasPrefix(p, path+"/")
		}
	}
	return false
}

// killCgroup sends SIGKILL to every process in the group and its descendants, including frozen ones. Callers
// repeat it until the group is empty, so it ignores errors.
//
// It avoids cgroup.kill because Linux 6.18 then also kills every process that is later started in the group
// with CLONE_INTO_CGROUP.
func killCgroup(path string) {
	filepath.WalkDir(path, func(p string, d fs.DirEntry, err error) error { // Groups may disappear during the walk.
		if err != nil || !d.IsDir() {
			return nil
		}
		b, _ := os.ReadFile(filepath.Join(p, "cgroup.procs"))
		for _, s := range strings.Fields(string(b)) {
			if pid, err := strconv.Atoi(s); err == nil && pid > 0 {
				signalIf(pid, unix.SIGKILL, func() bool { return inCgroup(path, pid) })
			}
		}
		return nil
	})
}

// isCgroupPopulated reports whether the group or one of its descendants contains a live process.
func isCgroupPopulated(path string) bool {
	b, err := os.ReadFile(filepath.Join(path, "cgroup.events"))
	return err == nil && strings.Contains(string(b), "populated 1")
}

// removeCgroup kills all processes in the group and its descendants, and removes the groups.
func removeCgroup(path string) error {
	if path == "" {
		return nil
	}
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	deadline := time.Now().Add(5 * time.Second)
	for isCgroupPopulated(path) && time.Now().Before(deadline) {
		killCgroup(path)
		time.Sleep(time.Millisecond)
	}
	var dirs []string
	filepath.WalkDir(path, func(p string, d fs.DirEntry, err error) error { // Groups may disappear during the walk.
		if err == nil && d.IsDir() {
			dirs = append(dirs, p)
		}
		return nil
	})
	var errs []error
	for _, d := range slices.Backward(dirs) {
		errs = append(errs, removeCgroupDir(d, deadline))
	}
	return errors.Join(errs...)
}

// removeCgroupDir retries until the deadline, because a dying process keeps its group busy for a moment.
func removeCgroupDir(dir string, deadline time.Time) error {
	for {
		err := os.Remove(dir)
		if err == nil || errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if !time.Now().Before(deadline) {
			return fmt.Errorf("removing cgroup: %w", err)
		}
		time.Sleep(time.Millisecond)
	}
}
