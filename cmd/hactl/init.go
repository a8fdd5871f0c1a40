package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// initCmd implements `hactl init`, which creates the CA, the gossip key and the first node of a cluster.
type initCmd struct {
	env        *env
	setup      nodeSetup
	Cluster    string
	SetupToken *pki.SetupToken // It is nil unless the other nodes join with a setup token.
}

func initCommand(e *env) *cli.Command {
	return &cli.Command{Name: "init", Usage: "Create a new cluster with this machine as its first node",
		Description: "Creates the certificate authority (CA), the certificate of this node, the gossip key and " +
			"had.toml. If had was installed from a package, the command also enables and starts the service. " +
			"Otherwise, run `had install --now` afterwards.\n\n" +
			"If you repeat the command with the same options, it succeeds and keeps the existing node. " +
			"It never overwrites the files of a node.\n\n" +
			"With a setup token, the command creates the cluster only when all other nodes that the token names are " +
			"running `hactl join`. It waits for 10 minutes, or for --timeout.",
		UsageText: "hactl init --cluster idm --address 10.0.0.11\n" +
			"hactl init --cluster idm --name tomcat1 -a 10.0.0.11 --token-file setup.txt",
		Flags: slices.Concat([]cli.Flag{&cli.StringFlag{Name: "cluster", Usage: "Set the `NAME` of the new cluster (required)"}},
			tokenFlags("Admit the nodes of the setup `TOKEN`, which \"hactl token prepare\" creates"), setupFlags()),
		Action: withoutArgs(func(c *cli.Context) error {
			cmd := &initCmd{env: e, Cluster: c.String("cluster")}
			if cmd.Cluster == "" {
				return usagef("add --cluster NAME", "the new cluster needs a name")
			}
			if err := config.CheckName(cmd.Cluster); err != nil {
				return usagef("choose another name with --cluster", "invalid cluster name: %v", err)
			}
			token, err := readTokenText(c, e.In)
			if err != nil {
				return err
			}
			if token != "" {
				if cmd.SetupToken, err = parseSetupToken(c, token); err != nil {
					return err
				}
			}
			if cmd.setup, err = parseNodeSetup(c, readList(c, "address")); err != nil {
				return err
			}
			return cmd.run(c.Context)
		})}
}

func (cmd *initCmd) run(ctx context.Context) error {
	plan, err := lifecycle.PlanInit(cmd.setup.Setup, cmd.Cluster, cmd.SetupToken, cmd.env.Now())
	if err != nil {
		return err
	}
	id := plan.Identity
	if plan.Exists {
		return cmd.env.finishRepeatedSetup(ctx, cmd.setup, id)
	}

	if len(plan.Awaited) > 0 && !cmd.env.JSON {
		cmd.env.progressf("waiting: the cluster is created when these nodes run `hactl join`: %s", strings.Join(plan.Awaited, ", "))
	}
	waitCtx, cancel := cmd.env.withTimeout(ctx, setupTimeout)
	defer cancel()
	if err := plan.Commit(waitCtx); err != nil {
		return err
	}

	agentStarted, err := cmd.setup.startAgent(ctx)
	if err != nil {
		return err
	}
	if cmd.SetupToken != nil {
		return cmd.finishWithSetupToken(waitCtx, id, agentStarted)
	}
	result := newSetupResult(id, cmd.setup.ConfigPath(), cmd.setup.Node.DataDir)
	if agentStarted {
		if result.JoinCommands, err = cmd.createJoinCommands(ctx); err != nil && !cmd.env.JSON {
			cmd.env.warnf("failed to create join tokens: %s", err.Error())
		}
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(result)
	}
	cmd.printNextSteps(id, agentStarted, result.JoinCommands)
	return nil
}

