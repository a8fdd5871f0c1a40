package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/raft"
)

// forceQuorumCmd implements `hactl cluster force-quorum`, which makes this node the only voter after quorum is lost
// permanently.
type forceQuorumCmd struct {
	env         *env
	Lost        []string // The lost nodes. If it is empty, the user is prompted.
	SkipPrompts bool     // Skip all confirmations.
	AllowStale  bool     // Proceed even if this node's log may not be the latest.
}

func forceQuorumCommand(e *env) *cli.Command {
	return &cli.Command{Name: "force-quorum", Usage: "Continue with this node alone after quorum is permanently lost",
		Description: "Warning: If a lost node is still running, this command causes a split brain. Power off the lost " +
			"nodes first.\n\nRun this command on a surviving member. Asks for confirmation. With --yes, you must " +
			"also use --lost.",
		UsageText: "hactl cluster force-quorum\nhactl cluster force-quorum --lost tomcat2,witness --yes",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "lost", Usage: "Declare `NODES`, separated by commas, as permanently lost"},
			&cli.BoolFlag{Name: "force", Usage: "Continue even if another surviving node has newer data. That data is lost"},
			yesFlag(),
		},
		Action: withoutArgs(func(c *cli.Context) error {
			v := &forceQuorumCmd{env: e, Lost: parseNameList(c.String("lost")), SkipPrompts: c.Bool("yes"),
				AllowStale: c.Bool("force")}
			if v.SkipPrompts && len(v.Lost) == 0 {
				return usagef("name the lost nodes with --lost", "--yes requires --lost")
			}
			return v.run(c.Context)
		})}
}

func (cmd *forceQuorumCmd) run(ctx context.Context) error {
	var local nodeFiles
	var backupDir string
	started, err := cmd.env.withAgentStopped(ctx, func() (err error) {
		if local, err = cmd.env.inspectNodeFiles(ctx); err != nil {
			return err
		}
		if err := cmd.checkAndConfirm(ctx, local); err != nil {
			return err
		}
		backupDir, err = cmd.rewriteState(local)
		return err
	})
	if err != nil {
		return err
	}
	return cmd.printNextSteps(ctx, local, backupDir, started)
}

// checkAndConfirm verifies that forcing quorum on this node is necessary, and has the user confirm it.
func (cmd *forceQuorumCmd) checkAndConfirm(ctx context.Context, local nodeFiles) error {
	switch {
	case local.storeErr != nil:
		return refusef("use another survivor. If there is none, the cluster is lost: "+
			"`hactl init` and `hactl apply` make a new one", "this node cannot go on: %s", local.describeStore())
	case local.id.Role == cluster.RoleWitness:
		return refusef("use a member that survived. If there is none, `hactl init` and `hactl apply` make a new cluster, "+
			"with which this witness can `hactl join`", "a witness never leads, so it cannot go on alone")
	case local.cred == nil:
		return refusef("restore the files named in "+cmd.env.Config, "the certificate of this node cannot be read")
	}
	if err := cmd.checkStateIsCurrent(local); err != nil {
		return err
	}
	others := cmd.queryPeers(ctx, local)
	if !cmd.env.JSON {
		cmd.printNodeLogs(local, others)
	}
	if err := cmd.checkQuorumIsLost(local, others); err != nil {
		return err
	}
	prompt := cmd.env.newPrompter()
	if err := cmd.determineLostNodes(ctx, prompt, local, others); err != nil {
		return err
	}
	if err := cmd.checkLostNodes(local, others); err != nil {
		return err
	}
	if err := cmd.checkLogIsLatest(local, others); err != nil {
		return err
	}
	if voter := local.otherSoleVoter(); voter != "" {
		return cmd.confirmPoweredOff(ctx, prompt, voter)
	}
	return cmd.confirmRisks(ctx, prompt, local)
}

