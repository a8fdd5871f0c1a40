package main

import (
	"context"
	"fmt"

	"github.com/coreos/go-systemd/v22/dbus"

	"hacluster/internal/base/text"
	"hacluster/resources/systemd"
)

func withSystemd(ctx context.Context, do func(*dbus.Conn) error) error {
	conn, err := systemd.Connect(ctx) // This works without a D-Bus daemon.
	if err != nil {
		return fmt.Errorf("%w. To install into an image, use --root", err)
	}
	defer systemd.Close()
	return do(conn)
}

func reloadUnits(ctx context.Context) error {
	return withSystemd(ctx, func(c *dbus.Conn) error { return c.ReloadContext(ctx) })
}

// enableUnit enables the unit at boot. If now is true, it also starts or restarts the unit.
func enableUnit(ctx context.Context, unit string, now bool) error {
	return withSystemd(ctx, func(c *dbus.Conn) error {
		if err := c.ReloadContext(ctx); err != nil {
			return fmt.Errorf("reloading units: %w", err)
		}
		if _, _, err := c.EnableUnitFilesContext(ctx, []string{unit}, false, true); err != nil {
			return fmt.Errorf("enabling %s: %w", unit, err)
		}
		if !now {
			return nil
		}
		done := make(chan string, 1)
		if _, err := c.RestartUnitContext(ctx, unit, "replace", done); err != nil {
			return fmt.Errorf("starting %s: %w", unit, err)
		}
		if result := <-done; result != "done" {
			return fmt.Errorf("failed to start %s (%s). To see its log, run: %s", unit, result, text.LogCommand(unit))
		}
		return nil
	})
}

// stopUnit stops the agent gracefully and optionally disables its unit.
func stopUnit(ctx context.Context, disable bool) error {
	return withSystemd(ctx, func(c *dbus.Conn) error {
		done := make(chan string, 1)
		if _, err := c.StopUnitContext(ctx, unitName, "replace", done); err == nil {
			<-done
		}
		if !disable {
			return nil
		}
		if _, err := c.DisableUnitFilesContext(ctx, []string{unitName}, false); err != nil {
			return fmt.Errorf("disabling %s: %w", unitName, err)
		}
		return nil
	})
}