// finishWithSetupToken waits until the other nodes have joined, so that the next command can apply a configuration.
func (cmd *initCmd) finishWithSetupToken(ctx context.Context, id identity.Identity, agentStarted bool) error {
	next := "The other nodes join when had runs on this node. To start had, run as " + text.AdminAccount + ": had install --now"
	if agentStarted {
		cmd.env.Socket = cmd.setup.Node.Socket
		if _, _, err := cmd.env.waitForGoal(ctx, allRespondGoal(cmd.SetupToken.Nodes())); err != nil {
			return fmt.Errorf("the cluster was created, but it is incomplete: %w", err)
		}
		next = "All nodes have joined. To check the cluster, run: hactl status"
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(newSetupResult(id, cmd.setup.ConfigPath(), cmd.setup.Node.DataDir))
	}
	cmd.env.printf("Created cluster %s with its first node, %s.\n%s\n", cmd.Cluster, id.Name, next)
	return nil
}

// joinTokenTTL is how long the join commands that init prints are valid.
const joinTokenTTL = time.Hour

// createJoinCommands requests tokens from the new agent, and returns the commands with which one member and one witness
// can join.
func (cmd *initCmd) createJoinCommands(ctx context.Context) (map[cluster.Role]string, error) {
	cmd.env.Socket = cmd.setup.Node.Socket
	cmd.env.ElectionTimeout = firstElectionTimeout
	commands := map[cluster.Role]string{}
	for _, role := range []cluster.Role{cluster.RoleMember, cluster.RoleWitness} {
		command, err := cmd.env.createJoinCommand(ctx, cmd.setup.RaftAddresses()[0], role)
		if err != nil {
			return nil, err
		}
		commands[role] = command
	}
	return commands, nil
}

// createJoinCommand requests a token, and returns the command with which a node joins through the member at address.
func (e *env) createJoinCommand(ctx context.Context, address string, role cluster.Role) (string, error) {
	member := strings.TrimSuffix(address, fmt.Sprintf(":%d", config.DefaultNode().Port))
	if strings.HasPrefix(member, "[") {
		member = `"` + address + `"` // A shell would treat the brackets of an IPv6 address as a pattern.
	}
	reply, err := e.sendWithTimeout(ctx, firstElectionTimeout, api.TokenRequest{Role: role, TTL: joinTokenTTL})
	if err != nil {
		return "", err
	}
	roleFlag := ""
	if role == cluster.RoleWitness {
		roleFlag = " --role witness"
	}
	return fmt.Sprintf("hactl join %s%s --token %s", member, roleFlag, reply.Token), nil
}

// firstElectionTimeout is how long a new agent may take to elect itself.
const firstElectionTimeout = 30 * time.Second

func (cmd *initCmd) printNextSteps(id identity.Identity, agentStarted bool, joinCommands map[cluster.Role]string) {
	cmd.env.printf("Created cluster %s with its first node, %s.\n\nNext, run these commands as %s.\n", cmd.Cluster, id.Name,
		text.AdminAccount)
	count := 0
	printStep := func(label, command string) {
		count++
		cmd.env.printf("\n%d. %s\n\n     %s\n", count, wrap(label, 3, 3), command)
	}
	if !agentStarted {
		printStep("On this node, install and start the had service:", "had install --now")
	}
	const witnessPurpose = "The witness is a small third server that only votes. Without a witness, failover after a " +
		"server crash is not automatic. If you have no third server, use a file share or cloud storage instead: see " +
		"`hactl witness set --help`."
	if joinCommands == nil {
		printStep("On this node, create a join command for the second server, and run it on that server:", "hactl token")
		printStep("Do the same for the witness. "+witnessPurpose, "hactl token --role witness")
	} else {
		printStep("On the second server, join the cluster:", joinCommands[cluster.RoleMember])
		printStep("On the witness, join the cluster. "+witnessPurpose, joinCommands[cluster.RoleWitness])
	}
	printStep("On this node, protect your service. Give its "+text.Local.Choose("systemd unit", "service name")+
		" and an unused address for the virtual IP, for example:",
		"hactl protect "+text.Local.Choose("tomcat10", "Tomcat10")+" --address 10.0.0.5/24")
	if joinCommands != nil {
		cmd.env.printf("\n%s\n", wrap("Keep the tokens secret. Each token works once and expires in one hour. "+
			"To create another token, run `hactl token`.", 0, 0))
	}
}
