// This file answers what the nodes remember of their services: how long the probes took, and what was found while
// one did not answer. No decision depends on it.

package diagnostics

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/transport"
)

type latencyRequest struct {
	Group string    `json:"group"`
	At    time.Time `json:"at"`
}

// Questions to another node.
var (
	latencyRPC = transport.Method[latencyRequest, []api.Latency]{Name: "latency"}
	reportRPC  = transport.Method[string, string]{Name: "evidence"}
)

const rpcTimeout = 3 * time.Second // for another node

// Service is that of all nodes. All exported fields are required.
type Service struct {
	Node    string // this one
	DataDir string // its folder
	State   func() cluster.State
	Client  *transport.Client
	Latencies
}

// RegisterHandlers has this node answer the questions of others.
func (m *Service) RegisterHandlers(s *transport.Server, isWitness func(node string) bool) {
	transport.Handle(s, latencyRPC, func(_ context.Context, _ string, q latencyRequest) ([]api.Latency, error) {
		return m.Around(q.Group, q.At), nil
	})
	transport.Handle(s, reportRPC, func(_ context.Context, from, file string) (string, error) {
		if isWitness(from) { // logs and threads of a service are for operators, and a witness only reads
			return "", errors.New("ask a member: this node shows no evidence to a witness")
		}
		return readReport(m.DataDir, file)
	})
}

// Latency is how long the probes of a group took around an instant, on all nodes that answer.
func (m *Service) Latency(ctx context.Context, group string, at time.Time) []api.Latency {
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := []api.Latency{}
	for name, n := range m.State().Nodes { // order-free: sorted below
		if n.Role != cluster.RoleMember {
			continue
		}
		wg.Go(func() {
			var found []api.Latency
			if name == m.Node {
				found = m.Around(group, at)
			} else if answer, err := transport.Call(ctx, m.Client, name, latencyRPC, latencyRequest{group, at}, rpcTimeout); err == nil {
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

// Evidence is a file of a node about a service that did not answer.
func (m *Service) Evidence(ctx context.Context, node, file string) (string, error) {
	if node == m.Node {
		return readReport(m.DataDir, file)
	}
	if _, known := m.State().Nodes[node]; !known { // gossip may know it, and a stolen witness can gossip
		return "", errors.New("the cluster has no such node")
	}
	return transport.Call(ctx, m.Client, node, reportRPC, file, rpcTimeout)
}
