package main

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

// fenceTimeout allows for two levels of slow devices with retries. The operation continues if hactl stops
// waiting.
const fenceTimeout = 10 * time.Minute

// fenceCmd implements `hactl node fence`.
type fenceCmd struct {
	env    *env
	Node   string // Optional with Check.
	Action string // "reboot", "off" or "on". Empty means the configured action.
	Check  bool   // Only query the devices.
	Yes    bool
}

func fenceCommand(e *env) *cli.Command {
	return &cli.Command{Name: "fence",
		Usage: "Power off or reboot a node, or check the fence devices", ArgsUsage: "NODE",
		Description: "Asks for confirmation, except with --check.\n\n" +
			"The exit code is 0 if all devices of one level have confirmed the action. Fencing is refused if " +
			"the remaining nodes would lose quorum. The default --timeout is 10m. Ctrl-C stops the waiting, " +
			"but not the fence operation.\n\n" +
			"Run --check on each member, because the leader operates the devices and any member can become " +
			"the leader.",
		UsageText: "hactl node fence tomcat2 --action reboot\nhactl node fence tomcat2 --check",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "action",
				Usage: "Perform `ACTION`: reboot, off or on (default: fence_action in cluster.toml)"},
			&cli.BoolFlag{Name: "check", Usage: "Only query the status of the fence devices. Omit NODE to check all nodes"},
			yesFlag(),
		},
		Action: func(c *cli.Context) error {
			v := &fenceCmd{env: e, Action: c.String("action"), Check: c.Bool("check"), Yes: c.Bool("yes")}
			if !slices.Contains([]string{"", "reboot", "off", "on"}, v.Action) {
				return usagef("use reboot, off or on", "unknown --action %q", v.Action)
			}
			if v.Check && v.Action != "" {
				return usagef("use only one of them", "--check and --action cannot be combined")
			}
			if !v.Check || c.Args().Present() {
				node, err := oneArg(c, "node")
				if err != nil {
					return err
				}
				v.Node = node
			}
			return v.run(c.Context)
		}}
}

func (cmd *fenceCmd) run(ctx context.Context) error {
	if cmd.Check {
		return cmd.check(ctx)
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	n, err := st.FindNode(cmd.Node)
	if err != nil {
		return err
	}
	if !cmd.env.JSON {
		cmd.printImpact(n, st)
	}
	if !cmd.Yes {
		cmd.env.needsWholeWord = true
		if err := cmd.env.confirm(ctx); err != nil {
			return err
		}
	}
	reply, err := cmd.send(ctx, api.FenceRequest{Node: cmd.Node, Action: cmd.Action})
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		if err := cmd.env.printJSON(reply); err != nil {
			return err
		}
	} else {
		cmd.env.printf("\n")
		for _, line := range reply.Fenced.Devices {
			cmd.env.printf("  %s\n", wrap(line, 2, 4))
		}
	}
	if !reply.Fenced.Confirmed {
		return refusef("the power state of the node is unknown, and a device may have switched it anyway. Check the "+
			"node itself, and run `hactl node fence --check "+cmd.Node+"`", "%s", reply.Message)
	}
	if !cmd.env.JSON {
		cmd.env.printf("%s\n", wrap(reply.Message, 0, 0))
	}
	return nil
}

// send sends a fence request and guarantees that a successful reply has a result. An agent that does not
// support fencing replies without one.
func (cmd *fenceCmd) send(ctx context.Context, req api.Request) (api.Reply, error) {
	reply, err := cmd.env.sendWithTimeout(ctx, fenceTimeout, req)
	if err == nil && reply.Fenced == nil {
		err = refusef("upgrade had to a version that supports fencing", "the agent returned no fencing result: %s", reply.Message)
	}
	return reply, err
}

// printImpact describes the node and what fencing would do to it.
func (cmd *fenceCmd) printImpact(n api.NodeStatus, st api.Status) {
	heard := "never seen by the current leader"
	if n.LastSeen >= 0 {
		heard = "last seen " + timefmt.Duration(n.LastSeen) + " ago"
	}
	cmd.env.printItem("Node", n.Name+" ("+string(n.Role)+"), "+n.State+", "+heard)
	cmd.env.printItem("Groups", cmp.Or(strings.Join(n.Groups, ", "), "none"))
	meaning := "The fence devices cut the node's power immediately, without a shutdown. Data that is not yet written " +
		"to disk is lost."
	switch {
	case cmd.Action == "on":
		meaning = "The fence devices power the node on. This command does not wait for the node to boot."
	case n.State == api.NodeUp && len(n.Groups) > 0:
		meaning += " The node is up, so its groups will be interrupted. To avoid that, first run `hactl node drain " + n.Name +
			"`."
	case n.State == api.NodeUp:
		meaning += " The node is up."
	case len(n.Groups) > 0:
		meaning += " As soon as a device confirms the operation, the node's groups start on other nodes."
	}
	cmd.env.printItem("Effect", meaning)
	losesVote := n.Voter && n.State == api.NodeUp && cmd.Action != "on"
	if left := st.Quorum.Alive - 1; losesVote && left == st.Quorum.Needed {
		cmd.env.printItem("Quorum", "Without this node, "+strconv.Itoa(left)+" of "+strconv.Itoa(st.Quorum.Voters)+
			" voters are up. One more failure would cause a loss of quorum.")
	}
}

// check queries the devices and prints their responses.
func (cmd *fenceCmd) check(ctx context.Context) error {
	reply, err := cmd.send(ctx, api.FenceCheckRequest{Node: cmd.Node})
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		if err := cmd.env.printJSON(reply.Fenced); err != nil {
			return err
		}
	} else {
		t := table{head: []string{"NODE", "LEVEL", "DEVICE", "POWER", "CHECK"}}
		for _, h := range reply.Fenced.Health {
			word := "ok"
			if h.Error != "" {
				word = "error"
			}
			t.add(h.Node, strconv.Itoa(h.Level), h.Device, cmp.Or(h.State, "-"), word)
		}
		cmd.env.printTable(t)
		cmd.env.printf("\n%s\n", reply.Message)
		for _, h := range reply.Fenced.Health {
			if h.Error != "" {
				cmd.env.printf("%s: %s\n", h.Node, wrap(h.Device+": "+h.Error, len(h.Node)+2, 2))
			}
		}
	}
	if !reply.Fenced.Confirmed {
		return exitError(exitFailed)
	}
	return nil
}
