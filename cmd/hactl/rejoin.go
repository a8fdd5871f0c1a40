package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// rejoinCmd implements `hactl node rejoin`, which gives this node a new identity and an empty store.
type rejoinCmd struct {
	env    *env
	Member string    // The host:port of a member. The default is all known members.
	Token  pki.Token // If it is zero, the old certificate is used to request a token.
	Yes    bool

	plan     *lifecycle.RejoinPlan
	identity identity.Identity // The new one.
}

func rejoinCommand(e *env) *cli.Command {
	return &cli.Command{Name: "rejoin", Usage: "Rejoin the cluster after this node has lost its data",
		ArgsUsage: "[ADDRESS[:PORT]]",
		Description: "Run this command on the affected node. ADDRESS is the address of any other member. You need a " +
			"token only if the certificate of this node is lost or no longer valid. Asks for confirmation.\n\n" +
			"The node keeps its name and gets a new certificate. Its old files are moved to " +
			"before-rejoin-TIME in the data directory. The other nodes must have quorum. If had is not " +
			"installed as a service, stop had first.",
		UsageText: "hactl node rejoin\nhactl node rejoin 10.0.0.11 --token-file token.txt",
		Flags:     append(tokenFlags("Rejoin with `TOKEN`, which \"hactl token --rejoin NODE\" creates on a member"), yesFlag()),
		Action: func(c *cli.Context) error {
			v := &rejoinCmd{env: e, Yes: c.Bool("yes")}
			if c.Args().Present() {
				addr, err := oneArg(c, "address of any other member")
				if err != nil {
					return err
				}
				v.Member = withPort(addr, config.DefaultNode().Port)
			}
			var err error
			if v.Token, err = readToken(c, e.In); err != nil {
				return err
			}
			return v.run(c.Context)
		}}
}

// ask shows the plan and asks for confirmation.
func (cmd *rejoinCmd) ask(ctx context.Context, local lifecycle.StoppedNode) (err error) {
	cmd.plan, err = lifecycle.PlanRejoin(local, lifecycle.RejoinOptions{Member: cmd.Member, Token: cmd.Token, Version: version,
		AttemptTimeout: cmd.env.Timeout}, cmd.env.Now())
	if err != nil {
		return err
	}
	if !cmd.env.JSON {
		cmd.printPlan(local, cmd.plan.BackupDir, cmd.Token.ID != "")
	}
	if cmd.Yes {
		return nil
	}
	cmd.env.needsWholeWord = true
	return cmd.env.confirm(ctx)
}

// commit replaces the identity of the node.
func (cmd *rejoinCmd) commit(ctx context.Context, local lifecycle.StoppedNode) (err error) {
	ctx, cancel := cmd.env.withTimeout(ctx, lifecycle.RejoinTimeout)
	defer cancel()
	cmd.plan.Node = local
	cmd.identity, err = cmd.plan.Commit(ctx, func() {
		if !cmd.env.JSON {
			cmd.env.progressf("waiting: the other nodes have blocked this machine for up to one minute, because " +
				"they rejected its agent too many times")
		}
	})
	return err
}

func (cmd *rejoinCmd) run(ctx context.Context) error {
	running, err := cmd.env.runRepair(ctx, cmd)
	if err != nil {
		return err
	}
	local, id, backupDir := cmd.plan.Node, cmd.identity, cmd.plan.BackupDir
	if running && !cmd.env.JSON {
		cmd.env.printf("\nNode %s has rejoined cluster %s, and had is running. Check it with `hactl status`.\nThe "+
			"previous files are in %s.\n",
			id.Name, sanitize(id.Cluster), backupDir)
		return nil
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(newSetupResult(id, cmd.env.Config, local.Config.DataDir))
	}
	cmd.env.printf("\nNode %s of cluster %s has a new identity.\nThe previous files are in %s.\n\nNext, run these "+
		"commands on this node as %s:\n  %s\n  hactl status\n\n%s\n", id.Name, sanitize(id.Cluster), backupDir, text.AdminAccount,
		text.EnableAgentCommand(lifecycle.ServiceName(cmd.env.Config)),
		wrap("The node then receives the cluster state from the other nodes. You can delete the previous files when "+
			"you no longer need them for troubleshooting.", 0, 0))
	return nil
}

func (cmd *rejoinCmd) printPlan(local lifecycle.StoppedNode, backupDir string, byToken bool) {
	cmd.env.printItem("Node", fmt.Sprintf("%s (%s) of cluster %s", local.Identity.Name, local.Identity.Role,
		cmp.Or(local.Identity.Cluster, "?")))
	cmd.env.printItem("Store", local.DescribeStore())
	meaning := "The node has lost its Raft store, including the record of its votes. With its previous identity it " +
		"could overturn decisions of the cluster, so it must rejoin with a new identity. It then receives the " +
		"complete cluster state from the other nodes."
	if local.StoreErr == nil {
		meaning = "The node was removed, or quorum was forced without it, or it needs a new key. Its local state may " +
			"conflict with the cluster's state, so it must rejoin with a new identity. It then receives the complete " +
			"cluster state from the other nodes."
	}
	if local.Identity.Diverged {
		meaning = fmt.Sprintf("A member was reverted to a snapshot, and the cluster has continued with the state of %s. This "+
			"node receives that state. Changes that only this node has stored will not be in effect. Its configuration is "+
			"version %d, applied on %s.", sanitize(local.Identity.SupersededBy), local.Store.State.ConfigVersion,
			local.Store.State.ConfigAt.Local().Format(time.DateTime))
	}
	cmd.env.printItem("Reason", meaning)
	proof := "the previous certificate"
	if byToken {
		proof = "the token"
	}
	cmd.env.printItem("Steps", "1. The cluster removes the vote of the previous identity and revokes its certificate.")
	cmd.env.printItem("", "2. The cluster admits a new identity with the same name, authorized by "+proof+".")
	cmd.env.printItem("", "3. The previous files are moved to "+backupDir+
		". Nothing is deleted.")
	cmd.env.warnOfRestart(local)
}
