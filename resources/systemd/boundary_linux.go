package systemd

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"path"
	"strings"

	"hacluster/internal/base/proc"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// unitLaunch describes how a service is started and identifies its latest start.
type unitLaunch struct {
	Delegate   string // the command of ExecStart= that has another daemon run the service, such as "docker run"
	Command    string // the command line that contains Delegate
	Invocation string // $INVOCATION_ID (systemd.exec(5))
	PID        uint32 // of the last ExecStart= command that was run
	PIDFile    string
}

func parseLaunch(unit, service map[string]any) (l unitLaunch) {
	id, _ := unit["InvocationID"].([]byte)
	l.Invocation = hex.EncodeToString(id)
	l.PIDFile, _ = service["PIDFile"].(string)
	const argvField, pidField = 1, 7 // org.freedesktop.systemd1(5)
	commands, _ := service["ExecStart"].([][]any)
	for _, c := range commands {
		if len(c) > pidField {
			argv, _ := c[argvField].([]string)
			pid, _ := c[pidField].(uint32)
			if l.Delegate == "" {
				l.Delegate, l.Command = resources.DelegatingCommand(argv), strings.Join(argv, " ")
			}
			l.PID = cmp.Or(pid, l.PID)
		}
	}
	return l
}

func (p unitProps) boundary() resources.Boundary {
	b := resources.Boundary{Cgroup: path.Base(cmp.Or(p.Cgroup, p.ID)), PIDFile: p.Launch.PIDFile}
	if p.InactiveExit != 0 && p.Launch.Invocation != "" {
		b.Began = bootTime(p.beforeFirstProcess())
		b.Mark = "INVOCATION_ID=" + p.Launch.Invocation
		b.Launcher = int(p.Launch.PID)
	}
	if p.SubState == "exited" {
		if inside, err := p.inspectCgroup(); err == nil && len(inside.Procs) == 0 {
			b.Exited = bootTime(p.ActiveEnter)
		}
	}
	return b
}

// beforeFirstProcess returns a timestamp just before the first process of the latest start was created. systemd records
// InactiveExit after it has forked that process, which on a busy machine may already have children by then.
func (p unitProps) beforeFirstProcess() uint64 {
	if p.Condition == 0 {
		return p.InactiveExit
	}
	return min(p.Condition, p.InactiveExit)
}

// Delegation returns why the unit of a resource cannot run an exclusive service, and what to do. Both are empty if no
// reason is known, or if systemd does not respond.
func Delegation(ctx context.Context, s resources.Spec) (cause, remedy string) {
	_, p, _ := showUnit(ctx, resources.UnitName(s.Unit))
	p.Containers = proc.Slice(s.Cgroup)
	return p.delegation()
}

func (p unitProps) delegation() (cause, remedy string) {
	if p.Containers != "" {
		return p.containerObstacle()
	}
	if p.Launch.Delegate == "" {
		return "", ""
	}
	remedy = "run the service directly in the unit"
	if resources.StartsContainer(p.Launch.Delegate) {
		remedy = fmt.Sprintf("create the container with --cgroup-parent=%s, and set cgroup = %[1]q in a resource of "+
			`type "systemd"`, resources.SuggestCgroup(p.ID))
	}
	return fmt.Sprintf("unit %s starts the service with `%s`, so had cannot kill it and it could run on two nodes",
			p.ID, p.Launch.Delegate),
		remedy + ", or set exclusive = false if it is safe to run two instances"
}

// refuseDelegation returns an error if the service must be within the driver's reach, but the unit starts it elsewhere.
func (d *Driver) refuseDelegation(p unitProps) error {
	if !d.spec.Exclusive && d.spec.Cgroup == "" {
		return nil
	}
	if cause, remedy := p.delegation(); cause != "" {
		return fmt.Errorf("%s; %s", cause, remedy)
	}
	return nil
}

// boundaryConditions reports a running exclusive service that is probably outside its unit.
func (d *Driver) boundaryConditions(p unitProps) []incident.Condition {
	if !d.spec.Exclusive || p.ActiveState != "active" {
		return nil
	}
	subject := incident.Subject{Name: d.unit}
	if p.Launch.Delegate != "" && p.Containers == "" {
		return []incident.Condition{incident.New(catalog.ServiceOutsideUnit, subject, "launcher", p.Launch.Delegate)}
	}
	if p.SubState != "exited" {
		return nil
	}
	// Another unit may have opened the session at the same time, so this is no reason to kill it.
	for _, session := range proc.SuSessions(bootTime(p.beforeFirstProcess())) {
		members, _ := session.Processes()
		if len(members) > 0 && !session.Opened.After(bootTime(p.ActiveEnter)) {
			return []incident.Condition{incident.New(catalog.ServiceOutsideUnit, subject, "session", session.Scope)}
		}
	}
	return nil
}
