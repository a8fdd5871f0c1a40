package balancer

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"slices"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// isUnresponsive reports whether err means that the web server is not working. A rejected password or
// certificate does not mean that.
func isUnresponsive(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, httpd.ErrServerError) {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && (op.Op == "dial" || op.Op == "read")
}

// allActiveMembersFailed reports whether the web server has active members and all of them are in error.
func (s serverStatus) allActiveMembersFailed() bool {
	active := slices.DeleteFunc(slices.Clone(s.members), func(m polledMember) bool { return !m.IsInRotation() })
	return len(active) > 0 && !slices.ContainsFunc(active, func(m polledMember) bool { return !m.State.Failed() })
}

// isCutOff reports whether a web server reaches none of its members although at least one is healthy. It
// requires recent traffic, because httpd clears an error only after a request.
func (mgr *Manager) isCutOff(b Balancer, server serverStatus) bool {
	if !server.hasRecentTraffic(mgr.cfg.Clock()) || !server.allActiveMembersFailed() {
		return false
	}
	return slices.ContainsFunc(server.members, func(m polledMember) bool { return mgr.isActiveAndHealthy(b, m) })
}

func (s serverStatus) hasRecentTraffic(now time.Time) bool {
	return s.err == nil && now.Sub(s.usage.lastRequest()) < errorExpiry
}

// isActiveAndHealthy reports whether m is in rotation and its service passes the cluster's probes.
func (mgr *Manager) isActiveAndHealthy(b Balancer, m polledMember) bool {
	return m.IsInRotation() && mgr.cfg.Backends.IsBackendHealthy(b.nodeOf(m, mgr.state.State().Nodes), m.Port)
}

// unreachableMembers returns the healthy members that a web server with recent traffic cannot reach, each
// with the time when that began. Clients do not notice such a member until another one fails.
func (mgr *Manager) unreachableMembers(b Balancer, server serverStatus, previous map[string]time.Time) map[string]time.Time {
	now := mgr.cfg.Clock()
	if !server.hasRecentTraffic(now) {
		return nil
	}
	since := map[string]time.Time{}
	for _, m := range server.members {
		if m.State.Failed() && mgr.isActiveAndHealthy(b, m) {
			key := m.Balancer + " " + m.Name
			since[key] = cmp.Or(previous[key], now)
		}
	}
	return since
}

// staysUnreachable reports whether a healthy member is still in error after the web server has had time to
// retry it.
func (mgr *Manager) staysUnreachable(url string, m Member) bool {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	server := mgr.servers[url]
	since, ok := server.unreachableSince[m.Balancer+" "+m.Name]
	return ok && m.State == httpd.Error && server.usage.lastRequest().Sub(since) >= errorExpiry+restartGrace
}

// outages returns a condition for each balancer whose web servers are all down. The caller holds mu.
//
// An outage that is already an incident lasts until a web server is seen working. That covers the time in which a new
// leader has no observations yet, and a web server that gets no requests and therefore never retries its members.
func (mgr *Manager) outages(st cluster.State) (conditions []incident.Condition) {
	open := openOutages(st)
	if mgr.balancers == nil { // The configuration is not known yet.
		for _, name := range slices.Sorted(maps.Keys(open)) {
			conditions = append(conditions, open[name])
		}
	}
	for _, b := range mgr.balancers {
		if previous, isOpen := open[b.Name]; isOpen {
			if !slices.ContainsFunc(b.URLs, mgr.isAvailable) {
				conditions = append(conditions, previous)
			}
		} else if outage, isDown := mgr.detectOutage(b); isDown {
			conditions = append(conditions, outage)
		}
	}
	return conditions
}

// isAvailable reports whether this node, as the leader, has seen the web server working. The caller holds mu.
func (mgr *Manager) isAvailable(url string) bool {
	server, polled := mgr.servers[url]
	return mgr.hasPlanned() && polled && server.err == nil && !server.allActiveMembersFailed()
}

// hasPlanned reports whether this node has completed a pass as the leader. Otherwise its observations may be a minute
// old. The caller holds mu.
func (mgr *Manager) hasPlanned() bool { return len(mgr.plannedModes) > 0 }

// detectOutage reports whether all web servers of b have been down for longer than restartGrace. It ignores an outage
// that the group which runs the web server reports. The caller holds mu.
func (mgr *Manager) detectOutage(b Balancer) (outage incident.Condition, isDown bool) {
	if !mgr.hasPlanned() {
		return incident.Condition{}, false
	}
	var firstError error
	var cutOffURL string
	for _, url := range b.URLs {
		switch server := mgr.servers[url]; {
		case !server.unresponsiveSince.IsZero() && mgr.cfg.Clock().Sub(server.unresponsiveSince) >= restartGrace:
			firstError = cmp.Or(firstError, server.err)
		case !server.cutOffSince.IsZero() && server.usage.lastRequest().Sub(server.cutOffSince) >= restartGrace:
			cutOffURL = url // Requests still failed after the grace period.
		default:
			return incident.Condition{}, false
		}
	}
	subject := incident.Subject{Name: b.Name}
	if cutOffURL != "" {
		return incident.New(catalog.BalancerDown, subject, "url", cutOffURL), true
	}
	return incident.New(catalog.BalancerDown, subject, "error", firstError), !b.isResource(mgr.cfg.Backends)
}

// openOutages returns the conditions of the active balancer-down incidents, by the name of the balancer.
func openOutages(st cluster.State) map[string]incident.Condition {
	open := map[string]incident.Condition{}
	for _, in := range st.Incidents.Open {
		if in.Code == catalog.BalancerDown && in.IsActive() {
			open[in.Subject.Name] = in.Condition
		}
	}
	return open
}

// isResource reports whether the cluster runs the web server as a resource. Its group then reports any
// outage.
func (b Balancer) isResource(backends Backends) bool {
	return len(backends.GroupsOnPort(portOf(b.URLs[0]))) > 0
}
