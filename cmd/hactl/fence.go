package main

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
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
		Description: "Asks for confirmation, except with --check.",
		UsageText:   "hactl node fence tomcat2 --action reboot\nhactl node fence tomcat2 --check",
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
		return refusef("nothing counts as proven, and what was switched may have been; "+
			"look at the node itself, and run `hactl node fence --check "+cmd.Node+"`", "%s", reply.Message)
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
		err = refusef("upgrade the agent", "the agent answered without a result: %s", reply.Message)
	}
	return reply, err
}

// printImpact describes the node and what fencing would do to it.
func (cmd *fenceCmd) printImpact(n api.NodeStatus, st api.Status) {
	heard := "never heard by the present leader"
	if n.LastSeen >= 0 {
		heard = "heard " + timefmt.Duration(n.LastSeen) + " ago"
	}
	cmd.env.printItem("Node", n.Name+" ("+string(n.Role)+"), "+n.State+", "+heard)
	cmd.env.printItem("Owns", cmp.Or(strings.Join(n.Groups, ", "), "nothing"))
	meaning := "its devices take its power away at once, without a shutdown: what it has not written to disk is lost."
	switch {
	case cmd.Action == "on":
		meaning = "its devices give it power; nothing waits for it to come up."
	case n.State == api.NodeUp && len(n.Groups) > 0:
		meaning += " It is up, and what it owns will be interrupted. `hactl node drain " + n.Name +
			"` moves it away without that."
	case n.State == api.NodeUp:
		meaning += " It is up."
	case len(n.Groups) > 0:
		meaning += " When a device confirms it, what it owned starts elsewhere without further waiting."
	}
	cmd.env.printItem("Meaning", meaning)
	losesVote := n.Voter && n.State == api.NodeUp && cmd.Action != "on"
	if left := st.Quorum.Alive - 1; losesVote && left == st.Quorum.Needed {
		cmd.env.printItem("Votes", "without it "+strconv.Itoa(left)+" of "+strconv.Itoa(st.Quorum.Voters)+
			" voters are up, and none of them may fail.")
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
				word = "fault"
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
