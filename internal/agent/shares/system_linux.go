package shares

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
	"hacluster/resources/systemd"
)

// machine implements system for Linux.
type machine struct{}

func (machine) mounts(pid int) (mountTable, error) {
	const maxBytes = 16 << 20
	mounts, err := proc.ReadMounts(pid, maxBytes)
	return newMountTable(mounts), err
}

// writtenMounts reads only what the kernel has in memory, so a silent file server does not block it.
func (machine) writtenMounts(pid int, dir string) (ids []string) {
	const maxFiles = 4096
	links, err := os.Open(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return nil
	}
	defer links.Close()

	descriptors, _ := links.Readdirnames(maxFiles)
	for _, fd := range descriptors {
		name, _ := os.Readlink(links.Name() + "/" + fd)
		if !strings.HasPrefix(name, dir+"/") {
			continue
		}
		info := proc.ReadFileInfo(pid, fd)

		// A busy service may have reused the number for another file in the meantime.
		current, _ := os.Readlink(links.Name() + "/" + fd)
		flags, _ := strconv.ParseUint(proc.StatusField(info, "flags"), 8, 64)
		if current == name && flags&unix.O_ACCMODE != unix.O_RDONLY {
			ids = append(ids, proc.StatusField(info, "mnt_id"))
		}
	}
	return ids
}

func (machine) watchMounts(ctx context.Context, changed func()) error {
	// An os.File would not do, because the poller of the Go runtime would consume the events.
	table, err := unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(table)
	canceled, cancel, err := os.Pipe()
	if err != nil {
		return err
	}
	defer canceled.Close()
	context.AfterFunc(ctx, func() { cancel.Close() })

	events := []unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}, {Fd: int32(canceled.Fd()), Events: unix.POLLIN}}
	for ctx.Err() == nil {
		switch _, err := unix.Poll(events, -1); err {
		case nil:
			changed()
		case unix.EINTR:
		default:
			return err
		}
	}
	return nil
}

func (machine) isConfigured(point string) bool { return systemd.IsMountConfigured(point) }

func (machine) mount(ctx context.Context, point string) error { return systemd.Mount(ctx, point) }

func (machine) keepMounted(ctx context.Context, point string) error {
	return systemd.KeepMountedForAgent(ctx, point)
}

func (m machine) describe(ctx context.Context, s resources.Spec, dir string) (writer, error) {
	w := writer{unit: s.Unit, user: servicefs.User{Name: s.User}}
	if s.Unit != "" {
		table, err := m.mounts(1)
		if err != nil {
			return w, err
		}
		resolve := func(path string) string { return table.resolveLinks(path, os.Readlink) }
		if w.user, w.restriction, err = systemd.DescribeWriteAccess(ctx, s.Unit, dir, resolve); err != nil {
			return w, err
		}
	}

	files := servicefs.ForUser(w.user).WithOwnHelper(dir)
	if s.Unit != "" {
		files = files.OutsideSandbox()
	}
	w.files = files
	_, _, _, w.isUserKnown = files.IDs()
	return w, nil
}
