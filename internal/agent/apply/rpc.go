package apply

import (
	"context"
	"sync"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
)

// specsByNode returns the resources that each node has to check. nodesFor selects the nodes for one resource.
func (l *Leader) specsByNode(next config.Cluster,
	nodesFor func(group string, r config.Resource) []string) map[string][]resources.Spec {
	requests := map[string][]resources.Spec{}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			for _, node := range nodesFor(g.Name, r) {
				spec := l.Spec(g.Name, r)
				spec.Env["HAD_NODE"] = node
				requests[node] = append(requests[node], spec)
			}
		}
	}
	return requests
}

// callNodes sends each node its request concurrently and returns the responses by node. The leader's own
// request goes to handleLocally. Nodes that are unreachable, fail or exceed the timeout are missing from the
// result.
func callNodes[Req, Resp any](ctx context.Context, l *Leader, requests map[string]Req, method transport.Method[Req, Resp],
	handleLocally func(context.Context, Req) Resp, timeout time.Duration) map[string]Resp {
	var mu sync.Mutex
	var wg sync.WaitGroup
	responses := map[string]Resp{}
	for node, req := range requests {
		if !l.isReachable(node) {
			continue
		}
		wg.Go(func() {
			var a Resp
			if node == l.Self.Node {
				a = handleLocally(ctx, req)
			} else {
				var err error
				if a, err = transport.Call(ctx, l.Client, node, method, req, timeout); err != nil {
					l.Self.Log.Warn("failed to check the new configuration on a node", "node", node, "method", method.Name, "err", err)
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			responses[node] = a
		})
	}
	wg.Wait()
	return responses
}

// isReachable reports whether node is this node or has sent a heartbeat recently.
func (l *Leader) isReachable(node string) bool {
	heartbeatAges, _, _, _ := l.Controller.NodeReports()
	age, seen := heartbeatAges[node]
	return node == l.Self.Node || seen && age <= l.Timing().Suspect
}
