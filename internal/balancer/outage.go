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

// isUnresponsive reports that no working web server is there, unlike one that refuses the password or the certificate.
func isUnresponsive(err error) bool {
	var op *net.OpError
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, httpd.ErrServerError) ||
		errors.As(err, &op) && (op.Op == "dial" || op.Op == "read")
}

// allActiveMembersFailed reports that a web server has active members, and all of them in error.
func (a serverStatus) allActiveMembersFailed() bool {
	active := slices.DeleteFunc(slices.Clone(a.members), func(m httpd.Member) bool { return m.Activation != httpd.Active })
	return len(active) > 0 && !slices.ContainsFunc(active, func(m httpd.Member) bool { return !m.State.Failed() })
}

// isCutOff reports that a web server is stranded although the service of a member is healthy. Without clients that says
// nothing: httpd learns only by requests that an error has ended.
func (k *Manager) isCutOff(b Balancer, a serverStatus) bool {
	return a.err == nil && a.allActiveMembersFailed() && k.cfg.Clock().Sub(a.usage.lastRequest()) < errorExpiry &&
		slices.ContainsFunc(a.members, func(m httpd.Member) bool {
			return m.Activation == httpd.Active && k.cfg.Healthy(b.nodeOf(m, k.state.State().Nodes), m.Port)
		})
}

// unreachableMembers has the members that a web server with clients does not reach although their service is healthy, and since
// when. Nobody notices that until another member fails.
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

// staysUnreachable reports that a web server has had the time to try such a member again, and still has it in error.
func (k *Manager) staysUnreachable(url string, m Member) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.servers[url]
	since, is := a.unreachableSince[m.Balancer+" "+m.Name]
	return is && m.State == httpd.Error && a.usage.lastRequest().Sub(since) >= errorExpiry+restartGrace
}

// outageEvents are the balancers that are down, and those that serve again, as far as the history does not say so yet.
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

// outageReason says why no web server of a balancer has served for longer than a restart takes; empty: one does, or a group
// tells of it.
func (w planner) outageReason(b Balancer) string {
	var silence, cut string
	for _, url := range b.URLs {
		switch a := w.servers[url]; {
		case !a.unresponsiveSince.IsZero() && w.now.Sub(a.unresponsiveSince) >= restartGrace:
			silence = cmp.Or(silence, a.err.Error())
		case !a.cutOffSince.IsZero() && a.usage.lastRequest().Sub(a.cutOffSince) >= restartGrace: // a request has failed that late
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

// subject names the balancer in the history and in notifications.
func (b Balancer) subject() string { return "balancer " + b.Name }

// isResource reports that the cluster runs the web server itself. Then its group says why it is down.
func (b Balancer) isResource(behind func(port int) []string) bool {
	return len(behind(portOf(b.URLs[0]))) > 0
}

// OpenOutages has the balancers of which a history says that they are down, by subject, and the event that says so.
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

// recordOutages writes such news into the history. What fails is tried again at the next look.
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
