package systemd

import (
	"context"
	"errors"
	"strings"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/resources"
)

// Watch calls wake at each change of the unit's properties until ctx is done. After a restart of the bus or
// of systemd, it subscribes again and calls wake, because events may have been missed.
func (d *Driver) Watch(ctx context.Context, wake func()) error {
	warned := false
	delays := backoff.Policy{Initial: 50 * time.Millisecond, Max: 2 * time.Second}
	for wait := delays.Initial; ; wait = delays.Next(wait) {
		began := time.Now()
		err := d.watch(ctx, wake)
		if ctx.Err() != nil {
			return nil
		}
		if time.Since(began) > 5*time.Second { // The subscription worked for a while, so reset the backoff.
			wait = delays.Initial
			warned = false
		}
		if !warned {
			d.log.Warn("lost the subscription to systemd events; reconnecting", "err", err)
			warned = true
		}
		wake()
		if !clock.Sleep(ctx, wait) {
			return nil
		}
	}
}

// watch handles one subscription until it is lost.
func (d *Driver) watch(ctx context.Context, onEvent func()) error {
	wake := func() {
		d.lastStatus.Store(nil)
		onEvent()
	}
	unit := unitObject(resources.UnitName(d.unit))
	sub, release, err := subscribeToUnit(ctx, d.unit)
	if err != nil {
		return err
	}
	defer release()
	signals := make(chan *dbus.Signal, 64)
	removeHandler := sub.OnSignal(func(sig *dbus.Signal) {
		if sig.Path == unit {
			d.runs.handleSignal(sig.Body)
		} else if strings.HasPrefix(string(sig.Path), string(managerPath)+"/unit/") {
			return
		}
		select {
		case signals <- sig:
		default: // The queued signals will cause a wake call anyway.
		}
	})
	defer removeHandler()
	d.runs.setSignalConn(sub.Conn)
	defer d.runs.setSignalConn(nil)
	wake() // The unit may have changed before the subscription.
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-sub.Context().Done():
			return errors.New("connection closed")
		case sig := <-signals:
			switch sig.Name {
			case "org.freedesktop.DBus.NameOwnerChanged":
				if len(sig.Body) > 0 && sig.Body[0] == busName {
					sub.Close() // systemd has lost our subscription.
					return errors.New("systemd has reconnected to the system bus")
				}
			case managerInterface + ".Reloading":
				if unitObject(resources.UnitName(d.unit)) != unit { // An alias was installed meanwhile.
					return errors.New("the unit name now refers to a different unit")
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

// maxReuseAge is slightly longer than the time between the agent's status queries.
const maxReuseAge = 6 * time.Second

// queryResult holds the properties of a unit, and when they were received on the boot-time clock.
type queryResult struct {
	props unitProps
	at    time.Time
}

// recentProps returns the properties from the latest status query, if that is recent and no event has followed it.
// They may be outdated, so callers use them only to confirm that there is nothing to do.
func (d *Driver) recentProps() (p unitProps, ok bool) {
	last := d.lastStatus.Load()
	if last == nil || !d.runs.isWatched() || clock.Now().Sub(last.at) > maxReuseAge {
		return unitProps{}, false
	}
	return last.props, true
}

// unitObject returns the path of the D-Bus object that sends the unit's signals.
func unitObject(unit string) dbus.ObjectPath {
	return managerPath + "/unit/" + dbus.ObjectPath(sdbus.PathBusEscape(unit))
}
