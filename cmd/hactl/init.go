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
type initVerb struct {
	*env
	place
	Cluster string
}

func initCommand(e *env) *cli.Command {
	return &cli.Command{Name: "init", Usage: "make this machine the first node of a new cluster",
		Flags: append([]cli.Flag{&cli.StringFlag{Name: "cluster", Usage: "name of the new cluster (required)"}},
			placeFlags()...),
		Action: withoutArgs(func(c *cli.Context) error {
			cluster := c.String("cluster")
			if cluster == "" {
				return usagef("use --cluster NAME", "name the new cluster")
			}
			if err := config.CheckName(cluster); err != nil {
				return usagef("choose another one with --cluster", "the name of the cluster: %v", err)
			}
			p, err := placeOf(c)
			if err != nil {
				return err
			}
			return (&initVerb{env: e, place: p, Cluster: cluster}).run(c.Context)
		})}
}

func (v *initVerb) run(ctx context.Context) error {
	if v.Node.Role == cluster.RoleWitness {
		return usagef("found the cluster on a member, then let the witness join",
			"a witness never leads, so it cannot be the first node")
	}
	if err := v.fresh(); err != nil {
		return err
	}
	key, csr, nodeID, err := newKey(v.Node.Name)
	if err != nil {
		return err
	}
	id := v.identity(v.Cluster, pki.NewID(), nodeID)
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
	keys := secrets{ca: ca.CertPEM(), caKey: caKey, cert: cert, key: key, gossip: pki.NewGossipKey()}
	err = v.store(keys, id, func() error {
		return identity.SaveBootstrap(v.Node.DataDir, identity.Bootstrap{Addresses: v.peers(v.Node.Port),
			Gossip: v.peers(v.Node.GossipPort)})
	})
	if err != nil {
		return err
	}
	runs, err := v.start(ctx)
	if err != nil {
		return err
	}
	if v.JSON {
		return v.printJSON(newSetupResult(id, v.config(), v.Node.DataDir))
	}
	v.printNextSteps(id, runs)
	return nil
}

func (v *initVerb) printNextSteps(id identity.Identity, agentStarted bool) {
	v.printf("Cluster %s has its first node: %s (%s).\n\nNext:\n", v.Cluster, id.Name, id.Role)
	steps := []struct{ label, command string }{
		{"as " + text.AdminAccount + ":", "had install --now"},
		{"for each other node:", "hactl token"},
		{"on that machine:", "hactl join " + v.peers(v.Node.Port)[0] + " --token TOKEN --address ITS_OWN_ADDRESS"},
		{"groups:", "hactl apply cluster.toml"},
	}
	if agentStarted {
		steps = steps[1:]
	}
	for i, step := range steps {
		v.printf("  %d. %-20s %s\n", i+1, step.label, step.command)
	}
	v.printf("\n")
	v.printf("%s\n", wrap("Two members work without a witness. For automatic failover after a server crash, add a "+
		"witness as the third node (hactl token --role witness).", 0, 0))
}

// certIdentity returns the identity in the node's certificate.
func certIdentity(id identity.Identity) pki.Identity {
	return pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: id.Name, NodeID: id.NodeID}
}
