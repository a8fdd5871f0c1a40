package proc

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
)

// frozenPrefix begins the name of the child cgroup that holds frozen processes. The expiry of the lease
// follows, in nanoseconds of boot time, so a restarted agent can read the whole freeze state from the kernel.
const frozenPrefix = "had-frozen-"

// freezerPollInterval is how often the freezer's lock and state are checked.
const freezerPollInterval = 2 * time.Millisecond

// ErrThawTooLate reports that the deadline of a thaw had passed, and that nothing was thawed.
var ErrThawTooLate = errors.New("the deadline for the thaw has passed")

// Freezer freezes the processes of a version 2 cgroup (cgroup.freeze, Linux 5.2). It moves them into a child cgroup and
// freezes that child, because systemd thaws the cgroup of a unit on stop, restart and reload.
//
// The zero value stands for a service without such a cgroup: it is never frozen, and Freeze fails.
type Freezer struct{ dir string }

// FreezerOf returns the Freezer of the first directory that is a version 2 cgroup.
func FreezerOf(dirs ...string) Freezer {
	for _, dir := range dirs {
		if isCgroup2(dir) {
			return Freezer{dir}
		}
	}
	return Freezer{}
}

// CheckFreezer returns why this process cannot freeze services, or nil. It freezes a new, empty cgroup.
func CheckFreezer() error {
	dir, err := NewCgroup("check-" + rand.Text())
	if errors.Is(err, errors.ErrUnsupported) {
		return errors.New("the system does not use cgroup v2 (set the kernel parameter systemd.unified_cgroup_hierarchy=1)")
	}
	if err != nil {
		return err
	}
	defer os.Remove(dir)

	err = writeCgroupFile(dir, "cgroup.freeze", "1")
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("the kernel has no cgroup v2 freezer (use Linux 5.2 or later)")
	}
	return err
}

// Freeze returns nil when the kernel confirms that all processes are frozen. A repeated call completes an
// interrupted freeze and includes newer processes. State reports the since argument of the first call.
//
// It returns an error if a process that it has frozen holds a lock on a file server, so that the caller kills the service.
// The kernel would keep renewing that lock, and the next owner could not start.
func (f Freezer) Freeze(ctx context.Context, since time.Time) error {
	_, wasFrozen, _ := f.State() // freeze reports the error.
	if err := f.freeze(ctx, since); err != nil || wasFrozen {
		return err
	}

	// The search comes last, because it must not delay the freeze.
	return checkRemoteLocks(ctx, f.dir)
}

func (f Freezer) freeze(ctx context.Context, since time.Time) error {
	unlock, err := f.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	child, err := f.prepareChild(since)
	if err != nil {
		return err
	}
	if err := writeCgroupFile(child, "cgroup.freeze", "1"); err != nil {
		return err
	}

	// A process must run in order to freeze. The pauses grow, because the supervisor has real-time priority, and its checks
	// could otherwise occupy the only processor of a slow machine.
	const maxPause = 16 * freezerPollInterval
	for pause := freezerPollInterval; ; pause = min(2*pause, maxPause) {
		if err := moveProcesses(f.dir, child); err != nil {
			return err
		}
		if _, confirmed, err := f.State(); confirmed || err != nil {
			return err
		}
		if !clock.Sleep(ctx, pause) {
			return fmt.Errorf("waiting for cgroup %s to freeze: %w", child, ctx.Err())
		}
	}
}

