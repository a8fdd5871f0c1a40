package agent

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/health"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
)

const (
	reachabilityInterval = 10 * time.Second
	unreachableThreshold = 3               // consecutive failures before a warning, so that a restart causes none
	reachabilityTimeout  = 2 * time.Second // for one connection attempt
)

// reachabilityMonitor connects to the VIPs of the groups that other nodes own, as a client would. Probes run
// on the service's own machine, so they cannot detect a firewall that blocks clients.
type reachabilityMonitor struct {
	nodeName string
	local    localView
	onChange func() // called when unreachableEndpoints changes; must not block

	endpoints   atomic.Pointer[[]clientEndpoint]
	unreachable atomic.Pointer[map[string]string]
}

// localView is what this node knows about the cluster and itself. *Node implements it.
type localView interface {
	state() cluster.State
	sentReport() cluster.Report
	hasLease() bool
}

// clientEndpoint is an address (VIP:port) to which the clients of a group connect.
type clientEndpoint struct{ group, addr string }

// configure derives the endpoints from the probes: if a probe checks a port on the node itself, clients are
// assumed to use that port at the VIPs.
func (m *reachabilityMonitor) configure(c config.Cluster) {
	var all []clientEndpoint
	for _, g := range c.Groups {
		for _, r := range g.EssentialResources() {
			if virtualIP := r.Spec.Address.Addr(); virtualIP.IsValid() {
				all = append(all, clientEndpoints(g, virtualIP)...)
			}
		}
	}
	m.endpoints.Store(&all)
}

func clientEndpoints(g config.Group, virtualIP netip.Addr) (out []clientEndpoint) {
	for _, r := range g.EssentialResources() {
		for _, p := range r.Probes {
			e := clientEndpoint{group: g.Name, addr: netip.AddrPortFrom(virtualIP, uint16(p.TargetPort())).String()}
			if isWebProbe(p) && probesOwnNode(p, virtualIP) && !slices.Contains(out, e) {
				out = append(out, e)
			}
		}
	}
	return out
}

// isWebProbe reports whether a probe checks a web server or Tomcat. Other servers may penalize connections
// that never log in: MariaDB blocks a host after 100 of them (max_connect_errors), which would lock out the
// standby.
func isWebProbe(p health.Spec) bool { return p.URL != "" || p.Kind == health.KindAJP }

// probesOwnNode reports whether a probe targets the node that runs it, directly or through the VIP.
func probesOwnNode(p health.Spec, virtualIP netip.Addr) bool {
	addr, err := netip.ParseAddr(p.TargetHost())
	return p.TargetsLocalNode() || err == nil && addr == virtualIP
}

// run checks the endpoints periodically until ctx is canceled.
func (m *reachabilityMonitor) run(ctx context.Context) {
	failed := map[clientEndpoint]int{}
	for clock.Sleep(ctx, reachabilityInterval) {
		m.check(failed, func(addr string) error {
			d := net.Dialer{Timeout: reachabilityTimeout}
			conn, err := d.DialContext(ctx, "tcp", addr)
			if err == nil {
				err = conn.Close()
			}
			return err
		})
	}
}

// check tries each endpoint once and updates failed, which counts consecutive failures. Only endpoints that
// this node has reached before are counted, because the others may be blocked on purpose.
func (m *reachabilityMonitor) check(failed map[clientEndpoint]int, dial func(addr string) error) {
	endpoints := m.endpoints.Load()
	if endpoints == nil {
		return
	}
	unreachable := map[string]string{}
	st := m.local.state()
	for _, e := range *endpoints {
		g := st.Groups[e.group]
		failures, everReached := failed[e]
		switch {
		case g.Phase != cluster.PhaseOwned || g.Owner == m.nodeName:
			failures = 0
		case len(g.OfflineResources) > 0:
			// an administrator has stopped some of its resources
			failures = 0
		case g.Drain != nil: // the previous owner still has the VIP and would connect to itself
			failures = 0
		case st.IsGroupDown(e.group):
			// the group is known to be down, so a failure says nothing about a firewall
			failures = 0
		default:
			err := dial(e.addr)
			if err == nil {
				failures = 0
				everReached = true
			} else if m.isCutOff(e.group, g.Owner) {
				failures = 0 // the network is down, so the failure says nothing about a firewall
			} else {
				failures++
			}
		}
		if everReached {
			failed[e] = failures
		}
		if everReached && failures >= unreachableThreshold {
			unreachable[e.group] = e.addr
		}
	}
	if !maps.Equal(m.unreachableEndpoints(), unreachable) {
		m.unreachable.Store(&unreachable)
		m.onChange()
	}
}

// isCutOff reports whether this node may have lost the client network of a group, or cannot reach its owner.
func (m *reachabilityMonitor) isCutOff(group, owner string) bool {
	r := m.local.sentReport()
	return !m.local.hasLease() || r.Groups[group].HasLocalObstacle() || slices.Contains(r.UnreachableNodes, owner)
}

// unreachableEndpoints maps groups to an endpoint that this node could reach before and no longer can.
func (m *reachabilityMonitor) unreachableEndpoints() map[string]string {
	if k := m.unreachable.Load(); k != nil {
		return *k
	}
	return nil
}
