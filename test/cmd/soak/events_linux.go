package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/manage/forecast"
	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// event is a scenario that the soak test can schedule.
type event struct {
	e2e.Scenario
	fault forecast.Scenario // the fault in `hactl timing` that gives the expected outage; empty if none is expected
}

// The cluster cannot let requests finish in manualStopEvent. A reboot resets each connection as soon as that is safe, so a
// client that does not repeat its request loses it.
const rebootEvent, manualStopEvent = "systemctl reboot", "stopped by a colleague"

// events lists the faults and maintenance tasks of one simulated month.
var events = []event{
	{mustFindScenario("planned move"), forecast.Switchover},
	{mustFindScenario("service killed"), forecast.ProcessDeath},
	{mustFindScenario("service frozen"), forecast.Hang},
	{mustFindScenario("power cut"), forecast.NodeLoss},
	{mustFindScenario("cable pulled"), forecast.NodeLoss},
	{mustFindScenario("reboot -ff"), forecast.NodeLoss},
	{mustFindScenario(rebootEvent), forecast.Switchover},
	{mustFindScenario("standby lost"), ""},
	{mustFindScenario("witness lost"), ""},
	{mustFindScenario("agent restarted"), ""},
	{mustFindScenario("agent killed"), ""},
	{e2e.Scenario{Name: upgradeEvent}, ""},
	{e2e.Scenario{Name: "patch night", MovesGroup: true, Inject: rollingReboot}, forecast.Switchover},
	{e2e.Scenario{Name: "drained", MovesGroup: true, Inject: drainOwner, Repair: resumeOwner}, forecast.Switchover},
	{e2e.Scenario{Name: manualStopEvent, MovesGroup: true, Inject: systemctl("stop"), Repair: systemctl("start")},
		forecast.Switchover},
	{e2e.Scenario{Name: "configuration applied", Inject: changeConfig, Repair: rollBackConfig}, ""},
	{e2e.Scenario{Name: "disk almost full", Inject: fillDisk, Repair: freeDisk}, ""},
}

// isSeamless reports whether the event must have no impact on clients.
func (e event) isSeamless() bool { return e.mustRunRequestsOnce() && e.Name != rebootEvent }

// mustRunRequestsOnce reports whether not even a browser, which repeats a request after a reset, may have it executed twice (L7).
func (e event) mustRunRequestsOnce() bool {
	return (e.fault == "" || e.fault == forecast.Switchover) && e.Name != manualStopEvent
}

// findWorstOutages returns the longest outage that `hactl timing` predicts for a group, for the fault of each event.
func findWorstOutages(timing forecast.TimingReport, group string) (map[forecast.Scenario]time.Duration, error) {
	worst := map[forecast.Scenario]time.Duration{}
	for _, o := range timing.Outages {
		if o.Group == group {
			worst[o.Scenario] = o.Worst
		}
	}
	for _, e := range events {
		if e.fault != "" && worst[e.fault] == 0 {
			return nil, fmt.Errorf("hactl timing predicts no outage of group %s for %s", group, e.fault)
		}
	}
	return worst, nil
}

// upgradeEvent names the event that switches between the two builds. runEvent fills in its scenario.
const upgradeEvent = "upgraded"

// mustFindScenario returns a scenario of test/e2e, preferring the variant for systemd. It panics if the name
// is unknown.
func mustFindScenario(name string) e2e.Scenario {
	all := slices.Concat(e2e.SystemdScenarios, e2e.Scenarios)
	return all[slices.IndexFunc(all, func(d e2e.Scenario) bool { return d.Name == name })]
}

func runHactl(ctx context.Context, c *e2e.Cluster, args ...string) error {
	_, err := c.Hactl(ctx, e2e.Nodes[0], args...)
	return err
}

func systemctl(verb string) func(context.Context, *e2e.Cluster, string) error {
	return func(ctx context.Context, c *e2e.Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "systemctl", verb, e2e.TomcatUnit)
		return err
	}
}

func rollingReboot(ctx context.Context, c *e2e.Cluster, owner string) error {
	_, err := c.RollingReboot(ctx, owner)
	return err
}

func drainOwner(ctx context.Context, c *e2e.Cluster, owner string) error {
	return runHactl(ctx, c, "node", "drain", owner, "--wait")
}

func resumeOwner(ctx context.Context, c *e2e.Cluster, owner string) error {
	return runHactl(ctx, c, "node", "resume", owner, "--wait")
}

// changeConfig changes a probe and adds a group with its own VIP.
func changeConfig(ctx context.Context, c *e2e.Cluster, _ string) error {
	text, err := c.Hactl(ctx, e2e.Nodes[0], "config", "show")
	if err != nil {
		return err
	}
	text = strings.Replace(text, `type = "http"`, "type = \"http\"\nrise = 3", 1)
	text += fmt.Sprintf("\n[[group]]\n"+
		"name = \"mail\"\n[[group.resource]]\nname = \"mail-vip\"\ntype = \"address\"\naddress = %q\n", c.Lab.VIP(1))
	return applyConfig(ctx, c, text)
}

func applyConfig(ctx context.Context, c *e2e.Cluster, text string) error {
	const file = "/root/changed.toml"
	if err := c.System(e2e.Nodes[0]).WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	return runHactl(ctx, c, "apply", "--wait", file)
}

// rollBackConfig undoes changeConfig.
func rollBackConfig(ctx context.Context, c *e2e.Cluster, _ string) error {
	return errors.Join(
		runHactl(ctx, c, "group", "offline", "mail", "--wait", "--yes"),
		runHactl(ctx, c, "config", "rollback", "--wait"),
	)
}

const (
	smallDiskNode = "tomcat2" // the node whose disk can be filled; the others use the host's disk
	diskSize      = 1 << 30   // bytes
	fillerFile    = "/var/lib/archive"
)

func mountSmallDisk(l *lab.Lab) error { return l.Node(smallDiskNode).MountSmallDisk(diskSize, "os") }

// fillDisk leaves 40 MB free and waits until the cluster warns about it.
func fillDisk(ctx context.Context, c *e2e.Cluster, _ string) error {
	_, err := c.Shell(ctx, smallDiskNode, "sh", "-c", "fallocate -l "+
		"$(($(df --output=avail -k /var/lib | tail -n 1) - 40960))K "+fillerFile+
		" && timeout 60 sh -c 'until hactl status | grep -q disk-almost-full; do sleep 1; done'")
	return err
}

func freeDisk(ctx context.Context, c *e2e.Cluster, _ string) error {
	_, err := c.Shell(ctx, smallDiskNode, "rm", fillerFile)
	return err
}
