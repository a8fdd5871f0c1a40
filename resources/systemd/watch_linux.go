package systemd

import (
	"context"
	"errors"
	"strings"
	"time"

	"hacluster/internal/backoff"

	"github.com/godbus/dbus/v5"

	"hacluster/internal/clock"
	"hacluster/resources"
)

// Watch calls wake at each change of the unit's properties. When its subscription is lost
// (bus restarted), or systemd has re-executed itself, it subscribes again and calls wake once for events that may have
// been missed. It ends only with ctx.
func (d *Driver) Watch(ctx context.Context, wake func()) error {
	quiet := false
	delays := backoff.Policy{Initial: 50 * time.Millisecond, Max: 2 * time.Second}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		began := time.Now()
		err := d.watch(ctx, wake)
		if ctx.Err() != nil {
			return nil
		}
		if time.Since(began) > 5*time.Second { // the subscription worked for a while
			wait, quiet = 50*time.Millisecond, false
		}
		if !quiet {
			d.log.Warn("subscription to systemd was lost, trying again", "err", err)
			quiet = true
		}
		wake()
		if !clock.Sleep(ctx, wait) {
			return nil
		}
	}
}

// watch handles one subscription until it is lost.
func (d *Driver) watch(ctx context.Context, wake func()) error {
	unit := unitObject(resources.UnitName(d.unit))
	sub, end, err := Listen(ctx, d.unit)
	if err != nil {
		return err
	}
	defer end()
	signals := make(chan *dbus.Signal, 64)
	defer sub.OnSignal(func(sig *dbus.Signal) {
		if sig.Path == unit {
			d.runs.noteSignal(sig.Body)
		} else if strings.HasPrefix(string(sig.Path), string(Path)+"/unit/") {
			return
		}
		select {
		case signals <- sig:
		default: // what is waiting there wakes later than this
		}
	})()
	d.runs.listen(sub.Conn)
	defer d.runs.listen(nil)
	wake() // for changes before the subscription
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-sub.Context().Done():
			return errors.New("connection closed")
		case sig := <-signals:
			switch sig.Name {
			case "org.freedesktop.DBus.NameOwnerChanged":
				if len(sig.Body) > 0 && sig.Body[0] == Name {
					sub.Close() // it has lost the subscription
					return errors.New("systemd has a new connection to the bus")
				}
			case Manager + ".Reloading":
				if unitObject(resources.UnitName(d.unit)) != unit { // installed meanwhile
					return errors.New("the unit has another name")
				}
				wake()
			case "org.freedesktop.DBus.Properties.PropertiesChanged":
				if sig.Path == unit {
					wake()
				}
			}
		}
	}
}
