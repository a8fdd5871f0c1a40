package main

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/lifecycle"
	"hacluster/raft"
)

// forceQuorumCmd implements `hactl cluster force-quorum`, which makes this node the only voter after quorum is lost
// permanently.
type forceQuorumCmd struct {
	env         *env
	Lost        []string // The lost nodes. If it is empty, the user is prompted.
	SkipPrompts bool     // Skip all confirmations.
	AllowStale  bool     // Proceed even if this node's log may not be the latest.

	node      lifecycle.StoppedNode // The node before quorum was forced.
	backupDir string
}

func forceQuorumCommand(e *env) *cli.Command {
	return &cli.Command{Name: "force-quorum", Usage: "Continue with this node alone after quorum is permanently lost",
		Description: "Warning: If a lost node is still running, this command causes a split brain. Power off the lost " +
			"nodes first.\n\nRun this command on a surviving member. Asks for confirmation. With --yes, you must " +
			"also use --lost, unless the cluster has no other node.\n\n" +
			"Choose the survivor with the latest data. The certificates of all other nodes are revoked, and " +
			"those nodes must run `hactl node rejoin` to return. If had is not installed as a service, stop " +
			"had first.",
		UsageText: "hactl cluster force-quorum\nhactl cluster force-quorum --lost tomcat2,witness --yes",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "lost", Usage: "Declare `NODES`, separated by commas, as permanently lost"},
			&cli.BoolFlag{Name: "force", Usage: "Continue even if another surviving node has newer data. That data is lost"},
			yesFlag(),
		},
		Action: withoutArgs(func(c *cli.Context) error {
			v := &forceQuorumCmd{env: e, Lost: parseNameList(c.String("lost")), SkipPrompts: c.Bool("yes"),
				AllowStale: c.Bool("force")}
			return v.run(c.Context)
		})}
}

func (cmd *forceQuorumCmd) run(ctx context.Context) error {
	started, err := cmd.env.runRepair(ctx, cmd)
	if err != nil {
		return err
	}
	return cmd.printNextSteps(ctx, cmd.node, cmd.backupDir, started)
}

func (cmd *forceQuorumCmd) survey(ctx context.Context, local lifecycle.StoppedNode) (lifecycle.Survey, error) {
	surveyCtx, cancel := cmd.env.withTimeout(ctx, 5*time.Second)
	defer cancel()
	survey, err := lifecycle.SurveyCluster(surveyCtx, local, cmd.AllowStale)

	// After Ctrl-C, every node appears to be unreachable.
	if ctx.Err() != nil {
		return lifecycle.Survey{}, errNoAnswer
	}
	return survey, err
}

func (cmd *forceQuorumCmd) ask(ctx context.Context, local lifecycle.StoppedNode) error {
	survey, err := cmd.survey(ctx, local)
	if err != nil {
		return err
	}
	return cmd.confirmSurvey(ctx, survey)
}

// confirmSurvey shows the state of the nodes, asks which nodes are lost, and has the user confirm the plan.
func (cmd *forceQuorumCmd) confirmSurvey(ctx context.Context, survey lifecycle.Survey) error {
	cmd.env.needsWholeWord = true
	local := survey.Node
	if !cmd.env.JSON {
		cmd.printNodeLogs(local, survey.Peers)
	}
	if err := survey.CheckQuorumIsLost(); err != nil {
		return err
	}

	prompt := cmd.env.newPrompter()
	if err := cmd.determineLostNodes(ctx, prompt, survey); err != nil {
		return err
	}
	plan, err := lifecycle.PlanForceQuorum(survey, cmd.Lost)
	if err != nil {
		return err
	}

	cmd.env.warnOfRestart(local)
	if len(survey.Peers) == 0 {
		return cmd.confirmAlone(ctx, prompt, local)
	}
	if plan.HasLatestLog && !cmd.env.JSON {
		cmd.env.printItem("State", "No surviving node has newer cluster state than "+local.Identity.Name+
			". Changes that were stored only on the lost nodes will be lost.")
		cmd.env.printf("\n")
	}
	for _, c := range local.ListCompleteCopies() {
		if !cmd.env.JSON {
			cmd.env.printItem("Files", fmt.Sprintf("Group %s continues with this node's copy of %s, which is %s old. Users lose any later changes.",
				c.Group, c.Path, timefmt.Duration(c.Age.Round(time.Second))))
			cmd.env.printf("\n")
		}
	}
	if voter := local.OtherSoleVoter(); voter != "" {
		return cmd.confirmPoweredOff(ctx, prompt, voter)
	}
	return cmd.confirmRisks(ctx, prompt, local)
}