// determineLostNodes fills in Lost if --lost was not given. It prompts unless the only voter is lost.
func (cmd *forceQuorumCmd) determineLostNodes(ctx context.Context, prompt *prompter, local nodeFiles,
	others []peerReport) error {
	if voter := local.otherSoleVoter(); voter != "" && len(cmd.Lost) == 0 {
		for _, h := range others {
			if h.Name == voter || h.Status == nil {
				cmd.Lost = append(cmd.Lost, h.Name)
			}
		}
	}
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
			wrap(fmt.Sprintf("Warning: This node cannot tell whether %s is off or only unreachable. Only your "+
				"confirmation prevents a split brain. If %[1]s is running or paused, or boots while it cannot reach this node, "+
				"both nodes may answer for the virtual IP and run the exclusive services.", voter), 0, 0))
	}
	if cmd.SkipPrompts {
		return nil
	}
	return prompt.confirm(ctx, fmt.Sprintf("Have you checked that %s is powered off?", voter),
		"--lost "+strings.Join(cmd.Lost, ",")+" --yes")
}

// printNodeLogs lists the nodes with the last entries in their logs.
func (cmd *forceQuorumCmd) printNodeLogs(local nodeFiles, others []peerReport) {
	cmd.env.printItem("Cluster", local.id.Cluster+", as node "+local.id.Name+" knows it")
	cmd.env.printf("\n")
	t := table{head: []string{"NODE", "VOTE", "HERE", "LOG"}}
	t.add(local.id.Name, yesNo(local.isVoter()), "this node", describePosition(local.store.Position))
	for _, h := range others {
		reachability := "does not answer"
		if h.LiveAddress != "" {
			reachability = "something answers"
		}
		if h.Status != nil {
			reachability = "answers"
		}
		logPosition := ""
		if p, ok := h.position(); ok {
			logPosition = describePosition(p)
		}
		t.add(h.Name, yesNo(h.Voter), reachability, logPosition)
	}
	cmd.env.printTable(t)
	if n := len(local.store.State.Events); n > 0 {
		e := local.store.State.Events[n-1]
		cmd.env.printf("\n")
		cmd.env.printItem("Newest", "that this node knows of: "+e.Time.In(cmd.env.Zone).Format(time.DateTime)+" "+e.Reason.Message.String())
	}
	cmd.env.printf("\n")
}

func describePosition(p raft.Position) string {
	return fmt.Sprintf("entry %d of term %d, %d applied", p.Index, p.Term, p.Applied)
}

// checkStateIsCurrent rejects a node whose copy of the cluster state may be stale.
func (cmd *forceQuorumCmd) checkStateIsCurrent(local nodeFiles) error {
	switch {
	case local.store.State.Nodes[local.id.Name].ID != local.id.NodeID:
		return refusef("use another survivor", "this node has not received the state since it joined")
	case !local.isVoter() && !cmd.AllowStale && local.otherSoleVoter() == "":
		return refusef("use a member that survived and has a vote; if there is none, add --force",
			"this node has no vote, its copy of the state may be old")
	}
	return nil
}

// checkQuorumIsLost returns an error if the cluster has quorum, or would have it once this node starts.
func (cmd *forceQuorumCmd) checkQuorumIsLost(local nodeFiles, others []peerReport) error {
	voters, alive := 0, 0
	if local.isVoter() {
		alive++
	}
	for _, s := range local.store.Servers {
		if s.Voter {
			voters++
		}
	}
	for _, h := range others {
		if h.Status != nil && h.Status.Leader != "" {
			return refusef("start this one: `"+text.StartCommand("had")+"`",
				"the cluster has its quorum: %s says that %s leads", h.Name, h.Status.Leader)
		}
		if h.Voter && h.Status != nil {
			alive++
		}
	}
	if need := voters/2 + 1; alive >= need && local.id.SupersededBy == "" {
		return refusef("start this one: `"+text.StartCommand("had")+"`",
			"nothing is to be forced: with this node %d of %d voters are there, %d are needed", alive, voters, need)
	}
	return nil
}

