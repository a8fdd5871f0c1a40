package e2e

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// SystemdScenarios lists the scenarios for a hot-standby cluster from StartSystemdCluster.
var SystemdScenarios = []Scenario{
	{Name: "planned move", MovesGroup: true, Inject: moveGroup},
	{Name: "service killed", MovesGroup: true, Inject: killService},
	{Name: "service frozen", MovesGroup: true, Inject: freezeService},
	{Name: "reboot -ff", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return c.reboot(ctx, owner, "reboot", "-ff")
	}},
	{Name: "systemctl reboot", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return c.reboot(ctx, owner, "systemctl", "reboot")
	}},
	{Name: "agent restarted", Inject: systemctlAgent("restart")},
	{Name: "agent restarted without a bus", Inject: func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "systemctl", "stop", "dbus.socket", "dbus.service")
		return errors.Join(err, systemctlAgent("restart")(ctx, c, owner))
	}, Repair: func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "systemctl", "start", "dbus.socket")
		return err
	}},
	{Name: "agent killed", Inject: systemctlAgent("kill", "--kill-whom=main", "--signal=KILL")},
	{Name: "agent told to end", Inject: systemctlAgent("kill", "--kill-whom=main", "--signal=USR1")},
	{Name: "agent cannot start", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, "mv", "/etc/had/had.toml", "/etc/had/had.toml.away")
		systemctlAgent("restart")(ctx, c, owner) // The restart is expected to fail.
		return err
	}, Repair: func(ctx context.Context, c *Cluster, owner string) error {
		if err := c.checkNoVIP(owner); err != nil {
			return err
		}
		if _, err := c.Shell(ctx, owner, "mv", "/etc/had/had.toml.away", "/etc/had/had.toml"); err != nil {
			return err
		}
		return systemctlAgent("start")(ctx, c, owner)
	}},
	{Name: "agent stopped", MovesGroup: true, Inject: systemctlAgent("stop"),
		Repair: func(ctx context.Context, c *Cluster, owner string) error {
			if err := c.checkNoVIP(owner); err != nil {
				return err
			}
			return systemctlAgent("start")(ctx, c, owner)
		}},
}

// coldStandbyScenarios lists the scenarios for a cold-standby cluster on systemd nodes. The order matters:
// the first kill of the service causes a local restart, and the second a failover.
var coldStandbyScenarios = []Scenario{
	{Name: "agent restarted", Inject: systemctlAgent("restart")},
	{Name: "agent stopped", MovesGroup: true, Inject: systemctlAgent("stop"), Repair: systemctlAgent("start")},
	// The new agent is stopped before it has learned which groups it owns.
	{Name: "agent stopped anew", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return errors.Join(systemctlAgent("restart")(ctx, c, owner), systemctlAgent("stop")(ctx, c, owner))
	}, Repair: systemctlAgent("start")},
	{Name: "agent killed in a stop", MovesGroup: true, Inject: killAgentDuringStop, Repair: func(ctx context.Context, c *Cluster,
		owner string) error {
		_, err := c.Shell(ctx, owner, "sh", "-c", "rm "+slowStopDropIn+" && systemctl daemon-reload")
		return err
	}},
	{Name: "service killed", Inject: killService},
	{Name: "service killed again", MovesGroup: true, Inject: killService},
}

// UpgradeScenario installs a build on one node at a time, the owner last.
func UpgradeScenario(build string) Scenario {
	return Scenario{Name: "upgraded", Inject: func(ctx context.Context, c *Cluster, owner string) error {
		for _, node := range []string{"witness", OtherMember(owner), owner} {
			if err := c.Upgrade(ctx, node, build); err != nil {
				return err
			}
			if err := c.WaitReady(ctx); err != nil {
				return err
			}
		}
		return nil
	}}
}

// systemctlAgent returns a scenario step that runs systemctl with args on the owner's had.service.
func systemctlAgent(args ...string) Action {
	return func(ctx context.Context, c *Cluster, owner string) error {
		_, err := c.Shell(ctx, owner, append(append([]string{"systemctl"}, args...), AgentUnit)...)
		return err
	}
}

const slowStopDropIn = "/etc/systemd/system/" + TomcatUnit + ".d/95-slow.conf"

// killAgentDuringStop kills the agent while its service is stopping slowly for a switchover. The next agent
// must let the stop finish, because a killed service may lose data.
func killAgentDuringStop(ctx context.Context, c *Cluster, owner string) error {
	if err := c.systems[owner].WriteFile(slowStopDropIn, []byte("[Service]\nExecStop=/bin/sleep 8\n"), 0o644); err != nil {
		return err
	}
	if _, err := c.Shell(ctx, owner, "systemctl", "daemon-reload"); err != nil {
		return err
	}
	// Only the owner has the drop-in.
	if _, err := c.Hactl(ctx, "witness", "group", "move", Group, "--to", OtherMember(owner), "--allow-older"); err != nil {
		return err
	}
	hasState := func(want string) func() (bool, string) {
		return func() (bool, string) {
			// The exit code is 3 unless the unit is active.
			state, _ := c.Shell(ctx, owner, "systemctl", "is-active", TomcatUnit)
			return state == want, state
		}
	}
	if err := c.waitUntil(ctx, "the service stops", hasState("deactivating")); err != nil {
		return err
	}
	started := time.Now()
	// Kill only the agent. Without its supervisor, an agent immediately kills exclusive services (see
	// internal/guard/supervisor/DESIGN.md).
	if _, err := c.Shell(ctx, owner, "sh", "-c",
		"kill -KILL $(pgrep -P $(systemctl show --property=MainPID --value "+AgentUnit+"))"); err != nil {
		return err
	}
	if err := c.waitUntil(ctx, "the service has stopped", hasState("inactive")); err != nil {
		return err
	}
	if took := time.Since(started); took < 5*time.Second {
		text, _ := c.Journal(ctx, owner)
		return fmt.Errorf("the stop was cut short after %s:\n%s", took, text[max(0, len(text)-6000):])
	}
	return nil
}

// checkNoVIP returns an error if the node has any address other than its own.
func (c *Cluster) checkNoVIP(node string) error {
	have, err := c.Lab.Node(node).Addrs()
	if err != nil {
		return err
	}
	for _, a := range have {
		if a.Addr() != c.Lab.Node(node).Addr(0) {
			return fmt.Errorf("node %s still has %s", node, a)
		}
	}
	return nil
}
