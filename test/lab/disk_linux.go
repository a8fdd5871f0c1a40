package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// fillerFileName is the file that FillDisk writes.
const fillerFileName = "lab-filler"

// MountSmallDisk mounts a file system of size bytes on n.Path(parts...), for use with FillDisk. The directory
// must be empty or missing. The files survive PowerCut and are removed when the lab is closed.
func (n *Node) MountSmallDisk(size int64, parts ...string) error {
	dir := n.Path(parts...)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("making a small disk on node %s: %w", n.Name, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		return fmt.Errorf("making a small disk on node %s: %s is not empty (%v)", n.Name, dir, err)
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV,
		fmt.Sprintf("size=%d,mode=755", size)); err != nil {
		return fmt.Errorf("making a small disk on node %s: %w", n.Name, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.disk = dir
	return nil
}

// FillDisk fills the disk from MountSmallDisk, so that writes of new data fail with ENOSPC until FreeDisk is
// called.
func (n *Node) FillDisk() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.disk == "" {
		return fmt.Errorf("filling the disk of node %s: MountSmallDisk was not called", n.Name)
	}
	f, err := os.OpenFile(filepath.Join(n.disk, fillerFileName), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("filling the disk of node %s: %w", n.Name, err)
	}
	defer f.Close()
	for chunk := make([]byte, 64<<10); len(chunk) > 0; {
		if _, err = f.Write(chunk); errors.Is(err, unix.ENOSPC) {
			chunk = chunk[:len(chunk)/2]
		} else if err != nil {
			return fmt.Errorf("filling the disk of node %s: %w", n.Name, err)
		}
	}
	return nil
}

// FreeDisk undoes FillDisk. It does nothing if the disk was not filled.
func (n *Node) FreeDisk() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.disk == "" {
		return nil
	}
	if err := os.Remove(filepath.Join(n.disk, fillerFileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("freeing the disk of node %s: %w", n.Name, err)
	}
	return nil
}

// unmountUnder detaches all mounts below a directory, the innermost first.
func unmountUnder(dir string) error {
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return fmt.Errorf("listing mounts: %w", err)
	}
	var points []string
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 4 && strings.HasPrefix(f[4], dir+"/") {
			points = append(points, f[4])
		}
	}
	var errs []error
	for _, p := range slices.Backward(points) {
		if err := unmountIfMounted(p); err != nil {
			errs = append(errs, fmt.Errorf("unmounting %s: %w", p, err))
		}
	}
	return errors.Join(errs...)
}

// unmountIfMounted detaches the mount at path. It succeeds if path is missing or is not a mount point.
func unmountIfMounted(path string) error {
	err := unix.Unmount(path, unix.MNT_DETACH)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}
