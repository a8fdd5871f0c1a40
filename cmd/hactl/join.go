package main

import (
	"context"
	"errors"
	"math"
	"net"
	"slices"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// joinCmd implements `hactl join`, which adds this machine to an existing cluster.
type joinCmd struct {
	env        *env
	setup      nodeSetup
	Member     string          // The host:port of any member.
	Token      pki.Token       // It is zero with a SetupToken.
	SetupToken *pki.SetupToken // It is nil for an ordinary join token.
	Wait       bool
}

func joinCommand(e *env) *cli.Command {
	return &cli.Command{Name: "join", Usage: "Add this machine to an existing cluster", ArgsUsage: "ADDRESS[:PORT]",
		Description: "ADDRESS is the address of any member. To get a token, run `hactl token` on a member. " +
			"A setup token from `hactl token prepare` also sets the role and implies --wait.\n\n" +
			"The private key is created on this machine and never leaves it. To replace a node under the same " +
			"name, use a token from `hactl token --rejoin NODE`. Prefer --token-file on a shared machine, " +
			"because other users can see --token in the process list.\n\n" +
			"If you repeat the command with the same options, it succeeds and keeps the existing node.",
		UsageText: "hactl join 10.0.0.11 --token-file token.txt --address 10.0.0.12 --wait\n" +
			"hactl join 10.0.0.11 --token - --address 10.0.0.13 --role witness",
		Flags: slices.Concat(tokenFlags("Join with `TOKEN`, which \"hactl token\" creates on a member"), setupFlags(),
			[]cli.Flag{&cli.BoolFlag{Name: "wait", Aliases: []string{"w"},
				Usage: "Retry until the member is up and its cluster has quorum, for 10 minutes or for --timeout"}}),
		Action: withArg("address of any member of the cluster", func(c *cli.Context, member string) error {
			cmd := &joinCmd{env: e, Member: withPort(member, config.DefaultNode().Port), Wait: c.Bool("wait")}
			if err := cmd.parseToken(c); err != nil {
				return err
			}
			timeout := defaultTimeout
			if cmd.Wait {
				timeout = setupTimeout
			}
			waitCtx, cancel := e.withTimeout(c.Context, timeout)
			defer cancel()
			addresses, err := cmd.ownAddresses(waitCtx, readList(c, "address"))
			if err != nil {
				return err
			}
			if cmd.setup, err = parseNodeSetup(c, addresses); err != nil {
				return err
			}
			return cmd.run(c.Context, waitCtx)
		})}
}

func (cmd *joinCmd) parseToken(c *cli.Context) error {
	token, err := readTokenText(c, cmd.env.In)
	switch {
	case err != nil:
		return err
	case token == "":
		return usagef("run `hactl token` on a member of the cluster, and pass the result with --token",
			"a join token is required")
	case pki.IsSetupToken(token):
		cmd.Wait = true // The first node admits no node before all have tried to join.
		cmd.SetupToken, err = parseSetupToken(c, token)
	default:
		cmd.Token, err = parseJoinToken(token)
	}
	return err
}

// ownAddresses returns the values of --address or, by default, the address from which this machine reaches the member.
func (cmd *joinCmd) ownAddresses(ctx context.Context, given []string) ([]string, error) {
	if len(given) > 0 {
		return given, nil
	}
	return retryJoinStep(ctx, cmd, func() ([]string, error) {
		addresses, err := sourceAddressFor(cmd.Member)
		if err != nil { // The name of the member may not be in DNS yet.
			return nil, api.Errorf(api.CodeUnreachable, "check the address of the member and the network settings of this machine",
				"cannot reach %s: %v", cmd.Member, err)
		}
		return addresses, nil
	})
}

// retryJoinStep retries step during an election. With --wait, it retries until ctx expires, and also while the member
// is unreachable.
func retryJoinStep[T any](ctx context.Context, cmd *joinCmd, step func() (T, error)) (T, error) {
	if !cmd.Wait {
		return retryUntilLeader(ctx, cmd.env, step)
	}
	ctx, cancel := retryContext(ctx, math.MaxInt64)
	defer cancel()
	progress := cmd.env.newProgress()
	progress.delay = 0
	for {
		result, err := step()
		failure, ok := errors.AsType[*api.Error](err)
		if !ok || !cmd.mayPassLater(failure) {
			return result, err
		}
		progress.show("waiting: " + failure.Message)
		if !clock.Sleep(ctx, 5*cmd.env.PollInterval) {
			return result, api.Errorf(api.CodeTimeout, failure.Hint, "stopped waiting to join: %s", failure.Message)
		}
	}
}

// mayPassLater reports whether waiting can help with a failed attempt to join.
func (cmd *joinCmd) mayPassLater(failure *api.Error) bool {
	if errors.Is(failure, pki.ErrOtherCA) {
		// A restarted `hactl init` has a new CA. With a setup token, the next attempt fetches and verifies that CA.
		return cmd.SetupToken != nil
	}
	return failure.Code == api.CodeUnreachable || failure.Retryable
}

// run joins the cluster. waitCtx limits the requests to the member, but not the start of the agent.
func (cmd *joinCmd) run(ctx, waitCtx context.Context) error {
	plan, err := lifecycle.PlanJoin(lifecycle.JoinOptions{Setup: cmd.setup.Setup, Member: cmd.Member, Token: cmd.Token,
		SetupToken: cmd.SetupToken, Version: version})
	if err != nil {
		return err
	}
	id, err := retryJoinStep(waitCtx, cmd, func() (identity.Identity, error) { return plan.Commit(waitCtx, cmd.env.Now()) })
	if err != nil {
		return err
	}
	if plan.Exists() {
		return cmd.env.finishRepeatedSetup(ctx, cmd.setup, id)
	}

	agentStarted, err := cmd.setup.startAgent(ctx)
	if err != nil {
		return err
	}
	if agentStarted {
		cmd.awaitFirstHeartbeat(ctx)
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(newSetupResult(id, cmd.setup.ConfigPath(), cmd.setup.Node.DataDir))
	}
	cmd.env.printf("This machine joined cluster %s as node %s (role: %s, address: %s).\n\n", sanitize(id.Cluster), id.Name,
		id.Role, cmd.setup.Node.Addresses[0])
	if agentStarted && id.Role == cluster.RoleMember {
		cmd.printExclusiveUnits(ctx)
	}
	instance := ""
	if cmd.setup.Instance != "" {
		instance = " --instance " + cmd.setup.Instance
	}
	if !agentStarted {
		cmd.env.printf("To start had, run as %s: had install --now%s\n", text.AdminAccount, instance)
	}
	cmd.env.printf("To check the cluster, run: hactl%s status\n", instance)
	return nil
}

// awaitFirstHeartbeat warns unless the cluster reaches the agent that has just started. The request to join has tested only
// the other direction.
func (cmd *joinCmd) awaitFirstHeartbeat(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, memberWaitTimeout)
	defer cancel()
	agent := api.NewSocketClient(cmd.setup.Node.Socket)
	defer agent.Close()

	name, progress := cmd.setup.Node.Name, cmd.env.newProgress()
	for {
		st, err := agent.Status(ctx)
		if self, missing := st.FindNode(name); err == nil && missing == nil && !st.Stale && self.Responds() {
			return
		}
		progress.show("waiting for the cluster to connect to " + name)
		if !cmd.env.waitForNextPoll(ctx) {
			cmd.env.warnf("%s", catalog.New(catalog.NoteJoining, "node", name, "addresses", cmd.setup.RaftAddresses(),
				"gossip", cmd.setup.GossipAddresses()).Explain(nil))
			return
		}
	}
}

// printExclusiveUnits names the services whose start at boot the agent disables when it receives the configuration.
func (cmd *joinCmd) printExclusiveUnits(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	agent := api.NewSocketClient(cmd.setup.Node.Socket)
	defer agent.Close()

	// The node has joined in any case, and the agent logs each unit that it disables.
	current, _ := agent.Config(ctx)
	parsed, _ := config.ParseCluster("cluster.toml", []byte(current.Text), config.Environment{AllowHiddenSecrets: true})
	for _, g := range parsed.Groups {
		for _, r := range g.Resources {
			if r.Exclusive && r.Spec.Unit != "" {
				cmd.env.printf("From now on, only the cluster starts %s here. had disables its start at boot.\n", sanitize(r.Spec.Unit))
			}
		}
	}
}

// sourceAddressFor returns the local address from which this machine connects to member, or nil if there is none that
// other machines could reach.
func sourceAddressFor(member string) ([]string, error) {
	conn, err := net.DialTimeout("udp", member, defaultTimeout) // This only selects a route and sends no packet.
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if local, ok := conn.LocalAddr().(*net.UDPAddr); ok && local.IP.IsGlobalUnicast() {
		return []string{local.IP.String()}, nil
	}
	return nil, nil
}
