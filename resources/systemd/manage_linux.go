package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/internal/text"
	"hacluster/resources"
)

const (
	runtimeUnits = "/run/systemd/system" // deleted by a reboot, like all decisions of the cluster about a unit
	dropInName   = "zz-had.conf"         // the last one takes effect: after override.conf, which systemctl edit writes
	agentUnit    = "had.service"
	// agentOrder is active before the agent and after it. A unit that had to start before the agent itself would keep a
	// restarted agent waiting until that unit has started.
	agentOrder = "had.slice"
)

// dropInText disables restarts by systemd. It also makes systemd stop the unit after the agent at a shutdown of the
// machine, so that the agent can first hand over services that still run.
func dropInText(p unitProps) string {
	order := "[Unit]\nBefore=" + agentOrder + "\n"
	if p.afterAgent() { // both directions would be a cycle, which systemd breaks at any place
		order = ""
	}
	return "# Written by had: the cluster decides about restarts of this unit.\n" + order + "[Service]\nRestart=no\n"
}

// managed reports that nothing needs to be written.
func (p unitProps) managed() bool {
	return p.Restart == "no" && (slices.Contains(p.Before, agentOrder) || p.afterAgent())
}

// afterAgent reports that a unit starts after the agent, or after a target that waits for it.
func (p unitProps) afterAgent() bool {
	return slices.ContainsFunc([]string{agentUnit, "multi-user.target", "graphical.target", "default.target"},
		func(unit string) bool { return slices.Contains(p.After, unit) })
}

var manageMu sync.Mutex // one daemon-reload at a time

func dropIn(unit string) string { return filepath.Join(runtimeUnits, unit+".d", dropInName) }

// removeDropIn removes the drop-in that manage wrote for a unit, and reports whether there was one.
func removeDropIn(unit string) (found bool, err error) {
	err = os.Remove(dropIn(unit))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err == nil {
		_ = os.Remove(filepath.Dir(dropIn(unit))) // the directory may contain drop-ins of others
	}
	return err == nil, err
}

// manage keeps systemd from restarting the unit without the cluster, and from stopping it before the agent. It writes
// a runtime drop-in and reloads systemd; if the settings are in force already, it does nothing. It is called at
// adoption and before each start. When a setting does not take effect, the error names the drop-in that overrides it.
func manage(ctx context.Context, unit string) error {
	unit = resources.UnitName(unit)
	manageMu.Lock()
	defer manageMu.Unlock()
	if err := writeDropIn(ctx, unit); err != nil {
		return fmt.Errorf("managing unit %s: %w", unit, err)
	}
	return nil
}

// writeDropIn is manage for a caller that holds manageMu.
func writeDropIn(ctx context.Context, unit string) error {
	s, p, err := showUnit(ctx, unit)
	if err != nil {
		return err
	}
	if p.Load != "loaded" || p.Restart == "" || p.managed() {
		return nil
	}
	if _, err := removeDropIn(unit); err != nil {
		return err
	}
	file := dropIn(unit)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file, []byte(dropInText(p)), 0o644); err != nil {
		return err
	}
	_ = os.Chmod(file, 0o644) // despite the umask: systemd would complain at each reload
	if err := reload(ctx, s); err != nil {
		return fmt.Errorf("reloading systemd: %w", err)
	}
	if _, p, err = showUnit(ctx, unit); err != nil {
		return err
	}
	if p.Restart != "no" {
		return fmt.Errorf("its Restart=%s stays in force; remove it from one of %s", p.Restart,
			strings.Join(p.DropIns, ", "))
	}
	return nil
}

// reload makes systemd read its units again.
func reload(ctx context.Context, s *sdbus.Conn) error {
	return Insist(ctx, func() error { return s.ReloadContext(ctx) })
}

