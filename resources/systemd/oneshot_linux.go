package systemd

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"hacluster/resources"
)

// RunFileCommand runs a command outside the sandbox of this process, with only the capabilities for managing files. The
// name of its unit begins with prefix. If ctx is done first, the command continues until timeout.
func RunFileCommand(ctx context.Context, prefix string, command []string, timeout time.Duration) error {
	conn, err := Connect(ctx)
	if err != nil {
		return err
	}
	const capabilities uint64 = 1<<unix.CAP_CHOWN | 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_FOWNER | 1<<unix.CAP_FSETID |
		1<<unix.CAP_SETUID | 1<<unix.CAP_SETGID // to act as the user of a service
	return runOneshot(ctx, conn, prefix, command,
		sdbus.Property{Name: "CapabilityBoundingSet", Value: dbus.MakeVariant(capabilities)},
		sdbus.Property{Name: "NoNewPrivileges", Value: dbus.MakeVariant(true)},
		sdbus.Property{Name: "TimeoutStartUSec", Value: dbus.MakeVariant(uint64(timeout.Microseconds()))})
}

// runOneshot runs a command in a transient unit and waits for its exit.
func runOneshot(ctx context.Context, conn *sdbus.Conn, prefix string, command []string, properties ...sdbus.Property) error {
	properties = append(properties,
		sdbus.PropType("oneshot"),
		sdbus.PropExecStart(command, false),
		sdbus.Property{Name: "CollectMode", Value: dbus.MakeVariant("inactive-or-failed")})
	name := fmt.Sprintf("%s-%d.service", prefix, time.Now().UnixNano())
	start := func(ctx context.Context, name, mode string, done chan<- string) (int, error) {
		return conn.StartTransientUnitContext(ctx, name, mode, properties, done)
	}
	return ForUnit(name, resources.Spec{}, slog.New(slog.DiscardHandler)).runJob(ctx, "fail", start, unitProps.isStopped)
}
