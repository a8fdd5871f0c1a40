package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/internal/base/proc"
	"hacluster/resources"
)

const (
	runtimeUnitDir = "/run/systemd/system" // cleared by a reboot
	dropInName     = "zz-had.conf"         // sorts after override.conf from systemctl edit, and so takes precedence
	agentUnit      = "had.service"
	// agentSlice starts before the agent and stops after it. Managed units are ordered relative to this
	// slice, because Before=had.service would make a restarted agent wait for a unit that is still starting.
	agentSlice = "had.slice"
)

// dropInText disables restarts by systemd. It also makes systemd stop the unit after the agent at a shutdown of the
// machine, so that the agent can first hand over services that still run.
func dropInText(p unitProps) string {
	order := "[Unit]\nBefore=" + agentSlice + "\n"
	if p.startsAfterAgent() { // Ordering in both directions is a cycle, which systemd breaks arbitrarily.
		order = ""
	}
	text := "# Written by had. The cluster, not systemd, restarts this unit.\n" + order + "[Service]\nRestart=no\n"
	if script := p.Containers.OpenScript(); script != "" { // A manual start must also work after a stop or a kill.
		text += "ExecStartPre=+/bin/sh -c '" + script + "'\n"
	}
	return text
}

// sliceDropInText keeps systemd from stopping the slice at the beginning of a shutdown. That would stop the containers
// before the agent can hand over their group, and thaw containers that are frozen.
const sliceDropInText = "# Written by had. The cluster stops the containers in this slice.\n[Unit]\nDefaultDependencies=no\n"

// hasContainerSettings reports whether the drop-ins match the cgroup of the unit's containers, if it has one.
func (p unitProps) hasContainerSettings() bool {
	if p.Containers == "" {
		return true
	}
	unitText, _ := os.ReadFile(dropInPath(p.ID))
	sliceText, _ := os.ReadFile(dropInPath(string(p.Containers)))
	return string(unitText) == dropInText(p) && string(sliceText) == sliceDropInText
}

// hasClusterSettings reports whether the settings of the drop-in are already in effect.
func (p unitProps) hasClusterSettings() bool {
	return p.Restart == "no" && (slices.Contains(p.Before, agentSlice) || p.startsAfterAgent())
}

// startsAfterAgent reports whether the unit is ordered after the agent, or after a target that waits for the
// agent.
func (p unitProps) startsAfterAgent() bool {
	return slices.ContainsFunc([]string{agentUnit, "multi-user.target", "graphical.target", "default.target"},
		func(unit string) bool { return slices.Contains(p.After, unit) })
}

var manageMu sync.Mutex // serializes changes to drop-ins and the reloads that follow them

func dropInPath(unit string) string { return filepath.Join(runtimeUnitDir, unit+".d", dropInName) }

// removeDropIn removes the drop-in that manage wrote for a unit, and reports whether there was one.
func removeDropIn(unit string) (found bool, err error) {
	err = os.Remove(dropInPath(unit))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		_ = os.Remove(filepath.Dir(dropInPath(unit))) // This fails if the directory contains other drop-ins.
	}
	return err == nil, err
}

// createDropIn writes the drop-in of a unit, without reloading systemd.
func createDropIn(unit, text string) error {
	if _, err := removeDropIn(unit); err != nil {
		return err
	}
	file := dropInPath(unit)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		return err
	}
	_ = os.Chmod(file, 0o644) // Override the umask, or systemd warns at each reload.
	return nil
}

// manage keeps systemd from restarting the unit by itself and from stopping it before the agent. Unless these
// settings are already in effect, it writes a runtime drop-in and reloads systemd. It is called at adoption
// and before each start. If Restart=no does not take effect, the error lists the drop-ins that may override
// it. containers is the cgroup of the unit's containers, if it has any.
func manage(ctx context.Context, unit string, containers proc.Slice) error {
	unit = resources.UnitName(unit)
	manageMu.Lock()
	defer manageMu.Unlock()
	if err := writeDropIn(ctx, unit, containers); err != nil {
		return fmt.Errorf("managing unit %s: %w", unit, err)
	}
	return nil
}

