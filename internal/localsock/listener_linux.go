package localsock

import (
	"net"
	"sync"
)

// maxConnsPerUser bounds the connections of one user, except root: who may only look must not leave the agent without memory.
const maxConnsPerUser = 64

// listener counts the connections of each user.
type listener struct {
	net.Listener

	mu   sync.Mutex
	open map[uint32]int // by number of the user
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if cred, _, err := peerCredentials(c); err == nil && l.count(cred.Uid, 1) {
			return &conn{UnixConn: c.(*net.UnixConn), leave: sync.OnceFunc(func() { l.count(cred.Uid, -1) })}, nil
		}
		c.Close()
	}
}

// count notes that a user has more or fewer connections; false: there are too many.
func (l *listener) count(user uint32, more int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if more > 0 && user != 0 && l.open[user] >= maxConnsPerUser {
		return false
	}
	if l.open[user] += more; l.open[user] == 0 {
		delete(l.open, user)
	}
	return true
}

type conn struct {
	*net.UnixConn
	leave func()
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.leave()
	return c.UnixConn.Close()
}