// unmanage removes the drop-in, if there is one, and reloads systemd.
func unmanage(ctx context.Context, unit string) error {
	unit = resources.UnitName(unit)
	manageMu.Lock()
	defer manageMu.Unlock()
	if found, err := removeDropIn(unit); err != nil || !found {
		if err != nil {
			err = fmt.Errorf("releasing unit %s: %w", unit, err)
		}
		return err
	}
	s, err := Connect(ctx)
	if err == nil {
		err = reload(ctx, s)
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
	dirs, err := filepath.Glob(filepath.Join(runtimeUnits, "*.d"))
	for _, dir := range dirs {
		unit := strings.TrimSuffix(filepath.Base(dir), ".d")
		found, e := removeDropIn(unit)
		if e != nil {
			err = errors.Join(err, fmt.Errorf("removing a drop-in: %w", e))
		}
		if found {
			units = append(units, unit)
		}
	}
	return units, err
}

// IsUnitMissing reports whether systemd has no such unit. If so, it names the installed units of the same type, as far as
// systemd lists them.
func IsUnitMissing(ctx context.Context, unit string) (absent bool, others []string, err error) {
	unit = resources.UnitName(unit)
	s, p, err := showUnit(ctx, unit)
	if err != nil || p.Load != "not-found" {
		return false, nil, err
	}
	files, _ := s.ListUnitFilesByPatternsContext(ctx, nil, []string{"*" + path.Ext(unit)})
	for _, f := range files {
		others = append(others, path.Base(f.Path))
	}
	return true, others, nil
}

// UnitActivity reports that a unit is active or activating, or that it is stopping; neither if systemd does not respond.
func UnitActivity(ctx context.Context, unit string) (runs, stops bool) {
	_, p, err := showUnit(ctx, resources.UnitName(unit))
	return err == nil && slices.Contains([]string{"active", "activating", "reloading", "refreshing"}, p.Active),
		err == nil && p.Active == "deactivating"
}

// UnitDependencies lists the units that systemd starts along with one; none if systemd does not respond.
func UnitDependencies(ctx context.Context, unit string) []string {
	_, p, _ := showUnit(ctx, resources.UnitName(unit))
	return slices.Concat(p.Requires, p.Wants, p.BindsTo)
}

// UnmanageableReason says why a unit is no service that the cluster could watch and stop; empty: it is one, or systemd does not
// respond.
func UnmanageableReason(ctx context.Context, unit string) string {
	unit = resources.UnitName(unit)
	_, agent, _ := showUnit(ctx, agentUnit)
	if strings.HasPrefix(unit, "had@") || slices.Contains(append(agent.Requires, agentUnit), unit) {
		return fmt.Sprintf("had would stop itself with %s; systemd watches it already", unit)
	}
	_, p, err := showUnit(ctx, unit)
	if err != nil {
		return ""
	}
	return p.hollow(unit)
}

// hollow is Hollow. A unit that only stands for others, as postgresql.service of Debian, is active when they are dead,
// and has stopped while they still run.
func (p unitProps) hollow(unit string) string {
	if path.Ext(unit) != ".target" && (path.Base(p.Program) != "true" || len(p.Parts) == 0) {
		return ""
	}
	return fmt.Sprintf("%s only stands for other units, which the cluster would neither watch nor kill; name %s instead",
		unit, cmp.Or(strings.Join(p.Parts, " and "), "them"))
}

// Adopt implements resources.Adopter.
func (d *Driver) Adopt(ctx context.Context) error { return manage(ctx, d.unit) }

// Disown implements resources.Adopter.
func (d *Driver) Disown(ctx context.Context) error { return unmanage(ctx, d.unit) }

// Warnings names the settings by which systemd would start or stop the unit without the cluster.
func (d *Driver) Warnings(ctx context.Context) []string {
	_, p, err := d.show(ctx)
	if err != nil {
		return []string{text.OneLine(err.Error())}
	}
	w := append(p.warnings(d.unit, d.spec.EveryNode), d.boundaryWarnings(p)...)
	if p.RemainAfterExit && !d.spec.Probed && (p.Type == "forking" || p.Sub == "exited" && p.Cgroup != "") {
		w = append(w, fmt.Sprintf("Unit %s stays active when its processes die (RemainAfterExit=yes), so the cluster "+
			"would not notice that; give resource %s a probe", d.unit, d.spec.Name))
	}
	if named := strings.TrimSuffix(d.spec.Unit, ".service"); named != strings.TrimSuffix(d.unit, ".service") {
		w = append(w, fmt.Sprintf("Unit %s is only another name of %s, which systemctl disable may take away; "+
			"write unit = %[2]q", d.spec.Unit, d.unit))
	}
	return w
}

func (p unitProps) warnings(unit string, everyNode bool) []string {
	var w []string
	switch p.Load {
	case "loaded", "":
	case "not-found":
		return []string{fmt.Sprintf("Unit %s is not found on this node; install it, or take the node out of possible_owners.",
			unit)}
	case "masked":
		return []string{fmt.Sprintf("Unit %s is masked and cannot be started; run: systemctl unmask %s", unit, unit)}
	default:
		return []string{fmt.Sprintf("Unit %s cannot be loaded (%s: %s); run: systemctl status %s", unit, p.Load,
			text.OneLine(p.LoadError), unit)}
	}
	if why := p.hollow(unit); why != "" {
		w = append(w, "Unit "+why)
	}
	if !everyNode && (p.FileState == "enabled" || p.FileState == "enabled-runtime") {
		w = append(w,
			fmt.Sprintf("Unit %s is %s and would start at boot here, outside of the cluster; run: systemctl disable %s",
				unit, p.FileState, unit))
	}
	if p.Restart != "" && p.Restart != "no" {
		todo := fmt.Sprintf("write the two lines [Service] and Restart=no to /etc/systemd/system/%s.d/%s", unit, dropInName)
		later := slices.DeleteFunc(slices.Clone(p.DropIns), func(f string) bool { return filepath.Base(f) <= dropInName })
		if len(later) > 0 { // systemd reads them after ours
			todo = "take Restart= out of " + strings.Join(later, " and ")
		}
		w = append(w, fmt.Sprintf("Unit %s has Restart=%s: systemd would restart it behind the cluster's back; "+
			"%s, then run: systemctl daemon-reload", unit, p.Restart, todo))
	}
	if p.Type == "oneshot" && !p.RemainAfterExit {
		w = append(w, fmt.Sprintf("Unit %s has Type=oneshot and counts as failed as soon as it has done its work; "+
			"write the two lines [Service] and RemainAfterExit=yes by: systemctl edit %s", unit, unit))
	}
	if len(p.TriggeredBy) > 0 && !everyNode {
		w = append(w, fmt.Sprintf("Unit %s can be started by %s, outside of the cluster; run: systemctl disable --now %s",
			unit, strings.Join(p.TriggeredBy, ", "), strings.Join(p.TriggeredBy, " ")))
	}
	return w
}
