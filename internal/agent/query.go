package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"hacluster/internal/peer/transport"
)

var errNodeDown = errors.New("the node sends no heartbeats")

// queryNode is transport.Call for a check or a report that can do without a node. It does not wait for a node that is down.
func queryNode[Req, Resp any](ctx context.Context, n *Node, node string, method transport.Method[Req, Resp], request Req,
	timeout time.Duration) (response Resp, err error) {
	if n.isKnownDown(node) {
		return response, errNodeDown
	}
	return transport.Call(ctx, n.network.Slow, node, method, request, timeout)
}

// isKnownDown reports whether another node has stopped sending heartbeats. Only the voters receive them. The other nodes
// depend on the leader's record, which follows after the tolerated pause.
func (n *Node) isKnownDown(node string) bool {
	const minSilence = time.Second // On a busy machine, a heartbeat of a fast profile may just be late.
	st, latest := n.directory.State(), n.leases.Reports.Get(node).At
	if slices.Contains(st.Voters.Names, n.id.Name) && !latest.IsZero() {
		return n.clock().Sub(latest) > max(n.timing.Current().Suspect, minSilence)
	}
	return st.Nodes[node].Lost && n.raft.Leader() != ""
}
