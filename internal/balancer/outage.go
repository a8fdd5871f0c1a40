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

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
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
	active := slices.DeleteFunc(slices.Clone(s.members), func(m httpd.Member) bool { return m.Activation != httpd.Active })
	return len(active) > 0 && !slices.ContainsFunc(active, func(m httpd.Member) bool { return !m.State.Failed() })
}

// isCutOff reports whether a web server reaches none of its members although at least one is healthy. It
// requires recent traffic, because httpd clears an error only after a request.
func (mgr *Manager) isCutOff(b Balancer, server serverStatus) bool {
	if !server.hasRecentTraffic(mgr.cfg.Clock()) || !server.allActiveMembersFailed() {
		return false
	}
	return slices.ContainsFunc(server.members, func(m httpd.Member) bool { return mgr.isActiveAndHealthy(b, m) })
}

func (s serverStatus) hasRecentTraffic(now time.Time) bool {
	return s.err == nil && now.Sub(s.usage.lastRequest()) < errorExpiry
}

// isActiveAndHealthy reports whether m is in rotation and its service passes the cluster's probes.
func (mgr *Manager) isActiveAndHealthy(b Balancer, m httpd.Member) bool {
	return m.Activation == httpd.Active && mgr.cfg.Backends.IsBackendHealthy(b.nodeOf(m, mgr.state.State().Nodes), m.Port)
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

// outageEvents returns the balancer outages and recoveries that are not in the event log yet.
func (pl planner) outageEvents() (events []cluster.Reason) {
	addEvent := func(subject string, cause cluster.Cause, text string) {
		events = append(events, cluster.Reason{Rule: cluster.RuleBalancer, Cause: cause, Text: text,
			Evidence: []string{subject}})
	}
	openOutages := OpenOutages(pl.st.Events)
	for _, subject := range slices.Sorted(maps.Keys(openOutages)) {
		i := slices.IndexFunc(pl.balancers, func(b Balancer) bool { return b.subject() == subject })
		if i < 0 {
			addEvent(subject, cluster.CauseServed, subject+" is no longer configured")
		} else if slices.ContainsFunc(pl.balancers[i].URLs, pl.isServing) {
			addEvent(subject, cluster.CauseServed, "a web server of "+subject+" serves again")
		}
	}
	if pl.st.Maintenance.Covering("", "", "") != nil {
		return events
	}
	for _, b := range pl.balancers {
		if why := pl.outageReason(b); why != "" && openOutages[b.subject()] == nil {
			addEvent(b.subject(), cluster.CauseDown, "no web server of "+b.subject()+" serves: "+why)
		}
	}
	return events
}

func (pl planner) isServing(url string) bool {
	return pl.servers[url].err == nil && !pl.servers[url].allActiveMembersFailed()
}

// outageReason explains why all web servers of b have been down for longer than restartGrace. It returns ""
// if one is up, or if the group that runs the web server reports the outage.
func (pl planner) outageReason(b Balancer) string {
	var silence, cut string
	for _, url := range b.URLs {
		switch server := pl.servers[url]; {
		case !server.unresponsiveSince.IsZero() && pl.now.Sub(server.unresponsiveSince) >= restartGrace:
			silence = cmp.Or(silence, server.err.Error())
		case !server.cutOffSince.IsZero() && server.usage.lastRequest().Sub(server.cutOffSince) >= restartGrace:
			// Requests still failed after the grace period.
			cut = url + " reaches none of the healthy Tomcats"
		default:
			return ""
		}
	}
	if cut == "" && !b.isResource(pl.backends) {
		return silence
	}
	return cut
}

// subject identifies the balancer in events and notifications.
func (b Balancer) subject() string { return "balancer " + b.Name }

// isResource reports whether the cluster runs the web server as a resource. Its group then reports any
// outage.
func (b Balancer) isResource(backends Backends) bool {
	return len(backends.GroupsOnPort(portOf(b.URLs[0]))) > 0
}

// OpenOutages returns the event that opened each unresolved balancer outage, keyed by "balancer NAME".
func OpenOutages(events []cluster.Event) map[string]*cluster.Event {
	openOutages := map[string]*cluster.Event{}
	for i := range events {
		if r := &events[i].Reason; r.Rule == cluster.RuleBalancer && r.Cause != "" && len(r.Evidence) > 0 {
			subject := r.Evidence[0]
			delete(openOutages, subject)
			if r.Cause == cluster.CauseDown {
				openOutages[subject] = &events[i]
			}
		}
	}
	return openOutages
}

// recordOutages appends events to the event log. The next pass retries any that fail.
func (mgr *Manager) recordOutages(ctx context.Context, events []cluster.Reason) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for _, r := range events {
		c := cluster.Proposal{Command: cluster.RecordEvent{}, At: time.Now(), By: mgr.cfg.Node, Reason: r}
		if _, err := mgr.state.Propose(ctx, c); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			mgr.cfg.Log.Warn("noting the outage of a balancer", "err", err)
		}
	}
}
