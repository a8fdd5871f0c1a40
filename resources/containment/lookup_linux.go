package containment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// socketTable is the latest list of listening sockets.
var socketTable struct {
	sync.Mutex
	read      time.Time
	listeners []proc.Listener
}

func listeners(maxAge time.Duration) []proc.Listener {
	socketTable.Lock()
	defer socketTable.Unlock()
	if time.Since(socketTable.read) >= maxAge {
		// After an error the run stays unverified, so the next status query tries again.
		socketTable.listeners, _ = proc.Listeners()
		socketTable.read = time.Now()
	}
	return socketTable.listeners
}

// holderCache remembers which processes hold a socket, because finding them means reading all of /proc.
type holderCache struct {
	mu      sync.Mutex
	byInode map[uint64][]proc.ID
}

// listeningOn returns the processes that would accept a connection to a local host and port.
func (c *holderCache) listeningOn(host string, port int, maxAge time.Duration) (all []proc.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current := map[uint64][]proc.ID{}
	for _, l := range listeners(maxAge) {
		holders, known := c.byInode[l.Inode]
		if int(l.Address.Port()) == port && accepts(l.Address.Addr(), host) {
			if !known || slices.ContainsFunc(holders, func(p proc.ID) bool { return !mayBeAlive(p) }) {
				var err error
				holders, err = proc.SocketHolders(l.Inode)
				known = err == nil
			}
			all = append(all, holders...)
		}
		if known {
			current[l.Inode] = holders
		}
	}
	c.byInode = current
	return all
}

// accepts reports whether a socket that is bound to an address accepts connections to a local host.
func accepts(bound netip.Addr, host string) bool {
	if bound.IsUnspecified() {
		return true
	}
	if address, err := netip.ParseAddr(host); err == nil {
		return bound == address.Unmap().WithZone("")
	}
	return bound.IsLoopback() == (host == "localhost")
}

const (
	// pidFileTimeout keeps a hung file system from delaying a status query or a kill.
	pidFileTimeout = 200 * time.Millisecond
	// mtimeSlack allows for coarse file timestamps.
	mtimeSlack = 2 * time.Second

	gfs2Magic = 0x01161970
)

// sharedFileSystems are those on which a PID file may name a process of another node (statfs(2)).
var sharedFileSystems = []uint32{unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC,
	unix.CEPH_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC, unix.FUSE_SUPER_MAGIC, gfs2Magic}

// readPIDFile returns the process that a PID file names, or false if the file is missing, stale or not trustworthy.
func readPIDFile(ctx context.Context, path string) (proc.ID, bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pidFileTimeout)
	defer cancel()
	p, err := fsutil.ReadGuarded(ctx, path, readTrustedPID)
	return p, err == nil
}

// readTrustedPID reads a PID file. It rejects a file that could name a process unrelated to its writer.
func readTrustedPID(path string) (proc.ID, error) {
	f, err := fsutil.OpenRegular(path)
	if err != nil {
		return proc.ID{}, err
	}
	defer f.Close()
	var file unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &file), unix.Fstatfs(int(f.Fd()), &fs)); err != nil {
		return proc.ID{}, err
	}
	var named unix.Stat_t
	isLink := unix.Lstat(path, &named) != nil || named.Dev != file.Dev || named.Ino != file.Ino
	if isLink || slices.Contains(sharedFileSystems, uint32(fs.Type)) {
		return proc.ID{}, errors.New("not a regular file on a local file system")
	}
	var pid int
	if _, err := fmt.Fscanf(io.LimitReader(f, 64), "%d", &pid); err != nil {
		return proc.ID{}, err
	}
	p, err := proc.Identify(pid)
	if err != nil {
		return proc.ID{}, err
	}
	fileAge, processAge := time.Since(time.Unix(file.Mtim.Unix())), clock.Now().Sub(p.StartTime())
	if fileAge > processAge+mtimeSlack {
		return proc.ID{}, errors.New("the PID was reused")
	}
	// An unprivileged service must not be able to have the processes of another user killed.
	if file.Uid != 0 && !slices.Contains(proc.UserIDs(pid), uint64(file.Uid)) {
		return proc.ID{}, errors.New("the process belongs to another user")
	}
	return p, nil
}
