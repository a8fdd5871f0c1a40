package systemd

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/resources"
)

func (p unitProps) isEnabled() bool {
	return p.FileState == "enabled" || p.FileState == "enabled-runtime"
}

// isInitScript reports whether systemd has generated the unit from a SysV init script.
func (p unitProps) isInitScript() bool { return path.Base(path.Dir(p.SourcePath)) == "init.d" }

// filterStartedAtBoot returns those of the units that a boot starts, directly or through other units. The state of a
// unit file does not show that: it ignores init scripts and the dependencies of other units.
func filterStartedAtBoot(ctx context.Context, units []string) (started []string, err error) {
	for _, unit := range units {
		queue := []string{unit}
		for i := 0; i < len(queue); i++ {
			_, p, err := showUnit(ctx, queue[i])
			if err != nil {
				return nil, err
			}
			if p.ID == "multi-user.target" || slices.Contains(p.Names, "default.target") {
				started = append(started, unit)
				break
			}
			for _, next := range slices.Concat(p.PulledInBy, p.TriggeredBy) {
				if !slices.Contains(queue, next) {
					queue = append(queue, next)
				}
			}
		}
	}
	return started, nil
}

// Disable disables the start of a unit at boot, like `systemctl disable`. The unit keeps running. If a boot would still
// start the unit, the error names the units that cause this. Disable does not change those units.
func Disable(ctx context.Context, unit string) error {
	unit = resources.UnitName(unit)
	if err := disable(ctx, unit); err != nil {
		return err
	}

	_, p, err := showUnit(ctx, unit)
	if err != nil {
		return err
	}
	starters, err := filterStartedAtBoot(ctx, slices.Concat(p.PulledInBy, p.TriggeredBy))
	if len(starters) > 0 {
		return fmt.Errorf("the unit is still started by %s", strings.Join(starters, ", "))
	}
	return err
}

// disable removes the links by which a unit and its init script start at boot.
func disable(ctx context.Context, unit string) error {
	manageMu.Lock()
	defer manageMu.Unlock()
	conn, p, err := showUnit(ctx, unit)
	if err != nil {
		return err
	}

	if !p.isInitScript() {
		changes, err := conn.DisableUnitFilesContext(ctx, []string{unit}, p.FileState == "enabled-runtime")
		if len(changes) > 0 {
			err = reload(ctx, conn)
		}
		if err != nil {
			return err
		}
	}

	// systemd ignores an init script that has a unit of the same name, but Debian's packages do not. While the script is enabled,
	// the update of a module starts a stopped Apache.
	if p.isInitScript() || hasEnabledInitScript(unit) {
		return disableInitScript(ctx, conn, unit)
	}
	return nil
}

// hasEnabledInitScript reports whether a runlevel starts an init script with the name of a service.
func hasEnabledInitScript(unit string) bool {
	links, _ := filepath.Glob("/etc/rc[S1-5].d/S[0-9][0-9]*") // The pattern is valid.
	return slices.ContainsFunc(links, func(link string) bool { return filepath.Base(link)[len("S01"):]+".service" == unit })
}

// disableOnce disables the start at boot of an exclusive service, because a new member has the unit as its package has enabled
// it. An administrator who enables the unit afterwards may be about to remove had, so that only causes a warning.
func (d *Driver) disableOnce(ctx context.Context) error {
	if !d.spec.Exclusive || d.isBootChecked.Load() {
		return nil
	}
	_, p, err := d.show(ctx)
	if err != nil {
		return err
	}
	if p.LoadState != "loaded" {
		d.wasMissing.Store(p.LoadState == "not-found")
		return nil
	}

	wasEnabled := p.isEnabled() || hasEnabledInitScript(d.unit)
	if wasEnabled {
		if err := disable(ctx, d.unit); err != nil {
			return fmt.Errorf("disabling the start of %s at boot: %w", d.unit, err)
		}
		d.log.Info("disabled the start of a unit at boot, because only the cluster may start an exclusive service")
	}

	// A package that is being installed enables its unit some time after the file has appeared.
	d.isBootChecked.Store(wasEnabled || !d.wasMissing.Load())
	return nil
}

// disableInitScript runs systemctl, because systemd has no method for init scripts. The command needs a unit of its own,
// because /etc is read-only for the agent.
func disableInitScript(ctx context.Context, conn *sdbus.Conn, unit string) error {
	return runOneshot(ctx, conn, "had-disable", []string{"/bin/systemctl", "disable", "--", unit})
}

// stopTriggered calls stop for the service that a timer, socket or path unit starts. systemd would let that service
// continue, while the next owner starts it again. A service that is a resource itself is left to its own driver.
func (d *Driver) stopTriggered(ctx context.Context, stop func(*Driver, context.Context) error) error {
	if !slices.Contains([]string{".timer", ".socket", ".path"}, path.Ext(d.unit)) {
		return nil
	}
	_, p, err := d.show(ctx)
	if err != nil {
		return err
	}

	for _, unit := range p.Triggers {
		if _, err := os.Stat(dropInPath(unit)); err == nil || path.Ext(unit) != ".service" {
			continue
		}
		service := ForUnit(unit, resources.Spec{KillTimeout: d.spec.KillTimeout}, d.log.With("triggered_unit", unit))
		if err := stop(service, ctx); err != nil {
			return fmt.Errorf("stopping the triggered unit %s: %w", unit, err)
		}
	}
	return nil
}