// checkLostNodes verifies that the nodes that are declared lost are unreachable, and that all others respond.
func (cmd *forceQuorumCmd) checkLostNodes(local nodeFiles, others []peerReport) error {
	for _, name := range cmd.Lost {
		i := slices.IndexFunc(others, func(h peerReport) bool { return h.Name == name })
		switch {
		case name == local.id.Name:
			return refusef("name the others", "%s is this node", name)
		case i < 0:
			return refusef("the other nodes are: "+strings.Join(slices.Sorted(maps.Keys(local.store.State.Nodes)), ", "),
				"%s is not a node of this cluster", name)
		case others[i].LiveAddress != "":
			return refusef("bring it back into the cluster: start had there, or fix its network; "+
				"if that is another machine now, or a stolen one, keep this node from reaching it",
				"%s is not gone: something answers at %s", name, others[i].LiveAddress)
		}
	}
	for _, h := range others {
		if !slices.Contains(cmd.Lost, h.Name) && h.Status == nil {
			return refusef("start had there, so that its state can be compared with the one here; "+
				"or name it as lost too, if it is", "%s is not named as lost, but does not tell its state: %v", h.Name, h.Err)
		}
	}
	return nil
}

// checkLogIsLatest returns an error if another survivor has a newer log, unless the user accepts that.
func (cmd *forceQuorumCmd) checkLogIsLatest(local nodeFiles, others []peerReport) error {
	best, at := local.id.Name, local.store.Position
	for _, h := range others {
		if p, ok := h.position(); ok && p.Compare(at) > 0 {
			best, at = h.Name, p
		}
	}
	if best == local.id.Name {
		if !cmd.env.JSON {
			cmd.env.printItem("State", "No surviving node has newer cluster state than "+best+
				". Changes that were stored only on "+
				"the lost nodes will be lost.")
			cmd.env.printf("\n")
		}
		return nil
	}
	if cmd.AllowStale {
		return nil
	}
	instead := "run this on " + best + " instead"
	if local.store.State.Nodes[best].Role == cluster.RoleWitness {
		instead = "a witness cannot go on"
	}
	return refusef(fmt.Sprintf("%s; --force takes this node all the same, and what only %s knows is lost",
		instead, best),
		"%s knows more (%s) than this node (%s)", best, describePosition(at), describePosition(local.store.Position))
}

// confirmRisks has the user confirm the conditions that hactl cannot verify.
func (cmd *forceQuorumCmd) confirmRisks(ctx context.Context, prompt *prompter, local nodeFiles) error {
	if cmd.SkipPrompts {
		return nil
	}
	const flags = "--yes"
	lost := strings.Join(cmd.Lost, ", ")
	cmd.env.printf("%s\n", wrap("Lost nodes that see each other may be a majority: started "+
		"with their old disks they go on without this node, own the same groups, and both answer for the same addresses. "+
		"No software can tell that from here.", 0, 0))
	if err := prompt.confirm(ctx,
		fmt.Sprintf("Are %s powered off, and will they never be started with their current disks?",
			lost), flags); err != nil {
		return err
	}
	var owned []string
	for _, g := range slices.Sorted(maps.Keys(local.store.State.Groups)) {
		if owner := local.store.State.Groups[g].Owner; owner != "" && owner != local.id.Name {
			owned = append(owned, g+" (on "+owner+")")
		}
	}
	if len(owned) > 0 {
		cmd.env.printf("\n%s\n", wrap("Owned by others: "+strings.Join(owned, ", ")+
			". They start here when the leases of their "+
			"owners have expired. If they still run there, they will run twice.", 0, 0))
		if err := prompt.confirm(ctx, "Are you sure that these groups are no longer running on the lost nodes?", flags); err != nil {
			return err
		}
	}
	name, err := prompt.readLine(ctx,
		"\nThis cannot be undone. To continue, type the name of the cluster:", flags)
	if err != nil {
		return err
	}
	if name != local.id.Cluster {
		return refusef("run the command again", "%q is not %q; nothing was changed", name, local.id.Cluster)
	}
	return nil
}

