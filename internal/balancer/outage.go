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
	var op *net.OpError
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, httpd.ErrServerError) ||
		errors.As(err, &op) && (op.Op == "dial" || op.Op == "read")
}

// allActiveMembersFailed reports whether the web server has active members and all of them are in error.
func (a serverStatus) allActiveMembersFailed() bool {
	active := slices.DeleteFunc(slices.Clone(a.members), func(m httpd.Member) bool { return m.Activation != httpd.Active })
	return len(active) > 0 && !slices.ContainsFunc(active, func(m httpd.Member) bool { return !m.State.Failed() })
}

// isCutOff reports whether a web server reaches none of its members although at least one is healthy. It
// requires recent traffic, because httpd clears an error only after a request.
func (k *Manager) isCutOff(b Balancer, a serverStatus) bool {
	return a.err == nil && a.allActiveMembersFailed() && k.cfg.Clock().Sub(a.usage.lastRequest()) < errorExpiry &&
		slices.ContainsFunc(a.members, func(m httpd.Member) bool {
			return m.Activation == httpd.Active && k.cfg.Healthy(b.nodeOf(m, k.state.State().Nodes), m.Port)
		})
}

// unreachableMembers returns the healthy members that a web server with recent traffic cannot reach, each
// with the time when that began. Clients do not notice such a member until another one fails.
func (k *Manager) unreachableMembers(b Balancer, a serverStatus, before map[string]time.Time) map[string]time.Time {
	out := map[string]time.Time{}
	for _, m := range a.members {
		if a.err == nil && k.cfg.Clock().Sub(a.usage.lastRequest()) < errorExpiry && m.Activation == httpd.Active &&
			m.State.Failed() && k.cfg.Healthy(b.nodeOf(m, k.state.State().Nodes), m.Port) {
			out[m.Balancer+" "+m.Name] = cmp.Or(before[m.Balancer+" "+m.Name], k.cfg.Clock())
		}
	}
	return out
}

// staysUnreachable reports whether a healthy member is still in error after the web server has had time to
// retry it.
func (k *Manager) staysUnreachable(url string, m Member) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.servers[url]
	since, is := a.unreachableSince[m.Balancer+" "+m.Name]
	return is && m.State == httpd.Error && a.usage.lastRequest().Sub(since) >= errorExpiry+restartGrace
}

// outageEvents returns the balancer outages and recoveries that are not in the event log yet.
func (w planner) outageEvents() (events []cluster.Reason) {
	tell := func(subject string, cause cluster.Cause, text string) {
		events = append(events, cluster.Reason{Rule: cluster.RuleBalancer, Cause: cause, Text: text,
			Evidence: []string{subject}})
	}
	openOutages := OpenOutages(w.st.Events)
	for _, subject := range slices.Sorted(maps.Keys(openOutages)) {
		i := slices.IndexFunc(w.balancers, func(b Balancer) bool { return b.subject() == subject })
		if i < 0 {
			tell(subject, cluster.CauseServed, subject+" is no longer configured")
		} else if slices.ContainsFunc(w.balancers[i].URLs, w.isServing) {
			tell(subject, cluster.CauseServed, "a web server of "+subject+" serves again")
		}
	}
	if w.st.Maintenance.Covering("", "", "") != nil {
		return events
	}
	for _, b := range w.balancers {
		if why := w.outageReason(b); why != "" && openOutages[b.subject()] == nil {
			tell(b.subject(), cluster.CauseDown, "no web server of "+b.subject()+" serves: "+why)
		}
	}
	return events
}

func (w planner) isServing(url string) bool {
	return w.servers[url].err == nil && !w.servers[url].allActiveMembersFailed()
}

// outageReason explains why all web servers of b have been down for longer than restartGrace. It returns ""
// if one is up, or if the group that runs the web server reports the outage.
func (w planner) outageReason(b Balancer) string {
	var silence, cut string
	for _, url := range b.URLs {
		switch a := w.servers[url]; {
		case !a.unresponsiveSince.IsZero() && w.now.Sub(a.unresponsiveSince) >= restartGrace:
			silence = cmp.Or(silence, a.err.Error())
		case !a.cutOffSince.IsZero() && a.usage.lastRequest().Sub(a.cutOffSince) >= restartGrace:
			// Requests still failed after the grace period.
			cut = url + " reaches none of the healthy Tomcats"
		default:
			return ""
		}
	}
	if cut == "" && !b.isResource(w.behind) {
		return silence
	}
	return cut
}

// subject identifies the balancer in events and notifications.
func (b Balancer) subject() string { return "balancer " + b.Name }

// isResource reports whether the cluster runs the web server as a resource. Its group then reports any
// outage.
func (b Balancer) isResource(behind func(port int) []string) bool {
	return len(behind(portOf(b.URLs[0]))) > 0
}

// OpenOutages returns the event that opened each unresolved balancer outage, keyed by "balancer NAME".
func OpenOutages(events []cluster.Event) map[string]*cluster.Event {
	openOutages := map[string]*cluster.Event{}
	for i := range events {
		if r := &events[i].Reason; r.Rule == cluster.RuleBalancer && r.Cause != "" && len(r.Evidence) > 0 {
			if delete(openOutages, r.Evidence[0]); r.Cause == cluster.CauseDown {
				openOutages[r.Evidence[0]] = &events[i]
			}
		}
	}
	return openOutages
}

// recordOutages appends events to the event log. The next pass retries any that fail.
func (k *Manager) recordOutages(ctx context.Context, events []cluster.Reason) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for _, r := range events {
		c := cluster.Proposal{Command: cluster.RecordEvent{}, At: time.Now(), By: k.cfg.Node, Reason: r}
		if _, err := k.state.Propose(ctx, c); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			k.cfg.Log.Warn("noting the outage of a balancer", "err", err)
		}
	}
}
