package proc

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
)

// remoteFileSystems are the types of file systems whose locks also exclude other machines.
var remoteFileSystems = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "fuse.glusterfs"}

// checkRemoteLocks returns an error if it finds that a process in the cgroups holds a lock on a file server.
// It reads only what the kernel has in memory, so a silent server does not block it.
func checkRemoteLocks(ctx context.Context, cgroups ...string) error {
	// A service with many open files must not be killed only because the search has used up the time for the freeze.
	if deadline, isLimited := ctx.Deadline(); isLimited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}

	for _, cgroup := range cgroups {
		processes, _ := CgroupProcesses(cgroup) // After an error, the service can safely stay frozen.
		for _, p := range processes {
			if dir := findRemoteLock(ctx, p.PID); dir != "" {
				return fmt.Errorf("the service holds a file lock in %.200q, which would block the next owner", dir)
			}
		}
	}
	return nil
}

// findRemoteLock returns the mount point of a remote file system in which a process holds a lock, or "".
func findRemoteLock(ctx context.Context, pid int) string {
	if ctx.Err() != nil {
		return ""
	}

	const maxTableBytes = 1 << 20
	mounts, _ := ReadMounts(pid, maxTableBytes) // The process may have been killed.
	remote := map[string]string{}               // mount points by ID
	for _, m := range mounts {
		if slices.Contains(remoteFileSystems, m.FSType) {
			remote[m.ID] = m.Point
		}
	}
	if len(remote) == 0 {
		return ""
	}

	for _, id := range lockedMounts(ctx, pid) {
		if dir, isRemote := remote[id]; isRemote {
			return dir
		}
	}
	return ""
}

// lockedMounts returns the mount ID of each open file that a process has locked.
func lockedMounts(ctx context.Context, pid int) (ids []string) {
	const maxFiles = 1 << 16
	dir, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo", pid))
	if err != nil {
		return nil
	}
	defer dir.Close()

	names, _ := dir.Readdirnames(maxFiles)
	for _, name := range names {
		if ctx.Err() != nil {
			break
		}
		info := ReadFileInfo(pid, name)
		if strings.Contains(info, "\nlock:") {
			ids = append(ids, StatusField(info, "mnt_id"))
		}
	}
	return ids
}

// ReadFileInfo returns the first lines that the kernel has on an open file of a process, or "" if the file is closed.
// StatusField parses them. See proc_pid_fdinfo(5).
func ReadFileInfo(pid int, descriptor string) string {
	const maxBytes = 256 // The first lock follows four short lines.
	file, err := os.Open(fmt.Sprintf("/proc/%d/fdinfo/%s", pid, descriptor))
	if err != nil {
		return ""
	}
	defer file.Close()
	text, _ := io.ReadAll(io.LimitReader(file, maxBytes))
	return string(text)
}
