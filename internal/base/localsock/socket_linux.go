package localsock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Dial connects to the agent at path. The error wraps fs.ErrNotExist if the socket does not exist, and
// fs.ErrPermission if the user may not open it.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "unix", path)
}

// Listen creates a socket that only the agent's user can open. It replaces a stale socket file, but returns
// ErrInUse if another agent is listening.
func Listen(path string) (net.Listener, error) {
	if conn, err := net.DialTimeout("unix", path, time.Second); err == nil {
		conn.Close()
		return nil, fmt.Errorf("socket %s: %w", path, ErrInUse)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("opening the control socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		ln.Close()
		return nil, err
	}
	return &listener{Listener: ln, open: map[uint32]int{}}, nil
}

// maxConnsPerUser limits the connections of each user except root, so that a viewer cannot exhaust the
// agent's memory.
const maxConnsPerUser = 64

// listener closes connections that exceed maxConnsPerUser.
type listener struct {
	net.Listener

	mu   sync.Mutex
	open map[uint32]int // The number of connections by user ID.
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		cred, _, err := peerCredentials(c)
		if err != nil {
			c.Close()
			continue
		}
		if ok := l.acquire(cred.Uid); !ok {
			c.Close()
			continue
		}
		return &conn{UnixConn: c.(*net.UnixConn), release: sync.OnceFunc(func() { l.release(cred.Uid) })}, nil
	}
}

// acquire counts a new connection. It returns false if the user has reached the limit.
func (l *listener) acquire(uid uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if uid != 0 && l.open[uid] >= maxConnsPerUser {
		return false
	}
	l.open[uid]++
	return true
}

func (l *listener) release(uid uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[uid]--
	if l.open[uid] == 0 {
		delete(l.open, uid)
	}
}

type conn struct {
	*net.UnixConn
	release func()
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.release()
	return c.UnixConn.Close()
}
