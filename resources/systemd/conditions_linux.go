package systemd

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// Conditions implements resources.ConditionReporter.
func (d *Driver) Conditions(ctx context.Context) []incident.Condition {
	if p, ok := d.recentProps(); ok && len(d.findConditions(ctx, p)) == 0 {
		return nil
	}

	_, p, err := d.show(ctx)
	if err != nil {
		return []incident.Condition{resources.SettingsUnchecked(err)}
	}
	return d.findConditions(ctx, p)
}

// findConditions returns the problems of a unit with the given properties. It may query other units.
func (d *Driver) findConditions(ctx context.Context, p unitProps) []incident.Condition {
	found := append(p.conditions(d.unit, d.spec.EveryNode), d.boundaryConditions(p)...)
	subject := incident.Subject{Name: d.unit}

	// A unit that is not enabled can still start at boot.
	if !d.spec.EveryNode && !p.isEnabled() && p.LoadState == "loaded" {
		starters, err := filterStartedAtBoot(ctx, p.PulledInBy)
		switch {
		case err != nil:
			found = append(found, resources.SettingsUnchecked(err))
		case p.isInitScript() && slices.Contains(starters, "multi-user.target"):
			found = append(found, incident.New(catalog.ServiceStartsAtBoot, subject, "script", p.SourcePath,
				"command", "systemctl disable "+d.unit))
		case len(starters) > 0:
			found = append(found, incident.New(catalog.ServiceStartsAtBoot, subject, "starters", starters))
		}
	}

	leftProcesses := p.SubState == "exited" && p.Cgroup != ""
	daemonizes := p.Type == "forking" || leftProcesses
	if daemonizes && p.RemainAfterExit && !d.spec.Probed {
		found = append(found, incident.New(catalog.UnitNeedsProbe, subject))
	}
	if strings.TrimSuffix(d.spec.Unit, ".service") != strings.TrimSuffix(d.unit, ".service") {
		found = append(found, incident.New(catalog.UnitIsAlias, subject, "alias", d.spec.Unit))
	}
	return found
}

// conditions returns the problems that follow from the properties of the unit alone.
func (p unitProps) conditions(unit string, everyNode bool) (found []incident.Condition) {
	add := func(code catalog.Code, namesAndValues ...any) {
		found = append(found, incident.New(code, incident.Subject{Name: unit}, namesAndValues...))
	}
	switch p.LoadState {
	case "loaded", "":
	case "not-found":
		add(catalog.ServiceNotInstalled)
		return found
	case "masked":
		add(catalog.ServiceDisabled, "state", "masked", "command", "systemctl unmask "+unit)
		return found
	default:
		add(catalog.UnitInvalid, "state", p.LoadState, "error", text.OneLine(p.LoadError))
		return found
	}
	if p.umbrellaReason(unit) != "" {
		add(catalog.UnitGroupsOthers, "parts", p.Parts)
	}
	if !everyNode && p.isEnabled() {
		add(catalog.ServiceStartsAtBoot, "command", "systemctl disable "+unit)
	}
	if p.Restart != "" && p.Restart != "no" {
		// Drop-ins whose names sort after ours override it.
		later := slices.DeleteFunc(slices.Clone(p.DropIns), func(f string) bool { return filepath.Base(f) <= dropInName })
		if len(later) > 0 {
			add(catalog.UnitRestartsItself, "restart", p.Restart, "overrides", later)
		} else {
			add(catalog.UnitRestartsItself, "restart", p.Restart, "drop_in", "/etc/systemd/system/"+unit+".d/"+dropInName)
		}
	}
	if p.Type == "oneshot" && !p.RemainAfterExit {
		add(catalog.UnitOneshot)
	}
	if len(p.TriggeredBy) > 0 && !everyNode {
		add(catalog.UnitTriggered, "triggers", strings.Join(p.TriggeredBy, " "))
	}
	return found
}

// UnmanageableReason returns why the cluster could not monitor or stop a unit. It returns "" if the unit is
// suitable or systemd does not respond.
func UnmanageableReason(ctx context.Context, unit string) string {
	unit = resources.UnitName(unit)
	_, agent, _ := showUnit(ctx, agentUnit)
	if strings.HasPrefix(unit, "had@") || slices.Contains(append(agent.Requires, agentUnit), unit) {
		return fmt.Sprintf("had cannot manage %s, because stopping that unit would stop had itself", unit)
	}
	_, p, err := showUnit(ctx, unit)
	if err != nil {
		return ""
	}
	return cmp.Or(p.umbrellaReason(unit), p.wrongTypeReason())
}

// umbrellaReason returns an explanation if the unit only groups other units, like a target or Debian's
// postgresql.service. Such a unit stays active when its parts fail, and becomes inactive while they still
// run.
func (p unitProps) umbrellaReason(unit string) string {
	isTarget := path.Ext(unit) == ".target"
	isUmbrellaService := path.Base(p.Program) == "true" && len(p.Parts) > 0
	if !isTarget && !isUmbrellaService {
		return ""
	}
	return fmt.Sprintf("%s only groups other units, which had can neither monitor nor kill; manage %s instead",
		unit, cmp.Or(strings.Join(p.Parts, " and "), "them"))
}
