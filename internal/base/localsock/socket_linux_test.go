package localsock

import (
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
)

func TestSocketIsPrivate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "had.sock")
	if err := os.WriteFile(path, nil, 0o644); err != nil { // A killed agent leaves its file behind.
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

func TestPeerNameAndRole(t *testing.T) {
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

func TestConnectionLimitPerUser(t *testing.T) {
	l := &listener{open: map[uint32]int{}}
	for range maxConnsPerUser {
		if !l.acquire(1000) || !l.acquire(0) {
			t.Fatal("refused too early")
		}
	}
	if l.acquire(1000) || !l.acquire(1001) || !l.acquire(0) {
		t.Error("the wrong one is refused")
	}
	l.release(1000)
	if !l.acquire(1000) {
		t.Error("a connection that has ended counts")
	}
}

func TestCloseReleasesConnectionOnce(t *testing.T) {
	path, l := listen(t)
	dial(t, path)
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	counter := l.(*listener)
	if len(counter.open) != 1 {
		t.Errorf("%v", counter.open)
	}
	for range 2 {
		c.Close()
	}
	if len(counter.open) != 0 {
		t.Errorf("%v", counter.open)
	}
}
