package agent

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/outside"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
)

// servicePortsRPC makes a member connect to the ports of its groups on the other members. The caller cannot choose them.
var servicePortsRPC = transport.Method[struct{}, []outside.PortTrial]{Name: "service-ports", AllowsWitness: true}

// tryServicePorts handles servicePortsRPC. Windows drops a connection to the port of a stopped service, as a firewall does, so
// it takes no part.
func (n *Node) tryServicePorts(ctx context.Context, _ string, _ struct{}) ([]outside.PortTrial, error) {
	if runtime.GOOS != "linux" {
		return nil, nil
	}
	return n.outside.TryPorts(ctx, n.isKnownDown), nil
}

// lintFirewalls warns about the standbys whose firewall would shut out the clients after a move.
func (n *Node) lintFirewalls(ctx context.Context) []tomcatlint.Finding {
	st := n.directory.State()
	var mu sync.Mutex
	var wg sync.WaitGroup
	trials := map[string][]outside.PortTrial{}
	for _, member := range st.PossibleOwners(cluster.GroupPolicy{}) {
		wg.Go(func() {
			// Other checks report a member that does not respond.
			var found []outside.PortTrial
			if member == n.id.Name {
				found, _ = n.tryServicePorts(ctx, member, struct{}{})
			} else {
				found, _ = queryNode(ctx, n, member, servicePortsRPC, struct{}{}, outside.PortTimeout+2*time.Second)
			}
			mu.Lock()
			defer mu.Unlock()
			trials[member] = found
		})
	}
	wg.Wait()
	return findFilteredPorts(st, trials)
}

// findFilteredPorts compares each standby with the owner. trials holds the results by the member that has connected. A port
// that the owner filters too may be closed to the nodes on purpose.
func findFilteredPorts(st cluster.State, trials map[string][]outside.PortTrial) (found []tomcatlint.Finding) {
	for _, member := range slices.Sorted(maps.Keys(trials)) {
		for _, t := range trials[member] {
			isOpenOnOwner := slices.Contains(trials[t.Node], outside.PortTrial{Group: t.Group, Node: member, Port: t.Port, IsOpen: true})
			if t.IsFiltered && isOpenOnOwner && member == st.Groups[t.Group].Owner {
				m := catalog.New(catalog.AdvicePortFiltered, "group", t.Group, "owner", member, "node", t.Node, "port", t.Port)
				found = append(found, tomcatlint.Finding{Check: tomcatlint.CheckFirewall, Subject: t.Node, IsProblem: true, Text: m.Explain(nil)})
			}
		}
	}
	return found
}
