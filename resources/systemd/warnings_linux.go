package systemd

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/text"
	"hacluster/resources"
)

// Warnings implements resources.Warner.
func (d *Driver) Warnings(ctx context.Context) []string {
	_, p, err := d.show(ctx)
	if err != nil {
		return []string{text.OneLine(err.Error())}
	}
	w := append(p.warnings(d.unit, d.spec.EveryNode), d.boundaryWarnings(p)...)
	leftProcesses := p.SubState == "exited" && p.Cgroup != ""
	daemonizes := p.Type == "forking" || leftProcesses
	if daemonizes && p.RemainAfterExit && !d.spec.Probed {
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
	switch p.LoadState {
	case "loaded", "":
	case "not-found":
		return []string{fmt.Sprintf("Unit %s is not found on this node; install it, or take the node out of possible_owners.",
			unit)}
	case "masked":
		return []string{fmt.Sprintf("Unit %s is masked and cannot be started; run: systemctl unmask %s", unit, unit)}
	default:
		return []string{fmt.Sprintf("Unit %s cannot be loaded (%s: %s); run: systemctl status %s", unit, p.LoadState,
			text.OneLine(p.LoadError), unit)}
	}
	if why := p.umbrellaReason(unit); why != "" {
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
		if len(later) > 0 { // These drop-ins override ours.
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

// UnmanageableReason returns why the cluster could not monitor or stop a unit. It returns "" if the unit is
// suitable or systemd does not respond.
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
	return p.umbrellaReason(unit)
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
	return fmt.Sprintf("%s only stands for other units, which the cluster would neither watch nor kill; name %s instead",
		unit, cmp.Or(strings.Join(p.Parts, " and "), "them"))
}
