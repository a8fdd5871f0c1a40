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

func (v *initCmd) run(ctx context.Context) error {
	if err := requireNodePlatform("init"); err != nil {
		return err
	}
	if v.setup.Node.Role == cluster.RoleWitness {
		return usagef("found the cluster on a member, then let the witness join",
			"a witness never leads, so it cannot be the first node")
	}
	if err := v.setup.checkUnused(); err != nil {
		return err
	}
	key, csr, nodeID, err := newNodeKey(v.setup.Node.Name)
	if err != nil {
		return err
	}
	id := v.setup.newIdentity(v.Cluster, pki.NewID(), nodeID)
	ca, err := pki.NewCA(v.Cluster, id.ClusterID)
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
	err = v.setup.writeFiles(keys, id, func() error {
		return identity.SaveBootstrap(v.setup.Node.DataDir, identity.Bootstrap{Addresses: v.setup.raftAddresses(),
			Gossip: v.setup.gossipAddresses()})
	})
	if err != nil {
		return err
	}
	agentStarted, err := v.setup.startAgent(ctx)
	if err != nil {
		return err
	}
	if v.env.JSON {
		return v.env.printJSON(newSetupResult(id, v.setup.configPath(), v.setup.Node.DataDir))
	}
	v.printNextSteps(id, agentStarted)
	return nil
}

func (v *initCmd) printNextSteps(id identity.Identity, agentStarted bool) {
	v.env.printf("Cluster %s has its first node: %s (%s).\n\nNext:\n", v.Cluster, id.Name, id.Role)
	steps := []struct{ label, command string }{
		{"as " + text.AdminAccount + ":", "had install --now"},
		{"for each other node:", "hactl token"},
		{"on that machine:", "hactl join " + v.setup.raftAddresses()[0] + " --token TOKEN --address ITS_OWN_ADDRESS"},
		{"groups:", "hactl apply cluster.toml"},
	}
	if agentStarted {
		steps = steps[1:]
	}
	for i, step := range steps {
		v.env.printf("  %d. %-20s %s\n", i+1, step.label, step.command)
	}
	v.env.printf("\n")
	v.env.printf("%s\n", wrap("Two members work without a witness. For automatic failover after a server crash, add a "+
		"witness as the third node (hactl token --role witness).", 0, 0))
}

// certIdentity returns the identity in the node's certificate.
func certIdentity(id identity.Identity) pki.Identity {
	return pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: id.Name, NodeID: id.NodeID}
}
