package localsock

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestTheSocketIsForRoot(t *testing.T) {
	path := filepath.Join(t.TempDir(), "had.sock")
	if err := os.WriteFile(path, nil, 0o644); err != nil { // left by a killed agent
		t.Fatal(err)
	}
	l, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the control socket has %v, %v: only root may use it", info.Mode(), err)
	}
}

func TestTheCallerHasAName(t *testing.T) {
	path, l := listen(t)
	dial(t, path)
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if got := PeerName(c); !strings.HasSuffix(got, me.Username) {
		t.Errorf("the caller is %q, want %q", got, me.Username)
	}
	if role := PeerRole(c); role != Admin {
		t.Errorf("the user of the agent is %q", role)
	}
}

// TestGroupsMayUseTheSocket: the kernel lets in the members of the groups, and nobody else.
func TestGroupsMayUseTheSocket(t *testing.T) {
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
		want   Role // empty: the kernel refuses
	}{
		"of one group":  {[]uint32{9, daemon}, Viewer},
		"of two groups": {[]uint32{daemon, bin}, Operator},
		"a stranger":    {[]uint32{9}, ""},
	} {
		connected := make(chan error)
		go func() {
			runtime.LockOSThread() // never unlocked: the thread ends with its identity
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

// setThreadCredentials changes the user of this thread only: package syscall would change that of the whole process.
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

func TestAUserHasAFewConnections(t *testing.T) {
	l := &listener{open: map[uint32]int{}}
	for range maxConnsPerUser {
		if !l.count(1000, 1) || !l.count(0, 1) {
			t.Fatal("refused too early")
		}
	}
	if l.count(1000, 1) || !l.count(1001, 1) || !l.count(0, 1) {
		t.Error("the wrong one is refused")
	}
	if l.count(1000, -1); !l.count(1000, 1) {
		t.Error("a connection that has ended counts")
	}
}

func TestAConnectionThatHasEndedIsForgotten(t *testing.T) {
	path, l := listen(t)
	dial(t, path)
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	books := l.(*listener)
	if len(books.open) != 1 {
		t.Errorf("%v", books.open)
	}
	for range 2 {
		c.Close()
	}
	if len(books.open) != 0 {
		t.Errorf("%v", books.open)
	}
}
