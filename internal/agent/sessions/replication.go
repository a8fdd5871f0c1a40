package sessions

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// Tomcat logs nothing if it finds no other Tomcat. This file observes the connections instead. A member cannot tell whether the
// other Tomcat should be running, so the leader judges the results (cluster.FindReplicationFault).

const (
	replicationInterval = 10 * time.Second
	// connectTimeout allows for two repetitions of a lost SYN.
	connectTimeout = 4 * time.Second
)

// A receiver describes the sockets at the port on which a Tomcat receives sessions.
type receiver struct {
	address     netip.Addr // zero if nothing listens
	isConnected bool
}

// watchReplication checks the Tomcats that replicate their sessions, until ctx is canceled.
func (m *Mover) watchReplication(ctx context.Context) {
	for clock.Sleep(ctx, replicationInterval) {
		for _, s := range m.all() {
			var report cluster.ReplicationReport
			if found := s.read().found; s.spec.EveryNode && found.ReceiverPort != 0 {
				report = m.checkReplication(ctx, s.spec.Group, found.ReceiverPort)
				report.Version = found.Version
			}
			s.update(func(n *notes) { n.replication = report })
		}
	}
}

// checkReplication returns the zero value if the sockets cannot be listed.
func (m *Mover) checkReplication(ctx context.Context, group string, port uint16) cluster.ReplicationReport {
	own, err := inspectReceiver(port)
	if err != nil {
		m.cfg.Log.Debug("failed to list the connections of session replication", "err", err)
		return cluster.ReplicationReport{}
	}
	report := cluster.ReplicationReport{Port: port, HasPartner: own.isConnected}

	// The service can edit server.xml, so only the members' own addresses are used. They say nothing about a separate network.
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	st := m.cfg.State()
	if !own.address.IsUnspecified() && !slices.Contains(resolveAll(ctx, st.Nodes[m.cfg.Node].Addresses), own.address) {
		return report
	}

	policy, _ := st.Policy.Group(group)
	others := slices.DeleteFunc(slices.Clone(st.PossibleOwners(policy)), func(node string) bool { return node == m.cfg.Node })
	isUnreachable := make([]bool, len(others))
	var tasks sync.WaitGroup
	for i, node := range others {
		tasks.Go(func() {
			addresses := resolveAll(ctx, st.Nodes[node].Addresses)
			isUnreachable[i] = len(addresses) > 0 && !acceptsAny(ctx, addresses, port)
		})
	}
	tasks.Wait()

	for i, node := range others {
		if isUnreachable[i] {
			report.Unreachable = append(report.Unreachable, node)
		}
	}
	return report
}

// resolveAll returns the IP addresses of a node, given its cluster addresses as HOST:PORT.
func resolveAll(ctx context.Context, addresses []string) (all []netip.Addr) {
	for _, address := range addresses {
		host, _, _ := net.SplitHostPort(address)
		found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // Another check reports a name that does not resolve.
		for _, ip := range found {
			all = append(all, ip.Unmap())
		}
	}
	return all
}

// acceptsAny reports whether a port accepts a connection at one of the addresses. Tomcat ignores a connection without data.
func acceptsAny(ctx context.Context, addresses []netip.Addr, port uint16) bool {
	results := make(chan bool, len(addresses))
	for _, address := range addresses {
		go func() {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(address, port).String())
			if err == nil {
				conn.Close()
			}
			results <- err == nil
		}()
	}
	for range addresses {
		if <-results {
			return true
		}
	}
	return false
}