func (cmd *forceQuorumCmd) commit(ctx context.Context, local lifecycle.StoppedNode) error {
	survey, err := cmd.survey(ctx, local)
	if err != nil {
		return err
	}
	plan, err := lifecycle.PlanForceQuorum(survey, cmd.Lost)
	if err != nil {
		return err
	}
	cmd.node = local
	cmd.backupDir, err = plan.Commit(cmd.env.Now())
	return err
}

// determineLostNodes fills in Lost if --lost was not given. It prompts unless the only voter is lost, or the cluster
// has no other node. A witness store is a voter but not a node, so it is never declared lost.
func (cmd *forceQuorumCmd) determineLostNodes(ctx context.Context, prompt *prompter, survey lifecycle.Survey) error {
	if len(cmd.Lost) > 0 || len(survey.Peers) == 0 {
		return nil
	}
	if cmd.SkipPrompts {
		return usagef("name the lost nodes with --lost", "--yes requires --lost")
	}
	cmd.Lost = survey.PresumedLost()
	if len(cmd.Lost) == 0 {
		text, err := prompt.readLine(ctx, "Which nodes are permanently lost? Enter their names, separated by commas:",
			"--lost NODES --yes")
		if err != nil {
			return err
		}
		cmd.Lost = parseNameList(text)
	}
	return nil
}

// confirmPoweredOff asks the single question that is needed after the only voter has crashed.
func (cmd *forceQuorumCmd) confirmPoweredOff(ctx context.Context, prompt *prompter, voter string) error {
	if !cmd.env.JSON {
		cmd.env.printf("%s\n",
			wrap(fmt.Sprintf("Warning: This node cannot detect whether %s is powered off or only unreachable. Only "+
				"your confirmation prevents a split brain. If %[1]s is running or paused, or boots while it cannot "+
				"reach this node, both nodes may use the virtual IP and run the exclusive services.", voter), 0, 0))
	}
	if cmd.SkipPrompts {
		return nil
	}
	return prompt.confirm(ctx, fmt.Sprintf("Have you checked that %s is powered off?", voter),
		"--lost "+strings.Join(cmd.Lost, ",")+" --yes")
}

// confirmAlone has the user confirm the command in a cluster that has no other node.
func (cmd *forceQuorumCmd) confirmAlone(ctx context.Context, prompt *prompter, local lifecycle.StoppedNode) error {
	if !cmd.env.JSON && slices.ContainsFunc(local.Store.Servers, raft.Server.IsWitnessStore) {
		cmd.env.printf("%s\n", wrap("The cluster has no other node, but the witness store still has a vote. This command "+
			"removes that vote, so that "+local.Identity.Name+" has quorum without the store.", 0, 0))
	}
	if cmd.SkipPrompts {
		return nil
	}
	return confirmClusterName(ctx, prompt, local.Identity.Cluster)
}

