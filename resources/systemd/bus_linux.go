// This file is the connection to systemd.

package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"hacluster/internal/clock"
)

const (
	Name    = "org.freedesktop.systemd1"
	Path    = dbus.ObjectPath("/org/freedesktop/systemd1")
	Manager = "org.freedesktop.systemd1.Manager"
	// privateSocket is systemd's own socket, for root, which works while the bus daemon does not.
	privateSocket = "unix:path=/run/systemd/private"
	dialBound     = 5 * time.Second
)

// ErrNoSystemd reports that systemd is missing or does not respond.
var ErrNoSystemd = errors.New("systemd is not reachable on the system bus")

var (
	sharedMu sync.Mutex
	shared   *sdbus.Conn // opened by the first call that needs it, replaced after a loss
)

// Connect returns the shared connection. The error wraps ErrNoSystemd.
func Connect(ctx context.Context) (*sdbus.Conn, error) {
	sharedMu.Lock()
	defer sharedMu.Unlock()
	if shared != nil && shared.Connected() {
		return shared, nil
	}
	if shared != nil {
		shared.Close()
		shared = nil
	}
	conn, err := sdbus.NewConnection(func() (*dbus.Conn, error) {
		c, _, err := dial(ctx)
		return c, err
	})
	if err == nil {
		shared = conn
	}
	return conn, err
}

// Close closes the connections to systemd; the next call opens new ones.
func Close() {
	subscriptionTurn <- struct{}{}
	if subscription != nil {
		subscription.Close()
	}
	<-subscriptionTurn
	sharedMu.Lock()
	defer sharedMu.Unlock()
	if shared != nil {
		shared.Close()
		shared = nil
	}
}

// dial opens one connection and checks that systemd responds on it. It tries the system bus and then, as root,
// systemd's own socket. In the second case direct is true: there is no bus, and signals arrive without a
// subscription. ctx bounds the opening only.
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

func dialOne(ctx context.Context, open func(...dbus.ConnOption) (*dbus.Conn, error), hello bool) (*dbus.Conn, error) {
	// The connection must outlive ctx, so it gets a context of its own, which ctx can end only during this function.
	life, end := context.WithCancel(context.Background())
	ctx, cancel := context.WithTimeout(ctx, dialBound)
	defer cancel()
	stop := context.AfterFunc(ctx, end)
	c, err := open(dbus.WithContext(life))
	if err != nil {
		end()
		return nil, err
	}
	err = c.Auth([]dbus.Auth{dbus.AuthExternal(strconv.Itoa(os.Getuid()))})
	if err == nil && hello {
		err = c.Hello()
	}
	if err == nil {
		err = Ping(ctx, c, hello)
	}
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		end()
		c.Close()
		return nil, err
	}
	return c, nil
}

// Ping checks that systemd responds. On its own socket, systemd does not handle a message that arrives in one read
// with the end of the authentication until the next message arrives (seen with systemd 252). So the request is sent
// again there.
func Ping(ctx context.Context, c *dbus.Conn, bus bool) error {
	systemd := c.Object(Name, Path)
	for {
		try, cancel := ctx, context.CancelFunc(func() {})
		if !bus {
			try, cancel = context.WithTimeout(ctx, 50*time.Millisecond)
		}
		err := systemd.CallWithContext(try, "org.freedesktop.DBus.Peer.Ping", 0).Err
		cancel()
		if bus || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

// ErrorName returns the name of a D-Bus error, or "".
func ErrorName(err error) string {
	if e, ok := errors.AsType[dbus.Error](err); ok {
		return e.Name
	}
	return ""
}

// Insist repeats a call that systemd dropped because it re-executes itself (systemctl daemon-reexec, an upgrade of
// systemd).
func Insist(ctx context.Context, call func() error) error {
	for {
		err := call()
		if ErrorName(err) != "org.freedesktop.DBus.Error.NoReply" {
			return err
		}
		if !clock.Sleep(ctx, 20*time.Millisecond) {
			return err
		}
	}
}

// IsNoSuchUnit recognises systemd's answer for a unit that it has not loaded.
func IsNoSuchUnit(err error) bool { return ErrorName(err) == Name+".NoSuchUnit" }

// IsNothingToKill recognises systemd's answer to a kill when there is no process.
func IsNothingToKill(err error) bool {
	n := ErrorName(err)
	return n == Name+".NoSuchProcess" || IsNoSuchUnit(err)
}

// EnvironmentPath is an element of EnvironmentFiles: whether the file may be missing.
type EnvironmentPath struct {
	Path     string
	Optional bool
}

// EnvironmentFile is in the format of EnvironmentFile= (systemd.exec(5)). The property Environment would show secrets
// to every user.
func EnvironmentFile(env []string) []byte {
	var b strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`)
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		b.WriteString(name + `="` + escape.Replace(value) + "\"\n")
	}
	return []byte(b.String())
}
