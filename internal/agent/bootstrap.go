package agent

import (
	"context"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
)

// bootstrapCluster commits the first entries of a new cluster, retrying as needed. It does nothing unless
// `hactl init` has marked this node as the founder.
func (n *Node) bootstrapCluster(ctx context.Context) {
	boot, founder, err := identity.LoadBootstrap(n.cfg.DataDir)
	if err != nil || !founder {
		return
	}
	for ctx.Err() == nil {
		changed := n.raft.Changed()
		st := n.raft.State()
		if _, known := st.Nodes[n.id.Name]; known {
			n.logError("failed to remove the bootstrap marker", identity.ClearBootstrap(n.cfg.DataDir))
			return
		}
		if n.raft.IsLeader() {
			for _, c := range n.bootstrapProposals(boot) {
				c.At, c.By = time.Now(), n.id.Name
				_, err := n.controller.Propose(ctx, c)
				n.logError("failed to create the cluster", err)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// bootstrapProposals returns the entries that create the cluster and add this node to it.
func (n *Node) bootstrapProposals(boot identity.Bootstrap) []cluster.Proposal {
	return []cluster.Proposal{
		{
			Command: cluster.InitCluster{ID: n.id.ClusterID, Cluster: n.id.Cluster, Tokens: boot.Tokens},
			Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.New(catalog.ClusterCreated, "cluster", n.id.Cluster)},
		},
		{
			Command: cluster.UpsertNode{
				Node: n.id.Name,
				Info: &cluster.NodeState{
					ID:        n.id.NodeID,
					Role:      n.id.Role,
					Addresses: boot.Addresses,
					Gossip:    boot.Gossip,
					Version:   n.opts.Version,
				},
			},
			Reason: cluster.Reason{Rule: cluster.RuleNode,
				Message: catalog.New(catalog.NodeAdded, "node", n.id.Name, "role", n.id.Role)},
		},
	}
}