// printNodeLogs lists the nodes with the last entries in their logs.
func (cmd *forceQuorumCmd) printNodeLogs(local lifecycle.StoppedNode, others []lifecycle.Peer) {
	cmd.env.printItem("Cluster", local.Identity.Cluster+" (as last known to node "+local.Identity.Name+")")
	cmd.env.printf("\n")
	t := table{head: []string{"NODE", "VOTER", "STATE", "RAFT LOG"}}
	t.add(local.Identity.Name, yesNo(local.IsVoter()), "this node", lifecycle.DescribePosition(local.Store.Position))
	for _, h := range others {
		reachability := "unreachable"
		if h.LiveAddress != "" {
			reachability = "port open, no status"
		}
		if h.Status != nil {
			reachability = "reachable"
		}
		logPosition := ""
		if p, ok := h.Position(); ok {
			logPosition = lifecycle.DescribePosition(p)
		}
		t.add(h.Name, yesNo(h.Voter), reachability, logPosition)
	}
	cmd.env.printTable(t)
	if n := len(local.Store.State.Events); n > 0 {
		e := local.Store.State.Events[n-1]
		cmd.env.printf("\n")
		cmd.env.printItem("Event", "The latest event on this node: "+e.Time.In(cmd.env.Zone).Format(time.DateTime)+" "+e.Reason.Message.String())
	}
	cmd.env.printf("\n")
}

// confirmRisks has the user confirm the conditions that hactl cannot verify.
func (cmd *forceQuorumCmd) confirmRisks(ctx context.Context, prompt *prompter, local lifecycle.StoppedNode) error {
	if cmd.SkipPrompts {
		return nil
	}
	const flags = "--yes"
	cmd.env.printf("%s\n", wrap("Warning: If the lost nodes are started with their current disks and can reach each "+
		"other, they may form their own quorum. This causes a split brain: both clusters run the same groups and use "+
		"the same virtual IPs. This node cannot detect that.", 0, 0))
	question := "Are %s powered off, and will they never be started with their current disks?"
	if len(cmd.Lost) == 1 {
		question = "Is %s powered off, and will it never be started with its current disk?"
	}
	if len(cmd.Lost) > 0 {
		if err := prompt.confirm(ctx, fmt.Sprintf(question, strings.Join(cmd.Lost, ", ")), flags); err != nil {
			return err
		}
	}
	var owned []string
	for _, g := range slices.Sorted(maps.Keys(local.Store.State.Groups)) {
		if owner := local.Store.State.Groups[g].Owner; owner != "" && owner != local.Identity.Name {
			owned = append(owned, g+" (on "+owner+")")
		}
	}
	if len(owned) > 0 {
		cmd.env.printf("\n%s\n", wrap("Groups owned by other nodes: "+strings.Join(owned, ", ")+
			". They start on this node when the leases of their owners have expired. If they are still running on "+
			"those nodes, they will run on two nodes at the same time.", 0, 0))
		if err := prompt.confirm(ctx, "Are you sure that these groups are no longer running on the lost nodes?", flags); err != nil {
			return err
		}
	}
	return confirmClusterName(ctx, prompt, local.Identity.Cluster)
}

// confirmClusterName has the user type the name of the cluster as the last confirmation.
func confirmClusterName(ctx context.Context, prompt *prompter, want string) error {
	name, err := prompt.readLine(ctx, "\nThis cannot be undone. To continue, type the name of the cluster:", "--yes")
	if err != nil {
		return err
	}
	if name != want {
		return refusef("run the command again", "%q is not %q; nothing was changed", name, want)
	}
	return nil
}

// forceQuorumResult is the JSON output of `cluster force-quorum`.
type forceQuorumResult struct {
	Cluster   string   `json:"cluster"`
	Node      string   `json:"node"`
	Lost      []string `json:"lost"`
	Rejoin    []string `json:"rejoin"`     // All other nodes. Their certificates are now invalid.
	BackupDir string   `json:"backup_dir"` // The directory with the previous state.
	// Tokens holds each node's token for `hactl node rejoin`. It is set only if the command started the
	// agent.
	Tokens map[string]string `json:"tokens,omitempty"`
}

// rejoinDays is how long the tokens of a forced quorum are valid: a server may have to be repaired first.
const rejoinDays = 7

