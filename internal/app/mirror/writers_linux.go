package mirror

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// FindWriters returns the processes that have a regular file of a directory open for writing, or mapped as shared and
// writable. It has one element for each process and file. It skips the processes that the caller may not inspect.
func FindWriters(root *os.File) ([]Writer, error) {
	f := &writerSearch{cursor: newCursor(int(root.Fd()), openDir), buffer: make([]byte, 64<<10)}
	defer f.cursor.reset()
	err := forEachChild(unix.AT_FDCWD, "/proc", func(procDir int, name string) error {
		pid, err := strconv.Atoi(name)
		if err != nil {
			return nil
		}
		f.found = map[string]int{}
		err = errors.Join(f.readMaps(procDir, pid), f.readDescriptors(procDir, pid))
		if errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("searching the processes that write files: %w", err)
	}
	return f.writers, nil
}

type writerSearch struct {
	cursor  *cursor
	buffer  []byte
	writers []Writer
	found   map[string]int // the indexes of the current process's writers
}

func (f *writerSearch) add(w Writer) {
	if i, isKnown := f.found[w.Path]; isKnown {
		f.writers[i].IsMapped = f.writers[i].IsMapped || w.IsMapped
		f.writers[i].IsAppendOnly = f.writers[i].IsAppendOnly && w.IsAppendOnly
		return
	}
	f.found[w.Path] = len(f.writers)
	f.writers = append(f.writers, w)
}

// locate returns the relative path of a file that a process knows by another path. The process may see the directory
// elsewhere, as it does in a container, so each end of its path is tried. The inode decides.
func (f *writerSearch) locate(seen string, inode uint64) (p string, st status, isFound bool) {
	for p, hasMore := seen, true; hasMore; {
		if _, p, hasMore = strings.Cut(p, "/"); !isValidPath(p) {
			continue
		}
		if _, st, _ := f.cursor.stat(p); st.isRegular() && st.inode == inode {
			return p, st, true
		}
	}
	return "", status{}, false
}

// readMaps ignores the device, for which btrfs and overlays show another number here than in stat(2).
func (f *writerSearch) readMaps(procDir, pid int) error {
	fd, err := fsutil.OpenAt(procDir, strconv.Itoa(pid)+"/maps", unix.O_RDONLY)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), "maps")
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(f.buffer, len(f.buffer))
	for lines.Scan() {
		seen, inode, isWritable := parseMapping(lines.Bytes())
		if !isWritable {
			continue
		}
		// The kernel escapes a newline, but not a backslash.
		for _, candidate := range []string{seen, strings.ReplaceAll(seen, `\012`, "\n")} {
			if p, _, isFound := f.locate(candidate, inode); isFound {
				f.add(Writer{PID: pid, Path: p, IsMapped: true})
				break
			}
		}
	}
	// A process with an endless path must not stop the mirror of every directory.
	if err := lines.Err(); err != bufio.ErrTooLong {
		return err
	}
	return nil
}

// parseMapping returns the file of a line of proc_pid_maps(5) if the mapping is shared and writable.
func parseMapping(line []byte) (path string, inode uint64, isWritable bool) {
	_, rest, _ := bytes.Cut(line, []byte(" "))
	if len(rest) < 4 || rest[1] != 'w' || rest[3] != 's' {
		return "", 0, false
	}
	fields := strings.SplitN(string(rest), " ", 5)
	if len(fields) < 5 {
		return "", 0, false
	}
	inode, err := strconv.ParseUint(fields[3], 10, 64)
	return strings.TrimLeft(fields[4], " "), inode, err == nil
}

func (f *writerSearch) readDescriptors(procDir, pid int) error {
	return forEachChild(procDir, strconv.Itoa(pid)+"/fd", func(dir int, name string) error {
		// Most descriptors are sockets. The permissions of the link show how a file is open.
		n, err := unix.Readlinkat(dir, name, f.buffer)
		if err != nil || n == 0 || f.buffer[0] != '/' {
			return nil
		}
		link, _ := statAt(dir, name)
		if link.mode&0o200 == 0 {
			return nil
		}
		open, _ := statx(dir, name, 0)
		if !open.isRegular() {
			return nil
		}
		if p, st, isFound := f.locate(string(f.buffer[:n]), open.inode); isFound && st.isSameFile(open) {
			f.add(Writer{PID: pid, Path: p, IsAppendOnly: link.mode&0o400 == 0 && isAtEnd(pid, name, open.size)})
		}
		return nil
	})
}

// isAtEnd reports whether a descriptor appends, or its offset has reached the size that the file had a moment ago.
func isAtEnd(pid int, descriptor string, size int64) bool {
	// A write raises the size first, and the offset when it returns.
	for range 5 {
		info := proc.ReadFileInfo(pid, descriptor)
		offset, _ := strconv.ParseInt(proc.StatusField(info, "pos"), 10, 64)
		flags, _ := strconv.ParseInt(proc.StatusField(info, "flags"), 8, 64)
		if info == "" || offset >= size || flags&unix.O_APPEND != 0 {
			return true
		}
		time.Sleep(time.Millisecond)
	}
	return false
}
