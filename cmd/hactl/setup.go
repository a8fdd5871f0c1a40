package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/schema"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/lifecycle"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// nodeSetup describes the node that `init` or `join` creates, and how its agent is started.
type nodeSetup struct {
	lifecycle.Setup
	Instance string // The name of an additional witness instance, if any.
	Start    bool   // Start the agent if a package has installed its unit.
}

// setupFlags returns the flags that parseNodeSetup reads.
func setupFlags() []cli.Flag {
	d := config.DefaultNode()
	return []cli.Flag{
		&cli.StringFlag{Name: "name", Usage: "Set the `NAME` of this node (default: the host name)"},
		&cli.StringSliceFlag{Name: "address", Aliases: []string{"a"},
			Usage: "Use `IP` (or a host name) for cluster traffic. Repeat this option for more networks, with the " +
				"preferred network first (default for join: the address from which this machine reaches the member)"},
		&cli.StringFlag{Name: "role", Value: string(d.Role), Usage: "Set the `ROLE` of this node: member or witness"},
		&cli.StringFlag{Name: "dir", Value: filepath.Dir(config.NodeFile()),
			Usage: "Write had.toml and the certificates to `DIR`"},
		&cli.StringFlag{Name: "data-dir", Value: d.DataDir, Usage: "Store the cluster state in `DIR`"},
		&cli.IntFlag{Name: "port", Value: d.Port, Usage: "Listen on TCP `PORT` for Raft and the API"},
		&cli.IntFlag{Name: "gossip-port", Value: d.GossipPort, Usage: "Listen on TCP and UDP `PORT` for node discovery"},
		&cli.BoolFlag{Name: "no-start", Usage: "Do not start the had service afterwards"},
	}
}

// parseNodeSetup reads the flags of setupFlags. addresses are the values of --address or their default.
func parseNodeSetup(c *cli.Context, addresses []string) (nodeSetup, error) {
	role, err := parseRole(c.String("role"))
	if err != nil {
		return nodeSetup{}, err
	}
	name, err := parseNodeName(c)
	if err != nil {
		return nodeSetup{}, err
	}
	n, dir, err := parseDirectories(c)
	if err != nil {
		return nodeSetup{}, err
	}
	if len(addresses) == 0 {
		return nodeSetup{}, usagef("use --address with one of: "+strings.Join(lifecycle.LocalAddresses(), ", "),
			"the address at which the other nodes can reach this node is required")
	}
	if err := lifecycle.CheckOwnAddresses(addresses); err != nil {
		return nodeSetup{}, err
	}
	n.Name, n.Role, n.Addresses = name, role, addresses
	n.Port, n.GossipPort = c.Int("port"), c.Int("gossip-port")
	if c.IsSet("socket") { // Here the global flag sets where the agent will listen.
		n.Socket = c.String("socket")
	}
	tls := filepath.Join(dir, "tls")
	n.TLS = config.TLSFiles{CA: filepath.Join(tls, "ca.crt"), Cert: filepath.Join(tls, "node.crt"),
		Key: filepath.Join(tls, "node.key"), GossipKey: filepath.Join(tls, "gossip.key")}
	p := nodeSetup{Setup: lifecycle.Setup{Dir: dir, Node: n}, Instance: c.String("instance")}
	p.Start = !c.Bool("no-start") && p.ConfigPath() == config.InstanceFile(p.Instance)
	if _, err := config.ParseNode(p.ConfigPath(), n.Encode()); err != nil {
		return nodeSetup{}, invalidFlagsError(err)
	}
	return p, nil
}

// invalidFlagsError converts the errors in a generated had.toml into a usage error.
func invalidFlagsError(err error) error {
	problems := schema.Errors(err)
	if len(problems) == 0 {
		return err
	}
	var reasons []string
	for _, x := range problems {
		reasons = append(reasons, x.Key+": "+x.Reason)
	}
	return usagef("correct the flags: "+problems[0].Hint, "%s", strings.Join(reasons, "; "))
}

// parseNodeName returns --name or, by default, the short host name.
func parseNodeName(c *cli.Context) (string, error) {
	name := c.String("name")
	if name == "" {
		hostname, err := os.Hostname()
		if err != nil {
			return "", usagef("set the name of this node with --name", "failed to read the host name: %v", err)
		}
		name, _, _ = strings.Cut(strings.ToLower(hostname), ".")
	}
	if err := pki.CheckName(name); err != nil {
		return "", usagef("use --name with lowercase letters, digits and hyphens", "%v", err)
	}
	return name, nil
}

// parseDirectories returns the default node configuration with the selected data directory, and the directory
// for had.toml.
func parseDirectories(c *cli.Context) (n config.Node, dir string, err error) {
	instance := c.String("instance")
	n, dir = config.DefaultInstance(instance), filepath.Dir(config.InstanceFile(instance))
	if instance != "" {
		if c.String("role") != string(cluster.RoleWitness) {
			return n, "", usagef("add --role witness, or remove --instance",
				"an additional instance must be a witness, because a machine can run only one member")
		}
		if !c.IsSet("port") || !c.IsSet("gossip-port") {
			return n, "", usagef("set --port and --gossip-port to ports that no other agent on this machine uses",
				"instance %s needs its own ports", instance)
		}
	}
	if c.IsSet("dir") {
		if dir, err = filepath.Abs(c.String("dir")); err != nil {
			return n, "", fmt.Errorf("resolving the path %s: %w", c.String("dir"), err)
		}
	}
	if c.IsSet("data-dir") {
		if n.DataDir, err = filepath.Abs(c.String("data-dir")); err != nil {
			return n, "", fmt.Errorf("resolving the path %s: %w", c.String("data-dir"), err)
		}
	}
	return n, dir, nil
}

// setupResult is the JSON output of `init`, `join` and `node rejoin`.
type setupResult struct {
	Cluster   string       `json:"cluster"`
	ClusterID string       `json:"cluster_id"`
	Name      string       `json:"name"`
	NodeID    string       `json:"node_id"`
	Role      cluster.Role `json:"role"`
	Config    string       `json:"config"`
	DataDir   string       `json:"data_dir"`
	// Unchanged means that an earlier `init` or `join` had already done everything.
	Unchanged bool `json:"unchanged,omitempty"`
	// JoinCommands has a command line for each role. Only `init` sets it, and only if it has created a cluster without a
	// setup token and started the agent.
	JoinCommands map[cluster.Role]string `json:"join_commands,omitempty"`
}

func newSetupResult(id identity.Identity, configPath, dataDir string) setupResult {
	return setupResult{
		Cluster:   id.Cluster,
		ClusterID: id.ClusterID,
		Name:      id.Name,
		NodeID:    id.NodeID,
		Role:      id.Role,
		Config:    configPath,
		DataDir:   dataDir,
	}
}

// finishRepeatedSetup ends an `init` or `join` whose node exists already. Like the first run, it leaves the agent running.
func (e *env) finishRepeatedSetup(ctx context.Context, setup nodeSetup, id identity.Identity) (err error) {
	agentStarted := false
	if !lifecycle.IsAgentListening(ctx, setup.Node.Socket) {
		if agentStarted, err = setup.startAgent(ctx); err != nil {
			return err
		}
	}
	if e.JSON {
		result := newSetupResult(id, setup.ConfigPath(), setup.Node.DataDir)
		result.Unchanged = !agentStarted
		return e.printJSON(result)
	}
	outcome := "Nothing was changed."
	if agentStarted {
		outcome = "Started the had service, which was not running."
	}
	e.printf("This machine is already node %s of cluster %s. %s\n", id.Name, sanitize(id.Cluster), outcome)
	return nil
}