// rejoinTokens returns a token for each node, or nil if the agent fails to create one.
func (cmd *forceQuorumCmd) rejoinTokens(ctx context.Context, nodes []string) map[string]string {
	tokens := map[string]string{}
	for _, name := range nodes {
		req := api.TokenRequest{Rejoin: name, TTL: rejoinDays * 24 * time.Hour}
		reply, err := callAgent(ctx, cmd.env, defaultTimeout, func(c *api.Client, ctx context.Context) (api.Reply, error) {
			for { // The agent has just started and must first open its socket and elect itself.
				reply, err := c.Write(ctx, req)
				if err == nil || !cmd.env.waitForNextPoll(ctx) {
					return reply, err
				}
			}
		})
		if err != nil {
			cmd.env.warnf("failed to create a rejoin token for %s: %v", name, err)
			return nil
		}
		tokens[name] = reply.Token
	}
	return tokens
}

// describeTakeoverDelay describes how long a newly started agent waits before it takes over the groups of lost nodes.
func describeTakeoverDelay(st cluster.State) string {
	const expired = "when the old leases have expired"
	c, err := config.ParseApplied(st)
	if err != nil {
		return expired
	}
	return fmt.Sprintf("after about %.0f seconds, %s", math.Ceil(c.Timing.Longest.Seconds()), expired)
}

func (cmd *forceQuorumCmd) printNextSteps(ctx context.Context, local lifecycle.StoppedNode, backupDir string, started bool) error {
	out := forceQuorumResult{Cluster: local.Identity.Cluster, Node: local.Identity.Name, Lost: append([]string{}, cmd.Lost...),
		Rejoin: []string{}, BackupDir: backupDir}
	for _, name := range slices.Sorted(maps.Keys(local.Store.State.Nodes)) {
		if name != local.Identity.Name {
			out.Rejoin = append(out.Rejoin, name)
		}
	}
	if started {
		out.Tokens = cmd.rejoinTokens(ctx, out.Rejoin)
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(out)
	}
	if out.Tokens != nil {
		cmd.env.printf("\n%s is now the only voter.\nThe groups start %s.\nRun `hactl status` to follow the progress.\n"+
			"The previous state is in %s.\n", local.Identity.Name, describeTakeoverDelay(local.Store.State), backupDir)
		for _, name := range out.Rejoin {
			cmd.env.printf("\nWhen %s is back, run this command on it within %d days. Keep the token secret.\n  hactl "+
				"node rejoin --token %s\n", name, rejoinDays, out.Tokens[name])
		}
		if local.OtherSoleVoter() == "" && len(out.Rejoin) > 1 {
			cmd.env.printf("\nWarning: Do not start had on these nodes before they rejoin. Together they\ncould form a second cluster.\n")
		}
		return nil
	}
	member := "ADDRESS"
	if len(local.Config.Addresses) > 0 {
		member = local.Config.Addresses[0]
	}
	cmd.env.printf("\nNode %s is now the only voter of cluster %s.\nThe previous state is in %s.\n\nNext steps:\n", local.Identity.Name,
		sanitize(local.Identity.Cluster), backupDir)
	cmd.env.printf("  1. On this node, run as %s:  %s; hactl status\n", text.AdminAccount, text.StartCommand("had"))
	cmd.env.printf("     The groups start %s.\n", describeTakeoverDelay(local.Store.State))
	if len(out.Rejoin) == 0 {
		cmd.env.printf("  2. A single node has no redundancy. To add a node, run:  hactl token\n")
		return nil
	}
	cmd.env.printf("  2. A single node has no redundancy. Rejoin the other nodes, with had stopped:\n")
	for _, name := range out.Rejoin {
		cmd.env.printf("       on this node:  hactl token --rejoin %s\n       on %s:  hactl node rejoin %s --token TOKEN\n",
			name, name, member)
	}
	cmd.env.printf("     To remove a node that is permanently lost:  hactl node remove NODE\n")
	if voter := local.OtherSoleVoter(); voter != "" {
		cmd.env.printf("  3. Start %s only with its network connected.\n", voter)
		return nil
	}
	cmd.env.printf("  3. Do not start had on those nodes before they rejoin, because together they\n     could form a " +
		"second cluster. Disable the service so that a boot does not\n     start it.\n")
	return nil
}