// prepareChild returns the child cgroup of the current freeze, and creates it if there is none.
func (f Freezer) prepareChild(since time.Time) (string, error) {
	empty, err := CgroupEmpty(f.dir)
	if err != nil {
		return "", err
	}
	if empty {
		return "", errors.New("the service has no process")
	}
	c, err := f.children()
	switch {
	case err != nil:
		return "", err
	case c.others:
		return "", errors.New("the service manages its own cgroups")
	case c.frozen != "":
		return c.frozen, nil
	}
	child := filepath.Join(f.dir, frozenPrefix+strconv.FormatInt(since.UnixNano(), 10))
	if err := os.Mkdir(child, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return child, nil
}

// Thaw moves the frozen processes back, which lets them continue. It checks the deadline while it holds the lock that
// Freeze needs. So a Freeze after the deadline either follows the whole thaw or fails.
func (f Freezer) Thaw(ctx context.Context, deadline time.Time) error {
	unlock, err := f.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	//safeguard:thaw-after-lease
	if !clock.Now().Before(deadline) {
		return ErrThawTooLate
	}
	for {
		c, err := f.children()
		if err != nil || c.frozen == "" {
			return err
		}
		if err := moveProcesses(c.frozen, f.dir); err != nil {
			return err
		}
		err = unix.Rmdir(c.frozen)
		if err == nil {
			return nil
		}
		if !clock.Sleep(ctx, freezerPollInterval) {
			return fmt.Errorf("removing cgroup %s: %w", c.frozen, err)
		}
	}
}

// State reads the freeze state from the kernel. since is zero if no process is frozen. confirmed reports
// whether all processes are frozen.
func (f Freezer) State() (since time.Time, confirmed bool, err error) {
	c, err := f.children()
	if err != nil || c.frozen == "" {
		return time.Time{}, false, err
	}
	events, err := os.ReadFile(filepath.Join(c.frozen, "cgroup.events"))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) { // A concurrent thaw or kill removed it.
		return time.Time{}, false, nil
	}
	if err != nil {
		return time.Time{}, false, err
	}
	outside, err := readPIDs(filepath.Join(f.dir, "cgroup.procs"))
	if err != nil {
		return time.Time{}, false, err
	}
	childFrozen := strings.Contains(string(events), "frozen 1\n")
	allInChild := len(outside) == 0 && !c.others
	return c.since, childFrozen && allInChild, nil
}

// KillFrozen sends SIGKILL to the frozen processes, which exit without being thawed. It does not wait for them.
func (f Freezer) KillFrozen() error {
	c, err := f.children()
	if err != nil || c.frozen == "" {
		return err
	}
	_, err = killCgroupProcesses(c.frozen)
	return err
}

// childCgroups describes the child cgroups that contain processes.
type childCgroups struct {
	frozen string    // directory of the child that Freeze created, if any
	since  time.Time // parsed from the name of that directory
	others bool      // whether any other child contains processes
}

func (f Freezer) children() (c childCgroups, err error) {
	if f.dir == "" {
		return c, nil
	}
	entries, err := os.ReadDir(f.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, err
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		dir := filepath.Join(f.dir, e.Name())
		empty, err := CgroupEmpty(dir)
		if err != nil {
			return c, err
		}
		if empty {
			continue
		}
		number, ours := strings.CutPrefix(e.Name(), frozenPrefix)
		ns, err := strconv.ParseInt(number, 10, 64)
		if ours && err == nil && c.frozen == "" {
			c.frozen, c.since = dir, time.Unix(0, ns).UTC()
		} else {
			c.others = true
		}
	}
	return c, nil
}

// lock excludes other freezes and thaws of the cgroup, also those of other processes.
func (f Freezer) lock(ctx context.Context) (unlock func(), err error) {
	if f.dir == "" {
		return nil, errors.New("the service is not in a version 2 cgroup")
	}
	fd, err := unix.Open(f.dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("opening cgroup %s: %w", f.dir, err)
	}
	unlock = func() {
		_ = unix.Flock(fd, unix.LOCK_UN) // A child between fork and exec may share the descriptor.
		_ = unix.Close(fd)
	}
	for {
		//safeguard:freeze-during-thaw
		err = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) {
			break
		}
		if !clock.Sleep(ctx, freezerPollInterval) {
			break
		}
	}
	if err = errors.Join(err, ctx.Err()); err != nil {
		unlock()
		return nil, fmt.Errorf("locking cgroup %s: %w", f.dir, err)
	}
	return unlock, nil
}
