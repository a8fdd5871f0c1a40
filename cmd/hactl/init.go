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

// initVerb is `hactl init`: the certificate authority, the gossip key and the first node of a new cluster.
type initVerb struct {
	*env
	place
	Cluster string // required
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
			return (&initVerb{e, p, cluster}).run(c.Context)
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
	err = v.store(secrets{ca.CertPEM(), caKey, cert, key, pki.NewGossipKey()}, id, func() error {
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
		return v.printJSON(v.started(id))
	}
	v.printf("Cluster %s has its first node: %s (%s).\n\nNext:\n", v.Cluster, id.Name, id.Role)
	next := []string{"as " + text.AdminAccount + ":", "had install --now",
		"for each other node:", "hactl token",
		"on that machine:", "hactl join " + v.peers(v.Node.Port)[0] + " --token TOKEN --address ITS_OWN_ADDRESS",
		"groups:", "hactl apply cluster.toml"}
	if runs {
		next = next[2:]
	}
	for i := 0; i < len(next); i += 2 {
		v.printf("  %d. %-20s %s\n", i/2+1, next[i], next[i+1])
	}
	v.printf("\n")
	v.printf("%s\n", wrap("Two members work without a witness. For automatic failover after a server crash, add a "+
		"witness as the third node (hactl token --role witness).", 0, 0))
	return nil
}

// certIdentity returns the identity in the node's certificate.
func certIdentity(id identity.Identity) pki.Identity {
	return pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: id.Name, NodeID: id.NodeID}
}
