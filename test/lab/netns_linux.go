package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// netnsDir is where ip-netns(8) looks for names, so that "ip netns exec" works on a lab's namespaces.
const netnsDir = "/run/netns"

// netNS is one named network namespace.
type netNS struct {
	path   string // the bind mount that keeps the namespace alive
	id     string // the target of /proc/PID/ns/net, such as "net:[4026532345]"
	file   *os.File
	handle *netlink.Handle // operates in the namespace from any goroutine
}

// makeNetNSDir turns netnsDir into a shared mount point, as the first "ip netns add" on a machine does. If ip
// did this later, it would cover the lab's mounts with copies, and the originals could never be unmounted.
func makeNetNSDir() error {
	if err := os.MkdirAll(netnsDir, 0o755); err != nil {
		return err
	}
	dir, err := os.Open(netnsDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil { // ip(8) takes the same lock.
		return err
	}
	defer unix.Flock(int(dir.Fd()), unix.LOCK_UN) // Closing is not enough: a forked child may share the descriptor.
	share := func() error { return unix.Mount("", netnsDir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	if err := share(); !errors.Is(err, unix.EINVAL) { // EINVAL means that it is not a mount point yet.
		return err
	}
	if err := unix.Mount(netnsDir, netnsDir, "none", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	return share()
}

// newNetNS creates a named network namespace and brings its loopback interface up.
func newNetNS(name string) (*netNS, error) {
	if err := makeNetNSDir(); err != nil {
		return nil, fmt.Errorf("making %s: %w", netnsDir, err)
	}
	path := filepath.Join(netnsDir, name)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o444)
	if err != nil {
		return nil, fmt.Errorf("naming a network namespace: %w", err)
	}
	f.Close()
	err = onOwnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("making network namespace %s: %w", name, err)
		}
		// /proc/self would refer to the namespace of the main thread.
		if err := unix.Mount("/proc/thread-self/ns/net", path, "none", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mounting network namespace %s: %w", name, err)
		}
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, removeNetNS(path))
	}
	n := &netNS{path: path}
	if err := n.open(); err != nil {
		return nil, errors.Join(err, n.remove())
	}
	return n, nil
}

// open opens the namespace at n.path, creates a netlink handle in it and brings loopback up.
func (n *netNS) open() (err error) {
	if n.file, err = os.Open(n.path); err != nil {
		return fmt.Errorf("opening network namespace: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(n.file.Fd()), &st); err != nil {
		return fmt.Errorf("identifying network namespace %s: %w", n.path, err)
	}
	n.id = "net:[" + strconv.FormatUint(st.Ino, 10) + "]"
	return n.do(func() error {
		if n.handle, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
			return fmt.Errorf("opening netlink in %s: %w", n.path, err)
		}
		lo, err := n.handle.LinkByName("lo")
		if err != nil {
			return fmt.Errorf("finding loopback in %s: %w", n.path, err)
		}
		return n.handle.LinkSetUp(lo)
	})
}

// do calls f on a thread inside the namespace. Sockets that f creates stay in the namespace afterward.
func (n *netNS) do(f func() error) error {
	return onOwnThread(func() error {
		if err := unix.Setns(int(n.file.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("entering network namespace %s: %w", n.path, err)
		}
		return f()
	})
}

// onOwnThread calls f on a locked thread and then restores the thread's network namespace. If that fails, the
// thread stays locked, so that the runtime discards it.
func onOwnThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			done <- fmt.Errorf("opening the current network namespace: %w", err)
			return
		}
		defer home.Close()
		err = f()
		if restoreErr := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); restoreErr == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

func (n *netNS) remove() error {
	n.close()
	return removeNetNS(n.path)
}

func (n *netNS) close() {
	if n.handle != nil {
		n.handle.Close()
	}
	if n.file != nil {
		n.file.Close()
	}
}

// removeNetNS removes the name of a namespace. The kernel frees the namespace when its last process and
// socket are gone.
func removeNetNS(path string) error {
	if err := unmountIfMounted(path); err != nil {
		return fmt.Errorf("unmounting network namespace %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("removing network namespace: %w", err)
	}
	return nil
}

// netnsID identifies the network namespace of a process. It fails if the process has exited or is a zombie.
func netnsID(pid int) (string, error) {
	return os.Readlink("/proc/" + strconv.Itoa(pid) + "/ns/net")
}

// pidsIn returns the live processes in a network namespace, except for this process.
func pidsIn(nsID string) []int {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	var pids []int
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil || pid == os.Getpid() {
			continue
		}
		if l, err := netnsID(pid); err == nil && l == nsID {
			pids = append(pids, pid)
		}
	}
	return pids
}

// signalIn signals a process only if it is in the given network namespace.
func signalIn(nsID string, pid int, sig unix.Signal) error {
	return signalIf(pid, sig, func() bool {
		id, err := netnsID(pid)
		return err == nil && id == nsID
	})
}

// signalIf signals a process only if belongsToNode returns true. It opens a pidfd before that check, so it
// never signals another process that has reused the PID.
func signalIf(pid int, sig unix.Signal, belongsToNode func() bool) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("signaling process %d: %w", pid, err)
	}
	defer unix.Close(fd)
	if !belongsToNode() {
		return fmt.Errorf("signaling process %d: %w: not a live process of this node", pid, unix.ESRCH)
	}
	if err := unix.PidfdSendSignal(fd, sig, nil, 0); err != nil {
		return fmt.Errorf("signaling process %d: %w", pid, err)
	}
	return nil
}
