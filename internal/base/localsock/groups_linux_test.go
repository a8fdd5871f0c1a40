//go:build integration

package localsock

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestOnlyGroupMembersCanConnect(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to become somebody else")
	}
	defer func(former map[Role]string) { Groups = former }(Groups)
	Groups = map[Role]string{Viewer: "daemon", Operator: "bin",
		Admin: "not-there"}
	daemon, ok := groupID("daemon")
	bin, ok2 := groupID("bin")
	if !ok || !ok2 {
		t.Skip("needs the groups daemon and bin")
	}
	path, l := listen(t)
	for dir := filepath.Dir(path); dir != os.TempDir(); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := GrantGroupAccess(path); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		groups []uint32
		want   Role // Empty if the kernel must refuse the connection.
	}{
		"of one group":  {[]uint32{9, daemon}, Viewer},
		"of two groups": {[]uint32{daemon, bin}, Operator},
		"a stranger":    {[]uint32{9}, ""},
	} {
		connected := make(chan error)
		go func() {
			runtime.LockOSThread() // Never unlock, so that the thread exits with the goroutine.
			err := setThreadCredentials(60123, c.groups)
			if err == nil {
				_, err = Dial(t.Context(), path)
			}
			connected <- err
		}()
		if err := <-connected; (err == nil) != (c.want != "") || err != nil && !errors.Is(err, fs.ErrPermission) {
			t.Fatalf("%s: %v", name, err)
		}
		if c.want == "" {
			continue
		}
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if role := PeerRole(conn); role != c.want || PeerName(conn) != "user 60123" {
			t.Errorf("%s: %q is %q, want %q", name, PeerName(conn), role, c.want)
		}
		conn.Close()
	}
}

// setThreadCredentials changes the user of the current thread. Package syscall would change it for the whole
// process.
func setThreadCredentials(id uintptr, groups []uint32) error {
	for _, call := range [][4]uintptr{
		{unix.SYS_SETGROUPS, uintptr(len(groups)), uintptr(unsafe.Pointer(&groups[0])), 0},
		{unix.SYS_SETRESGID, id, id, id}, {unix.SYS_SETRESUID, id, id, id}} {
		if _, _, errno := unix.RawSyscall(call[0], call[1], call[2], call[3]); errno != 0 {
			return errno
		}
	}
	return nil
}
