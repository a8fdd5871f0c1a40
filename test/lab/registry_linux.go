package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A record is a lab's entry in the registry. It is written before the namespaces and directories that it
// lists are created.
type record struct {
	Prefix   string    `json:"prefix"`
	Name     string    `json:"name"`
	PID      int       `json:"pid"` // informational; the file lock shows whether the owner is alive
	Started  time.Time `json:"started"`
	NetNS    []string  `json:"netns"`
	Cgroup   string    `json:"cgroup,omitempty"`
	Dir      string    `json:"dir"`
	Detached bool      `json:"kept"` // set by Lab.Detach
}

// registryDir returns the directory that holds one locked file per lab. Its name contains the UID outside the
// user namespace, because root of a user namespace shares /tmp with the real root.
func registryDir() string {
	uid := strconv.Itoa(os.Geteuid())
	// The columns are inner ID, outer ID and count, see user_namespaces(7).
	if b, err := os.ReadFile("/proc/self/uid_map"); err == nil {
		if f := strings.Fields(string(b)); len(f) >= 3 && f[0] == uid {
			uid = f[1]
		}
	}
	return filepath.Join(os.TempDir(), "had-lab-"+uid)
}

// register writes the record and returns its locked file. The kernel releases the lock even if this process
// crashes.
func register(r record) (*os.File, error) {
	dir := registryDir()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("making the lab registry: %w", err)
	}
	// Lock the file under a temporary name, so that sweep never sees it unlocked.
	f, err := os.CreateTemp(dir, ".new-*")
	if err != nil {
		return nil, fmt.Errorf("registering the lab: %w", err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		err = writeRecord(f, r)
	}
	if err == nil {
		err = os.Rename(f.Name(), registryPath(r.Prefix))
	}
	if err != nil {
		os.Remove(f.Name())
		f.Close()
		return nil, fmt.Errorf("registering the lab: %w", err)
	}
	return f, nil
}

func registryPath(prefix string) string { return filepath.Join(registryDir(), prefix+".json") }

func writeRecord(f *os.File, r record) error {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err = f.WriteAt(append(b, '\n'), 0)
	return err
}

// SweepStale removes the processes, namespaces, cgroups and directories of labs whose owning process has
// exited, except for detached labs. It returns the prefixes of the removed labs.
func SweepStale() ([]string, error) { return sweep(false) }

// SweepAll is like SweepStale, but also removes detached labs.
func SweepAll() ([]string, error) { return sweep(true) }

func sweep(includeDetached bool) (swept []string, err error) {
	files, err := filepath.Glob(filepath.Join(registryDir(), "*.json"))
	if err != nil {
		return nil, fmt.Errorf("listing the lab registry: %w", err)
	}
	var errs []error
	for _, path := range files {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			continue // The lab was closed in the meantime.
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
			f.Close() // The owner is alive.
			continue
		}
		prefix, err := sweepOne(path, includeDetached)
		if err != nil {
			errs = append(errs, err)
		} else if prefix != "" {
			swept = append(swept, prefix)
		}
		f.Close()
	}
	return swept, errors.Join(errs...)
}

// sweepOne destroys the lab whose record is at path. It returns the lab's prefix, or "" if it removed nothing.
func sweepOne(path string, includeDetached bool) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", nil // The lab was closed just before sweep locked the file.
	}
	var r record
	if err := json.Unmarshal(b, &r); err != nil || !strings.HasPrefix(r.Prefix, "had-") {
		return "", fmt.Errorf("reading the lab record %s: invalid content (%v); remove the file manually", path, err)
	}
	if r.Detached && !includeDetached {
		return "", nil
	}
	if err := r.destroy(); err != nil {
		return "", fmt.Errorf("sweeping lab %s: %w", r.Prefix, err)
	}
	return r.Prefix, nil
}

// destroy removes everything that the record lists. It removes the record only if that succeeds.
func (r record) destroy() error {
	var errs []error
	errs = append(errs, removeCgroup(r.Cgroup))
	for _, name := range r.NetNS {
		if !strings.HasPrefix(name, r.Prefix+"-") {
			errs = append(errs, fmt.Errorf("network namespace %q does not belong to lab %s", name, r.Prefix))
			continue
		}
		path := filepath.Join(netnsDir, name)
		var st unix.Stat_t
		if err := unix.Stat(path, &st); err == nil {
			errs = append(errs, killAllIn(fmt.Sprintf("net:[%d]", st.Ino), "", 5*time.Second))
		}
		errs = append(errs, removeNetNS(path))
	}
	errs = append(errs, unmountUnder(r.Dir)) // mounts from MountSmallDisk
	if strings.HasPrefix(filepath.Base(r.Dir), r.Prefix) {
		errs = append(errs, os.RemoveAll(r.Dir))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return os.Remove(registryPath(r.Prefix))
}

// killAllIn kills the processes of a network namespace and of the cgroup at path cg, which may be "", until
// none is left. Neither alone is sufficient: a service manager may move processes to other cgroups, and a
// process may leave the namespace.
func killAllIn(nsID, cg string, timeout time.Duration) error {
	for deadline := time.Now().Add(timeout); ; time.Sleep(time.Millisecond) {
		if cg != "" && isCgroupPopulated(cg) {
			killCgroup(cg)
		}
		pids := pidsIn(nsID)
		for _, pid := range pids {
			signalIn(nsID, pid, unix.SIGKILL) // The next iteration retries after a failure.
		}
		cgroupEmpty := cg == "" || !isCgroupPopulated(cg)
		if len(pids) == 0 && cgroupEmpty {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("killing all processes of %s: %d left after %s", nsID, len(pids), timeout)
		}
	}
}