// writeDropIn is manage for a caller that holds manageMu.
func writeDropIn(ctx context.Context, unit string, containers proc.Slice) error {
	conn, p, err := showUnit(ctx, unit)
	if err != nil {
		return err
	}
	p.Containers = containers
	upToDate := p.hasClusterSettings() && p.hasContainerSettings()
	if p.LoadState != "loaded" || p.Restart == "" || upToDate {
		return nil
	}
	if err := createDropIn(unit, dropInText(p)); err != nil {
		return err
	}
	if containers != "" {
		if err := createDropIn(string(containers), sliceDropInText); err != nil {
			return err
		}
	}
	if err := reload(ctx, conn); err != nil {
		return fmt.Errorf("reloading systemd: %w", err)
	}
	if _, p, err = showUnit(ctx, unit); err != nil {
		return err
	}
	if p.Restart != "no" {
		return fmt.Errorf("the setting Restart=%s still applies to the unit; remove it from the drop-in files: %s",
			p.Restart,
			strings.Join(p.DropIns, ", "))
	}
	return nil
}

// Reload makes systemd read its units again, as `systemctl daemon-reload` does.
func Reload(ctx context.Context) error {
	manageMu.Lock()
	defer manageMu.Unlock()
	conn, err := Connect(ctx)
	if err != nil {
		return err
	}
	return reload(ctx, conn)
}

// reload makes systemd read its units again.
func reload(ctx context.Context, conn *sdbus.Conn) error {
	return retryOnNoReply(ctx, func() error { return conn.ReloadContext(ctx) })
}

// unmanage removes the drop-in, if there is one, and reloads systemd.
func unmanage(ctx context.Context, unit string) error {
	unit = resources.UnitName(unit)
	manageMu.Lock()
	defer manageMu.Unlock()
	found, err := removeDropIn(unit)
	if err != nil {
		return fmt.Errorf("releasing unit %s: %w", unit, err)
	}
	if !found {
		return nil
	}
	conn, err := Connect(ctx)
	if err == nil {
		err = reload(ctx, conn)
	}
	if err != nil {
		return fmt.Errorf("releasing unit %s: reloading systemd: %w", unit, err)
	}
	return nil
}

// UnmanageAll removes every drop-in that manage wrote on this machine and returns the units. The caller must reload
// systemd afterwards.
func UnmanageAll() (units []string, err error) {
	manageMu.Lock()
	defer manageMu.Unlock()
	dirs, err := filepath.Glob(filepath.Join(runtimeUnitDir, "*.d"))
	for _, dir := range dirs {
		unit := strings.TrimSuffix(filepath.Base(dir), ".d")
		found, e := removeDropIn(unit)
		if e != nil {
			err = errors.Join(err, fmt.Errorf("removing a drop-in: %w", e))
		}
		if found && filepath.Ext(unit) == ".slice" {
			err = errors.Join(err, proc.Slice(unit).Open())
		} else if found {
			units = append(units, unit)
		}
	}
	return units, err
}

// Adopt implements resources.Adopter.
func (d *Driver) Adopt(ctx context.Context) error {
	var err error
	if p, ok := d.recentProps(); !ok || !p.hasClusterSettings() || !p.hasContainerSettings() {
		err = manage(ctx, d.unit, d.slice())
	}
	return errors.Join(err, d.disableOnce(ctx))
}

// Disown implements resources.Adopter.
func (d *Driver) Disown(ctx context.Context) error {
	var sliceErr error
	if d.slice() != "" {
		sliceErr = errors.Join(d.slice().Open(), unmanage(ctx, d.spec.Cgroup))
	}
	return errors.Join(sliceErr, unmanage(ctx, d.unit))
}
