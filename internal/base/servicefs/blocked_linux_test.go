//go:build integration

package servicefs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// mountSilentShare returns a mount whose server never responds, until the test has ended.
func mountSilentShare(t *testing.T) string {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil || os.Geteuid() != 0 {
		t.Skip("needs root and /dev/fuse")
	}
	dir := t.TempDir()
	options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0,allow_other", device.Fd())
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), unix.Mount("nas", dir, "fuse", 0, options)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(device.Close(), unix.Unmount(dir, unix.MNT_DETACH)); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func TestPathThatBlocksRootIsFound(t *testing.T) {
	file := mountSilentShare(t) + "/file"
	go FS{}.CheckExists(file)
	for deadline := time.Now().Add(time.Minute); FindBlockedPath(10*time.Millisecond) != file; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the path was not found")
		}
	}
}

// A description of a service would otherwise lack the files that are read directly after those on a dead share.
func TestHungPathDoesNotAffectOtherPaths(t *testing.T) {
	share := mountSilentShare(t)
	files := ForUser(User{Name: "nobody"}).WithOwnHelper(t.Name())
	if err := files.CheckExists(share + "/a"); err == nil {
		t.Fatal("the share has responded")
	}
	if err := files.CheckExists("/etc"); err != nil {
		t.Errorf("after one failure: %v", err)
	}

	// After several failures, the helper is replaced only after a delay.
	_ = files.CheckExists(share + "/b")
	if err := files.CheckExists("/etc"); err != nil && !strings.Contains(err.Error(), share) {
		t.Errorf("the error does not name the share: %v", err)
	}
}
