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

type moment struct {
	Group string    `json:"group"`
	At    time.Time `json:"at"`
}

// Questions to another node.
var (
	askLatency  = transport.Method[moment, []api.Latency]{Name: "latency"}
	askEvidence = transport.Method[string, string]{Name: "evidence"}
)

const wait = 3 * time.Second // for another node

// Memory is that of all nodes. All exported fields are required.
type Memory struct {
	Node  string // this one
	Data  string // its folder
	State func() cluster.State
	Links *transport.Client
	Latencies
}

// Serve has this node answer the questions of others.
func (m *Memory) Serve(s *transport.Server, witness func(node string) bool) {
	transport.Handle(s, askLatency, func(_ context.Context, _ string, q moment) ([]api.Latency, error) {
		return m.Around(q.Group, q.At), nil
	})
	transport.Handle(s, askEvidence, func(_ context.Context, from, file string) (string, error) {
		if witness(from) { // logs and threads of a service are for operators, and a witness only reads
			return "", errors.New("ask a member: this node shows no evidence to a witness")
		}
		return Read(m.Data, file)
	})
}

// Latency is how long the probes of a group took around an instant, on all nodes that answer.
func (m *Memory) Latency(ctx context.Context, group string, at time.Time) []api.Latency {
	var mu sync.Mutex
	var asked sync.WaitGroup
	all := []api.Latency{}
	for name, n := range m.State().Nodes { // order-free: sorted below
		if n.Role != cluster.RoleMember {
			continue
		}
		asked.Go(func() {
			var found []api.Latency
			if name == m.Node {
				found = m.Around(group, at)
			} else if answer, err := transport.Call(ctx, m.Links, name, askLatency, moment{group, at}, wait); err == nil {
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
	asked.Wait()
	slices.SortFunc(all, compare)
	return all
}

// Evidence is a file of a node about a service that did not answer.
func (m *Memory) Evidence(ctx context.Context, node, file string) (string, error) {
	if node == m.Node {
		return Read(m.Data, file)
	}
	if _, known := m.State().Nodes[node]; !known { // gossip may know it, and a stolen witness can gossip
		return "", errors.New("the cluster has no such node")
	}
	return transport.Call(ctx, m.Links, node, askEvidence, file, wait)
}
