package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// event is one entry of the calendar.
type event struct {
	e2e.Scenario
	fault string // whose outage `hactl timing` prints; empty: there is none
}

// abrupt are the planned moves in which no connection can finish, because the agent or the service ends. They may cost
// the requests of their outage.
var abrupt = []string{"systemctl reboot", "stopped by a colleague"}

// events are what a busy month has, each of them once.
var events = []event{
	{known("planned move"), "planned-move"},
	{known("service killed"), "process-death"},
	{known("service frozen"), "hang"},
	{known("power cut"), "node-loss"},
	{known("cable pulled"), "node-loss"},
	{known("reboot -ff"), "node-loss"},
	{known("systemctl reboot"), "planned-move"},
	{known("standby lost"), ""},
	{known("witness lost"), ""},
	{known("agent restarted"), "agent-loss"},
	{known("agent killed"), "agent-loss"},
	{e2e.Scenario{Name: upgraded}, "agent-loss"},
	{e2e.Scenario{Name: "patch night", MovesGroup: true, Inject: func(ctx context.Context, c *e2e.Cluster, owner string) error {
		_, err := c.RollingReboot(ctx, owner)
		return err
	}}, "planned-move"},
	{e2e.Scenario{Name: "drained", MovesGroup: true, Inject: func(ctx context.Context, c *e2e.Cluster, owner string) error {
		return order(ctx, c, "node", "drain", owner, "--wait")
	}, Repair: func(ctx context.Context, c *e2e.Cluster, owner string) error {
		return order(ctx, c, "node", "resume", owner, "--wait")
	}}, "planned-move"},
	{e2e.Scenario{Name: "stopped by a colleague", MovesGroup: true, Inject: systemctl("stop"), Repair: systemctl("start")},
		"planned-move"},
	{e2e.Scenario{Name: "configuration applied", Inject: configure, Repair: func(ctx context.Context, c *e2e.Cluster,
		_ string) error {
		return errors.Join(order(ctx, c, "group", "offline", "mail", "--wait"), order(ctx, c, "config", "rollback", "--wait"))
	}}, ""},
	{e2e.Scenario{Name: "disk almost full", Inject: fillDisk, Repair: func(ctx context.Context, c *e2e.Cluster,
		_ string) error {
		_, err := c.Shell(ctx, smallDisk, "rm", filler)
		return err
	}}, ""},
}

// upgraded is the event for which the other build is needed.
const upgraded = "upgraded"

// known finds a drill. With a systemd some faults are others.
func known(name string) e2e.Scenario {
	all := slices.Concat(e2e.SystemdScenarios, e2e.Scenarios)
	return all[slices.IndexFunc(all, func(d e2e.Scenario) bool { return d.Name == name })]
}

func order(ctx context.Context, c *e2e.Cluster, args ...string) error {
	_, err := c.Hactl(ctx, e2e.Nodes[0], args...)
	return err
}

func systemctl(verb string) func(context.Context, *e2e.Cluster, string) error {
	return func(ctx context.Context, c *e2e.Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "systemctl", verb, e2e.TomcatUnit)
		return err
	}
}

// configure changes a probe and adds a group with an address of its own.
func configure(ctx context.Context, c *e2e.Cluster, _ string) error {
	const file = "/root/changed.toml"
	text, err := c.Hactl(ctx, e2e.Nodes[0], "config", "show")
	if err != nil {
		return err
	}
	text = strings.Replace(text, `interval = "500ms"`, `interval = "600ms"`, 1) + fmt.Sprintf("\n[[group]]\n"+
		"name = \"mail\"\n[[group.resource]]\nname = \"mail-vip\"\ntype = \"address\"\naddress = %q\n", c.Lab.VIP(1))
	if err := c.System(e2e.Nodes[0]).WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	return order(ctx, c, "apply", "--wait", file)
}

const (
	smallDisk = "tomcat2"          // the machine whose disk can be filled: those of the others are the one of the host
	diskSize  = 1 << 30            // bytes
	filler    = "/var/lib/archive" // fills it
)

// prepare gives one machine a disk of its own.
func prepare(l *lab.Lab) error { return l.Node(smallDisk).MountSmallDisk(diskSize, "os") }

// fillDisk leaves 40 MB, and waits until the cluster warns.
func fillDisk(ctx context.Context, c *e2e.Cluster, _ string) error {
	_, err := c.Shell(ctx, smallDisk, "sh", "-c", "fallocate -l "+
		"$(($(df --output=avail -k /var/lib | tail -n 1) - 40960))K "+filler+
		" && timeout 60 sh -c 'until hactl status | grep -q \"almost full\"; do sleep 1; done'")
	return err
}
