package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"hacluster/internal/base/clock"
)

const (
	busName          = "org.freedesktop.systemd1"
	managerPath      = dbus.ObjectPath("/org/freedesktop/systemd1")
	managerInterface = "org.freedesktop.systemd1.Manager"
	dialTimeout      = 5 * time.Second
)

// privateSocket lets root reach systemd directly while the bus daemon is down. Tests replace it.
var privateSocket = "unix:path=/run/systemd/private"

// ErrNoSystemd reports that systemd is missing or does not respond.
var ErrNoSystemd = errors.New("systemd is not reachable on the system bus")

var (
	sharedMu   sync.Mutex
	sharedConn *sdbus.Conn // opened on first use and reopened after it is lost
)

// Connect returns the connection to systemd that the whole process shares. The error wraps ErrNoSystemd.
func Connect(ctx context.Context) (*sdbus.Conn, error) {
	sharedMu.Lock()
	defer sharedMu.Unlock()
	if sharedConn != nil && sharedConn.Connected() {
		return sharedConn, nil
	}
	if sharedConn != nil {
		sharedConn.Close()
		sharedConn = nil
	}
	conn, err := sdbus.NewConnection(func() (*dbus.Conn, error) {
		c, _, err := dial(ctx)
		return c, err
	})
	if err == nil {
		sharedConn = conn
	}
	return conn, err
}

// Close closes the shared connections to systemd. Later calls open new connections.
func Close() {
	subscriptionLock <- struct{}{}
	if sharedSubscription != nil {
		sharedSubscription.Close()
	}
	<-subscriptionLock
	sharedMu.Lock()
	defer sharedMu.Unlock()
	if sharedConn != nil {
		sharedConn.Close()
		sharedConn = nil
	}
}

// dial opens a connection and checks that systemd responds on it. It tries the system bus and then, as root,
// systemd's private socket. direct reports the second case, in which signals arrive without a subscription.
// ctx limits only the dialing.
func dial(ctx context.Context, options ...dbus.ConnOption) (c *dbus.Conn, direct bool, err error) {
	c, err = dialOne(ctx, func(o ...dbus.ConnOption) (*dbus.Conn, error) {
		return dbus.SystemBusPrivate(append(o, options...)...)
	}, true)
	if err == nil {
		return c, false, nil
	}
	if os.Geteuid() == 0 {
		if c, e := dialOne(ctx, func(o ...dbus.ConnOption) (*dbus.Conn, error) {
			return dbus.Dial(privateSocket, append(o, options...)...)
		}, false); e == nil {
			return c, true, nil
		}
	}
	return nil, false, fmt.Errorf("%w: %w", ErrNoSystemd, err)
}

// dialOne opens and authenticates a connection. viaBus reports whether the peer is the bus daemon.
func dialOne(ctx context.Context, open func(...dbus.ConnOption) (*dbus.Conn, error), viaBus bool) (*dbus.Conn, error) {
	// The connection must outlive ctx, so it gets its own context, which ctx can cancel only until this
	// function returns.
	connCtx, cancelConn := context.WithCancel(context.Background())
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	detach := context.AfterFunc(ctx, cancelConn)
	c, err := open(dbus.WithContext(connCtx))
	if err != nil {
		cancelConn()
		return nil, err
	}
	err = c.Auth([]dbus.Auth{dbus.AuthExternal(strconv.Itoa(os.Getuid()))})
	if err == nil && viaBus {
		err = c.Hello()
	}
	if err == nil {
		err = ping(ctx, c, viaBus)
	}
	detached := detach()
	if !detached && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		cancelConn()
		c.Close()
		return nil, err
	}
	return c, nil
}

// ping checks that systemd responds. Unless viaBus is set, it resends the request every 50 ms. On its private
// socket, systemd 252 delays a message that arrives together with the end of the authentication until the
// next message arrives.
func ping(ctx context.Context, c *dbus.Conn, viaBus bool) error {
	systemd := c.Object(busName, managerPath)
	for {
		try, cancel := ctx, context.CancelFunc(func() {})
		if !viaBus {
			try, cancel = context.WithTimeout(ctx, 50*time.Millisecond)
		}
		err := systemd.CallWithContext(try, "org.freedesktop.DBus.Peer.Ping", 0).Err
		cancel()
		if viaBus || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// dbusErrorName returns the name of a D-Bus error, or "".
func dbusErrorName(err error) string {
	if e, ok := errors.AsType[dbus.Error](err); ok {
		return e.Name
	}
	return ""
}

// retryOnNoReply repeats a call that systemd dropped while re-executing itself, which happens during an
// upgrade or systemctl daemon-reexec.
func retryOnNoReply(ctx context.Context, call func() error) error {
	for {
		err := call()
		if dbusErrorName(err) != "org.freedesktop.DBus.Error.NoReply" {
			return err
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return err
		}
	}
}

// isNoSuchUnit reports whether err means that systemd has not loaded the unit.
func isNoSuchUnit(err error) bool { return dbusErrorName(err) == busName+".NoSuchUnit" }

// isNothingToKill reports whether a kill request failed only because the unit has no process.
func isNothingToKill(err error) bool {
	n := dbusErrorName(err)
	return n == busName+".NoSuchProcess" || isNoSuchUnit(err)
}