// rewriteState makes this node the only voter of a new incarnation of the cluster, and returns the backup
// directory. It writes the identity first, so that an interrupted run leaves a node that refuses to start.
func (cmd *forceQuorumCmd) rewriteState(local nodeFiles) (backupDir string, err error) {
	backupDir = filepath.Join(local.node.DataDir, "before-force-"+cmd.env.Now().Format("20060102-150405"))
	next := local.id
	next.Incarnation, next.SupersededBy = pki.NewID(), ""
	evidence := []string{"lost: " + strings.Join(cmd.Lost, ", "),
		"this node's log: " + describePosition(local.store.Position),
		"the state from before is in " + backupDir}
	last := cluster.Proposal{
		Command: cluster.ForceQuorum{Node: local.id.Name, Incarnation: next.Incarnation},
		At:      cmd.env.Now(),
		By:      local.id.Name,
		Reason: cluster.Reason{
			Rule: cluster.RuleQuorumForce, Message: catalog.New(catalog.QuorumForced, "node", local.id.Name),
			Evidence: catalog.QuoteAll(evidence)},
	}
	// Otherwise the agent would wait for the log entry at that index, which no node can send anymore.
	if peers, err := identity.LoadPeers(local.node.DataDir); err == nil && peers.Index > local.store.State.Index {
		peers.Index = local.store.State.Index
		if err := identity.SavePeers(local.node.DataDir, peers); err != nil {
			return "", err
		}
	}
	if err := identity.Save(local.node.DataDir, next); err != nil {
		return "", err
	}
	if err := raft.Recover(local.node.DataDir, backupDir, local.id.Name, last); err != nil {
		found, readErr := raft.ReadDiskState(local.node.DataDir)
		// Restore the identity if the store is unchanged. had may have been started during the prompts.
		unchanged := readErr == nil && found.State.Incarnation == local.id.Incarnation
		if unchanged || errors.Is(err, raft.ErrInUse) {
			err = errors.Join(err, identity.Save(local.node.DataDir, local.id))
		}
		return "", err
	}
	return backupDir, nil
}

// forceQuorumResult is the JSON output of `cluster force-quorum`.
type forceQuorumResult struct {
	Cluster   string   `json:"cluster"`
	Node      string   `json:"node"`
	Lost      []string `json:"lost"`
	Rejoin    []string `json:"rejoin"` // All other nodes. Their certificates are now invalid.
	BackupDir string   `json:"kept"`   // The directory with the previous state.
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
			cmd.env.progressf("hactl: warning: failed to create a rejoin token for %s: %v", name, err)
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

func (cmd *forceQuorumCmd) printNextSteps(ctx context.Context, local nodeFiles, backupDir string, started bool) error {
	out := forceQuorumResult{Cluster: local.id.Cluster, Node: local.id.Name, Lost: cmd.Lost, Rejoin: []string{},
		BackupDir: backupDir}
	for _, name := range slices.Sorted(maps.Keys(local.store.State.Nodes)) {
		if name != local.id.Name {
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
			"The previous state is in %s.\n", local.id.Name, describeTakeoverDelay(local.store.State), backupDir)
		for _, name := range out.Rejoin {
			cmd.env.printf("\nWhen %s is back, run this there within %d days. Keep the token secret.\n"+
				"  hactl node rejoin --token %s\n", name, rejoinDays, out.Tokens[name])
		}
		if local.otherSoleVoter() == "" && len(out.Rejoin) > 1 {
			cmd.env.printf("\nWarning: Do not start had on these nodes before they rejoin. Together they\ncould form a second cluster.\n")
		}
		return nil
	}
	member := "ADDRESS"
	if len(local.node.Addresses) > 0 {
		member = local.node.Addresses[0]
	}
	cmd.env.printf("\nNode %s goes on alone as cluster %s.\nThe state from before is in %s.\n\nNext:\n", local.id.Name,
		sanitize(local.id.Cluster), backupDir)
	cmd.env.printf("  1. here, as %s:  %s; hactl status\n", text.AdminAccount, text.StartCommand("had"))
	cmd.env.printf("     The groups start %s.\n", describeTakeoverDelay(local.store.State))
	cmd.env.printf("  2. One node alone survives no loss. Bring the others back, with had stopped:\n")
	for _, name := range out.Rejoin {
		cmd.env.printf("       here:   hactl token --rejoin %s\n       on %s:  hactl node rejoin %s --token TOKEN\n",
			name, name, member)
	}
	cmd.env.printf("     One that is gone for good:  hactl node remove NODE\n")
	if voter := local.otherSoleVoter(); voter != "" {
		cmd.env.printf("  3. Start %s only with its network connected.\n", voter)
		return nil
	}
	cmd.env.printf("  3. Do not start had on them before: their certificates are refused here, but\n" +
		"     they do not refuse each other. Disable it until then: a boot starts it.\n")
	return nil
}
