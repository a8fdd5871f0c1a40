// This file tries from this node whether a group of another one accepts connections at its floating address, as
// clients do. Probes ask a service on its own machine: they do not see a firewall that keeps clients out.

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
	unreachableThreshold = 3               // in a row that fail before it is told: the service may restart
	reachabilityTimeout  = 2 * time.Second // for one connection
)

// reachabilityMonitor tries the groups of other nodes.
type reachabilityMonitor struct {
	nodeName string // this one
	State    func() cluster.State
	onChange func() // unreachableEndpoints has changed; must not wait
	// Own is the report of this node, and whether it holds a lease.
	Own func() (r cluster.Report, leased bool)

	endpoints   atomic.Pointer[[]clientEndpoint]
	unreachable atomic.Pointer[map[string]string]
}

// clientEndpoint is where clients connect.
type clientEndpoint struct{ group, addr string }

// configure follows the configuration: what probes ask on the node itself, clients ask at the floating addresses.
func (o *reachabilityMonitor) configure(c config.Cluster) {
	var all []clientEndpoint
	for _, g := range c.Groups {
		for _, r := range g.EssentialResources() {
			if virtualIP := r.Spec.Address.Addr(); virtualIP.IsValid() {
				all = append(all, clientEndpoints(g, virtualIP)...)
			}
		}
	}
	o.endpoints.Store(&all)
}

func clientEndpoints(g config.Group, virtualIP netip.Addr) (out []clientEndpoint) {
	for _, r := range g.EssentialResources() {
		for _, p := range r.Probes {
			at := clientEndpoint{g.Name, netip.AddrPortFrom(virtualIP, uint16(p.TargetPort())).String()}
			if isWebProbe(p) && probesOwnNode(p, virtualIP) && !slices.Contains(out, at) {
				out = append(out, at)
			}
		}
	}
	return out
}

// isWebProbe reports whether a probe asks a web server or Tomcat. Other servers may punish connections that never log in:
// MariaDB locks a host out after a hundred (max_connect_errors), and so the application of a standby.
func isWebProbe(p health.Spec) bool { return p.URL != "" || p.Kind == health.KindAJP }

// probesOwnNode reports whether a probe asks the node itself.
func probesOwnNode(p health.Spec, virtualIP netip.Addr) bool {
	at, err := netip.ParseAddr(p.TargetHost())
	return p.TargetsLocalNode() || err == nil && at == virtualIP
}

// run tries until ctx ends.
func (o *reachabilityMonitor) run(ctx context.Context) {
	failed := map[clientEndpoint]int{}
	for clock.Sleep(ctx, reachabilityInterval) {
		o.check(failed, func(at string) error {
			d := net.Dialer{Timeout: reachabilityTimeout}
			conn, err := d.DialContext(ctx, "tcp", at)
			if err == nil {
				err = conn.Close()
			}
			return err
		})
	}
}

// check tries each entrance once. failed counts the failures in a row, but only of entrances that this node has reached
// before: any other may be closed to it on purpose.
func (o *reachabilityMonitor) check(failed map[clientEndpoint]int, dial func(at string) error) {
	endpoints := o.endpoints.Load()
	if endpoints == nil {
		return
	}
	unreachable, st := map[string]string{}, o.State()
	incidents := st.Unended()
	for _, e := range *endpoints {
		g, incident := st.Groups[e.group], incidents[e.group]
		failures, everReached := failed[e]
		switch {
		case g.Phase != cluster.PhaseOwned || g.Owner == o.nodeName || len(g.Resources) > 0: // an administrator stopped some
			failures = 0
		case g.Drain != nil: // its former owner still has the address, and would reach itself
			failures = 0
		case incident.Sign() == cluster.SignBad: // known to be down: these tries would still count when it is back
			failures = 0
		case dial(e.addr) == nil:
			failures, everReached = 0, true
		case o.isCutOff(e.group, g.Owner): // these tries would still count when the network is back
			failures = 0
		default:
			failures++
		}
		if everReached {
			failed[e] = failures
		}
		if everReached && failures >= unreachableThreshold {
			unreachable[e.group] = e.addr
		}
	}
	if !maps.Equal(o.unreachableEndpoints(), unreachable) {
		o.unreachable.Store(&unreachable)
		o.onChange()
	}
}

// isCutOff reports that this node may not reach the network of a group's clients, or does not reach its owner at all.
func (o *reachabilityMonitor) isCutOff(group, owner string) bool {
	r, leased := o.Own()
	return !leased || r.Groups[group].Broken() || slices.Contains(r.Unreached, owner)
}

// unreachableEndpoints has, by group, an address that this node reached before, and does not any more.
func (o *reachabilityMonitor) unreachableEndpoints() map[string]string {
	if k := o.unreachable.Load(); k != nil {
		return *k
	}
	return nil
}
