package main

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/text"
)

// initCmd implements `hactl init`, which creates the CA, the gossip key and the first node of a cluster.
type initCmd struct {
	env     *env
	setup   nodeSetup
	Cluster string
}

func initCommand(e *env) *cli.Command {
	return &cli.Command{Name: "init", Usage: "make this machine the first node of a new cluster",
		Flags: append([]cli.Flag{&cli.StringFlag{Name: "cluster", Usage: "name of the new cluster (required)"}},
			setupFlags()...),
		Action: withoutArgs(func(c *cli.Context) error {
			cluster := c.String("cluster")
			if cluster == "" {
				return usagef("use --cluster NAME", "name the new cluster")
			}
			if err := config.CheckName(cluster); err != nil {
				return usagef("choose another one with --cluster", "the name of the cluster: %v", err)
			}
			p, err := parseNodeSetup(c)
			if err != nil {
				return err
			}
			return (&initCmd{env: e, setup: p, Cluster: cluster}).run(c.Context)
		})}
}

func (cmd *initCmd) run(ctx context.Context) error {
	if err := requireNodePlatform("init"); err != nil {
		return err
	}
	if cmd.setup.Node.Role == cluster.RoleWitness {
		return usagef("found the cluster on a member, then let the witness join",
			"a witness never leads, so it cannot be the first node")
	}
	if err := cmd.setup.checkUnused(); err != nil {
		return err
	}
	key, csr, nodeID, err := newNodeKey(cmd.setup.Node.Name)
	if err != nil {
		return err
	}
	id := cmd.setup.newIdentity(cmd.Cluster, pki.NewID(), nodeID)
	ca, err := pki.NewCA(cmd.Cluster, id.ClusterID)
	if err != nil {
		return fmt.Errorf("making the certificate authority: %w", err)
	}
	caKey, err := ca.KeyPEM()
	if err != nil {
		return fmt.Errorf("encoding the authority's key: %w", err)
	}
	cert, err := ca.Issue(csr, certIdentity(id))
	if err != nil {
		return fmt.Errorf("making this node's certificate: %w", err)
	}
	keys := keyMaterial{ca: ca.CertPEM(), caKey: caKey, cert: cert, key: key, gossip: pki.NewGossipKey()}
	err = cmd.setup.writeFiles(keys, id, func() error {
		return identity.SaveBootstrap(cmd.setup.Node.DataDir, identity.Bootstrap{Addresses: cmd.setup.raftAddresses(),
			Gossip: cmd.setup.gossipAddresses()})
	})
	if err != nil {
		return err
	}
	agentStarted, err := cmd.setup.startAgent(ctx)
	if err != nil {
		return err
	}
	if cmd.env.JSON {
		return cmd.env.printJSON(newSetupResult(id, cmd.setup.configPath(), cmd.setup.Node.DataDir))
	}
	cmd.printNextSteps(id, agentStarted)
	return nil
}

func (cmd *initCmd) printNextSteps(id identity.Identity, agentStarted bool) {
	cmd.env.printf("Cluster %s has its first node: %s (%s).\n\nNext:\n", cmd.Cluster, id.Name, id.Role)
	steps := []struct{ label, command string }{
		{"as " + text.AdminAccount + ":", "had install --now"},
		{"for each other node:", "hactl token"},
		{"on that machine:", "hactl join " + cmd.setup.raftAddresses()[0] + " --token TOKEN --address ITS_OWN_ADDRESS"},
		{"groups:", "hactl apply cluster.toml"},
	}
	if agentStarted {
		steps = steps[1:]
	}
	for i, step := range steps {
		cmd.env.printf("  %d. %-20s %s\n", i+1, step.label, step.command)
	}
	cmd.env.printf("\n")
	cmd.env.printf("%s\n", wrap("Two members work without a witness. For automatic failover after a server crash, add a "+
		"witness as the third node (hactl token --role witness).", 0, 0))
}

// certIdentity returns the identity in the node's certificate.
func certIdentity(id identity.Identity) pki.Identity {
	return pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: id.Name, NodeID: id.NodeID}
}
