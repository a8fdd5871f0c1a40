package shares

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
	"hacluster/resources/systemd"
)

// abortRequests makes the pending requests of one of systemd's mounts fail.
func abortRequests(ctx context.Context, m mount) error {
	wait, cancel := context.WithTimeout(ctx, systemdTimeout)
	defer cancel()
	_, err := fsutil.ReadGuarded(wait, "/proc/1/root"+m.Point, func(point string) (none struct{}, err error) {
		root, err := openMount(point, m.ID)
		if err != nil {
			return none, err
		}
		defer unix.Close(root)
		if err := wait.Err(); err != nil {
			return none, err // The path leads through another share, which has only now returned.
		}

		// The descriptor must stay open until the command has finished, even if nobody waits for that.
		return none, systemd.AbortRequests(ctx, root)
	})
	return err
}

// openMount returns a descriptor of a mount point without accessing the file server. The service's user may be able to
// replace a parent directory with a link, so the mount must have the expected ID.
func openMount(point, id string) (int, error) {
	fd, err := unix.Open(point, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	info, _ := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", fd))
	//safeguard:other-mount-aborted
	if proc.StatusField(string(info), "mnt_id") != id {
		unix.Close(fd)
		return -1, errors.New("the path leads to another mount")
	}
	return fd, nil
}
