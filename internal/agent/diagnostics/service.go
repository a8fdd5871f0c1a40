package diagnostics

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
)

type latencyRequest struct {
	Group string    `json:"group"`
	At    time.Time `json:"at"`
}

// A Service calls these methods on other nodes.
var (
	latencyRPC = transport.Method[latencyRequest, []api.Latency]{Name: "latency", AllowsWitness: true}
	reportRPC  = transport.Method[string, string]{Name: "evidence"}
	excerptRPC = transport.Method[string, []agedExcerpt]{Name: "excerpts", Repeatable: true}

	recentErrorsRPC = transport.Method[recentErrorsRequest, []agedExcerpt]{Name: "recent-errors", Repeatable: true}
)

const rpcTimeout = 3 * time.Second

// Service provides the probe latencies, the reports and the excerpts of all nodes. All fields except Latencies are
// required.
type Service struct {
	Node      string // name of this node
	DataDir   string
	State     func() cluster.State
	IsDown    func(node string) bool // such a node is not queried
	Client    *transport.Client
	Latencies Latencies
	Saved     *Excerpts
	Specs     func() []resources.Spec // the resources that this node can run
}

// RegisterHandlers registers the RPC handlers through which other nodes read this node's latencies,
// reports and excerpts.
func (svc *Service) RegisterHandlers(s *transport.Server) {
	transport.Handle(s, latencyRPC, func(_ context.Context, _ string, q latencyRequest) ([]api.Latency, error) {
		return svc.Latencies.Around(q.Group, q.At), nil
	})
	transport.Handle(s, reportRPC, func(_ context.Context, _, file string) (string, error) {
		return readReport(svc.DataDir, file)
	})
	transport.Handle(s, excerptRPC, func(_ context.Context, _, group string) ([]agedExcerpt, error) {
		return svc.Saved.list(group), nil
	})
	transport.Handle(s, recentErrorsRPC, func(ctx context.Context, _ string, q recentErrorsRequest) ([]agedExcerpt, error) {
		return svc.readRecentErrors(ctx, q), nil
	})
}

// Latency returns the latencies of a group's probes around the given time, from all members that respond.
func (svc *Service) Latency(ctx context.Context, group string, at time.Time) []api.Latency {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := []api.Latency{}
	for name, n := range svc.State().Nodes {
		if n.Role != cluster.RoleMember || name != svc.Node && svc.IsDown(name) {
			continue
		}
		wg.Go(func() {
			var found []api.Latency
			if name == svc.Node {
				found = svc.Latencies.Around(group, at)
			} else if answer, err := transport.Call(ctx, svc.Client, name, latencyRPC, latencyRequest{group, at},
				rpcTimeout); err == nil {
				found = answer
			}
			for i := range found {
				found[i].Node = name
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	wg.Wait()
	slices.SortFunc(all, compareLatencies)
	return all
}

// Evidence returns the report with the given file name from a node. It returns an error if the node is
// unknown or unreachable, or no longer has the report.
func (svc *Service) Evidence(ctx context.Context, node, file string) (string, error) {
	if node == svc.Node {
		return readReport(svc.DataDir, file)
	}
	// Do not rely on gossip, through which a compromised witness can announce any node.
	if _, known := svc.State().Nodes[node]; !known {
		return "", errors.New("the cluster has no node with that name")
	}
	return transport.Call(ctx, svc.Client, node, reportRPC, file, rpcTimeout)
}

// excerptTimeout is short, because `hactl why` waits for it while a node is down.
const excerptTimeout = time.Second

// Excerpts returns what the services of a group have said about its current failure, or else about its last one. A member
// that is unreachable contributes nothing.
func (svc *Service) Excerpts(ctx context.Context, group string) []api.Excerpt {
	state := svc.State()
	failure, hasFailed := findPeriod(state, group, time.Now())
	if !hasFailed {
		return []api.Excerpt{}
	}
	isDown := state.IsGroupDown(group) || hasOutage(state.Incidents, group)

	var mu sync.Mutex
	var wg sync.WaitGroup
	var all []api.Excerpt
	for name, n := range state.Nodes {
		if n.Role != cluster.RoleMember || name != svc.Node && svc.IsDown(name) {
			continue
		}
		wg.Go(func() {
			var found []agedExcerpt
			if name == svc.Node {
				found = svc.Saved.list(group)
			} else {
				found, _ = transport.Call(ctx, svc.Client, name, excerptRPC, group, excerptTimeout)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, x := range found {
				// An incident continues if the group fails again within seconds, possibly for another reason.
				isOutdated := x.HasRecovered && isDown
				if excerpt := x.onNode(name); failure.includes(excerpt.Time) && !isOutdated {
					all = append(all, excerpt)
				}
			}
		})
	}
	wg.Wait()
	return mergeExcerpts(all)
}
