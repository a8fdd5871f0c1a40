package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/guard/watchdog"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
)

// checkCmd implements `hactl check`.
type checkCmd struct {
	env  *env
	File string
}

func checkCommand(e *env) *cli.Command {
	return &cli.Command{Name: "check", Usage: "Check a cluster.toml or had.toml file for errors", ArgsUsage: "FILE",
		Description: "Reports all errors and changes nothing. On a node of a running cluster, the command also checks " +
			"the node names, units and addresses in cluster.toml against that cluster.",
		UsageText: "hactl config check cluster.toml\nhactl config check " + text.Local.Choose("/etc/had/had.toml", `C:\ProgramData\had\had.toml`),
		Action: withArg("file", func(c *cli.Context, file string) error {
			return (&checkCmd{env: e, File: file}).run(c.Context)
		})}
}

// checkResult is the output of `check -o json` for a valid file.
type checkResult struct {
	File   string   `json:"file"`
	Kind   string   `json:"kind"` // "cluster" or "node".
	Name   string   `json:"name"`
	Groups []string `json:"groups,omitempty"`

	LeaseEnforcement config.LeaseEnforcement `json:"lease_enforcement,omitempty"` // "auto" is resolved when it is applied.

	NotCheckedReason string `json:"not_checked_reason,omitempty"` // Why the cluster could not check a cluster.toml.

	MissingAgents []string `json:"missing_agents,omitempty"` // OCF agents whose parameters could not be checked.

	Warnings []string `json:"warnings,omitempty"` // Settings that are valid, but are likely to cause failures.
}

func (cmd *checkCmd) run(ctx context.Context) error {
	text, err := schema.ReadFile(cmd.File)
	if err != nil {
		return fmt.Errorf("reading the configuration: %w", err)
	}
	c := checkResult{File: cmd.File, Kind: "cluster"}
	var what string
	if isNodeFile(text) {
		n, err := config.ParseNode(cmd.File, text)
		if err != nil {
			return invalidFileError(cmd.File, err)
		}
		c.Kind, c.Name = "node", n.Name
		what = fmt.Sprintf("node %s, %s", n.Name, n.Role)
	} else {
		cl, err := config.ParseCluster(cmd.File, text, config.Environment{NodeAddresses: cmd.knownNodeAddresses(),
			AllowHiddenSecrets: true})
		if err != nil {
			return invalidFileError(cmd.File, err)
		}
		for _, g := range cl.Groups {
			c.Groups = append(c.Groups, g.Name)
		}
		c.Name, c.LeaseEnforcement, c.Warnings = cl.Name, cl.LeaseEnforcement, cl.Warnings()
		if c.NotCheckedReason, err = cmd.checkOnCluster(ctx, cl.Name, string(text)); err != nil {
			return err
		}
		if c.NotCheckedReason != "" {
			if c.MissingAgents, err = cmd.checkLocally(ctx, text, cl); err != nil {
				return invalidFileError(cmd.File, err)
			}
		}
		what = fmt.Sprintf("cluster %s, timing %s, %s", cl.Name, cl.Timing.Profile, pluralize(len(cl.Groups), "group"))
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(c)
	}
	cmd.env.printf("%s is valid: %s\n", cmd.File, what)
	cmd.env.printWarnings(api.Reply{Warnings: c.Warnings})
	if c.NotCheckedReason != "" {
		cmd.env.printf("%s\n",
			wrap("Not checked: whether the nodes are cluster members, whether the units are installed, and whether the "+
				"virtual IPs match the networks. "+c.NotCheckedReason, 0, 0))
	}
	if len(c.MissingAgents) > 0 {
		cmd.env.printf("%s\n", wrap("The parameters of these OCF agents were not checked, because the agents are not "+
			"installed on this machine: "+strings.Join(c.MissingAgents,
			", ")+".", 0, 0))
	}
	return nil
}

// checkOnCluster validates the file with a dry run of `apply`. If the cluster is unavailable, it returns the
// reason instead of an error.
func (cmd *checkCmd) checkOnCluster(ctx context.Context, name, content string) (notCheckedReason string, err error) {
	st, err := cmd.env.fetchStatus(ctx)
	switch {
	case err != nil:
		return "No agent is reachable on this machine. For a complete check, run the command as " + text.AdminAccount + " on a cluster node.", nil
	case st.Leader == "":
		return "The cluster currently has no leader.", nil
	case st.Cluster != name:
		return fmt.Sprintf("This node belongs to cluster %s. For a complete check, run the command on a node of cluster %s.", st.Cluster, name), nil
	}
	_, err = cmd.env.send(ctx, api.ApplyRequest{Config: content, File: cmd.File, DryRun: true})
	if apiErr, ok := errors.AsType[*api.Error](err); ok {
		switch apiErr.Code {
		case api.CodeNoQuorum, api.CodeTimeout, api.CodeUnreachable, api.CodeUnauthorized:
			return "The cluster could not check the file: " + apiErr.Message + ".", nil
		}
	}
	return "", err
}

// checkLocally validates the file against this machine's OCF agents and watchdog setting, and assumes that
// the other nodes are set up alike. It returns the OCF agents that are not installed.
func (cmd *checkCmd) checkLocally(ctx context.Context, text []byte, c config.Cluster) (absent []string, err error) {
	known := config.Environment{NodeAddresses: cmd.knownNodeAddresses(), AllowHiddenSecrets: true}
	known.AgentErrors, absent = checkLocalOCFAgents(ctx, c)
	if n, err := config.LoadNode(cmd.env.Config); err != nil || n.Watchdog.Mode == watchdog.Off {
		known.WithoutWatchdog = c.Nodes
		// If the nodes are not listed, a missing watchdog is certain to matter only without any fence device.
		if len(c.Nodes) == 0 && len(c.Fences) == 0 {
			known.WithoutWatchdog = []string{"its owner"}
		}
	}
	_, err = config.ParseCluster(cmd.File, text, known)
	return absent, err
}

// knownNodeAddresses maps the node addresses in this machine's files to node names.
func (cmd *checkCmd) knownNodeAddresses() map[netip.Addr]string {
	n, err := config.LoadNode(cmd.env.Config)
	if err != nil {
		return nil // This is not a node, or the user may not read the file.
	}
	out := map[netip.Addr]string{}
	peers, _ := identity.LoadPeers(n.DataDir)
	for name, peer := range peers.Nodes {
		for _, at := range peer.Addresses {
			if a, err := netip.ParseAddrPort(at); err == nil {
				out[a.Addr().Unmap()] = name
			}
		}
	}
	for _, text := range n.Addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			out[a.Unmap()] = n.Name
		}
	}
	return out
}

// isNodeFile reports whether text has keys that only had.toml has. Invalid TOML counts as cluster.toml,
// because either parser reports the syntax error.
func isNodeFile(text []byte) bool {
	root, err := schema.Open("", text, &schema.Schema{})
	return err == nil && slices.ContainsFunc([]string{"addresses", "data_dir", "socket", "tls", "port", "gossip_port"}, root.Has)
}
