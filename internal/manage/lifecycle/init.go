package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// InitPlan creates the CA, the gossip key and the first node of a cluster.
type InitPlan struct {
	Identity identity.Identity
	Exists   bool     // An earlier run has created this node, so Commit changes nothing.
	Awaited  []string // The other nodes of the setup token, for which Commit waits.

	setup  Setup
	keys   keyMaterial
	tokens map[string]cluster.Token
}

// PlanInit checks that this machine can be the first node of a cluster. token is nil unless the other nodes join with a
// setup token.
func PlanInit(setup Setup, clusterName string, token *pki.SetupToken, now time.Time) (*InitPlan, error) {
	if err := RequireNodePlatform("init"); err != nil {
		return nil, err
	}
	if setup.Node.Role == cluster.RoleWitness {
		return nil, usagef("run `hactl init` on a member, and then run `hactl join` on the witness",
			"a witness cannot be the first node of a cluster")
	}

	// A repetition succeeds if the existing node is what the command would have created.
	node, err := setup.findExisting()
	if err != nil {
		return nil, err
	}
	if node != nil {
		if clusterName != node.id.Cluster {
			return nil, node.conflictError(fmt.Sprintf("--cluster is %s, but the existing node has %s", clusterName, node.id.Cluster))
		}
		if token != nil && token.JoinToken(node.id.Name, "").ID != node.id.TokenID {
			return nil, node.conflictError("the existing node was not created with this setup token")
		}
		return &InitPlan{Identity: node.id, Exists: true}, nil
	}

	p := &InitPlan{setup: setup}
	if token != nil {
		if err := checkSetupTokenNotExpired(*token, setup.Node.Name, now); err != nil {
			return nil, err
		}
		p.tokens = initialTokens(*token, setup.Node.Name, now)
		for _, t := range p.tokens {
			p.Awaited = append(p.Awaited, t.Node)
		}
		slices.Sort(p.Awaited)
	}
	if p.Identity, p.keys, err = generateKeys(setup, clusterName, token); err != nil {
		return nil, err
	}
	return p, nil
}

// Commit writes the files of the first node. With a setup token, it first waits for the other nodes until ctx expires.
func (p *InitPlan) Commit(ctx context.Context) error {
	if p.Exists {
		return nil
	}
	if len(p.tokens) > 0 {
		if err := p.setup.awaitRollCall(ctx, p.keys, p.tokens); err != nil {
			return err
		}
	}

	boot := identity.Bootstrap{Addresses: p.setup.RaftAddresses(), Gossip: p.setup.GossipAddresses(), Tokens: p.tokens}
	return p.setup.writeFiles(p.keys, p.Identity, func() error { return identity.SaveBootstrap(p.setup.Node.DataDir, boot) })
}

// generateKeys creates the identity and the keys of the first node in memory.
func generateKeys(setup Setup, clusterName string, token *pki.SetupToken) (id identity.Identity, keys keyMaterial, err error) {
	key, csr, nodeID, err := newNodeKey(setup.Node.Name)
	if err != nil {
		return id, keys, err
	}
	id = setup.newIdentity(clusterName, pki.NewID(), nodeID)
	newCA := pki.NewCA
	if token != nil {
		newCA = token.NewCA
		id.TokenID = token.JoinToken(id.Name, "").ID
	}
	ca, err := newCA(clusterName, id.ClusterID)
	if err != nil {
		return id, keys, fmt.Errorf("creating the certificate authority: %w", err)
	}
	keys = keyMaterial{ca: ca.CertPEM(), key: key, gossip: pki.NewGossipKey()}
	if keys.caKey, err = ca.KeyPEM(); err != nil {
		return id, keys, fmt.Errorf("encoding the CA key: %w", err)
	}
	if keys.cert, err = ca.Issue(csr, certIdentity(id)); err != nil {
		return id, keys, fmt.Errorf("creating this node's certificate: %w", err)
	}
	return id, keys, nil
}
