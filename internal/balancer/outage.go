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

// silent reports that no working web server is there, unlike one that refuses the password or the certificate.
func silent(err error) bool {
	var op *net.OpError
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, httpd.ErrBroken) ||
		errors.As(err, &op) && (op.Op == "dial" || op.Op == "read")
}

// stranded reports that a web server has active members, and all of them in error.
func (a answer) stranded() bool {
	active := slices.DeleteFunc(slices.Clone(a.members), func(m httpd.Member) bool { return m.Activation != httpd.Active })
	return len(active) > 0 && !slices.ContainsFunc(active, func(m httpd.Member) bool { return !m.State.Failed() })
}

// cutOff reports that a web server is stranded although the service of a member is healthy. Without clients that says
// nothing: httpd learns only by requests that an error has ended.
func (k *Keeper) cutOff(b Balancer, a answer) bool {
	return a.err == nil && a.stranded() && k.Clock().Sub(a.used.newest()) < errorExpiry &&
		slices.ContainsFunc(a.members, func(m httpd.Member) bool {
			return m.Activation == httpd.Active && k.Healthy(b.node(m, k.state.State().Nodes), m.Port)
		})
}

// missed has the members that a web server with clients does not reach although their service is healthy, and since
// when. Nobody notices that until another member fails.
func (k *Keeper) missed(b Balancer, a answer, before map[string]time.Time) map[string]time.Time {
	out := map[string]time.Time{}
	for _, m := range a.members {
		if a.err == nil && k.Clock().Sub(a.used.newest()) < errorExpiry && m.Activation == httpd.Active &&
			m.State.Failed() && k.Healthy(b.node(m, k.state.State().Nodes), m.Port) {
			out[m.Balancer+" "+m.Name] = cmp.Or(before[m.Balancer+" "+m.Name], k.Clock())
		}
	}
	return out
}

// misses reports that a web server has had the time to try such a member again, and still has it in error.
func (k *Keeper) misses(url string, m Member) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	a := k.answers[url]
	since, is := a.missed[m.Balancer+" "+m.Name]
	return is && m.State == httpd.Error && a.used.newest().Sub(since) >= errorExpiry+restartTime
}

// outages are the balancers that are down, and those that serve again, as far as the history does not say so yet.
func (w world) outages() (news []cluster.Reason) {
	tell := func(subject string, cause cluster.Cause, text string) {
		news = append(news, cluster.Reason{Rule: cluster.RuleBalancer, Cause: cause, Text: text,
			Evidence: []string{subject}})
	}
	told := Down(w.st.Events)
	for _, subject := range slices.Sorted(maps.Keys(told)) {
		i := slices.IndexFunc(w.tables, func(b Balancer) bool { return b.subject() == subject })
		if i < 0 {
			tell(subject, cluster.CauseServed, subject+" is no longer configured")
		} else if slices.ContainsFunc(w.tables[i].URLs, w.works) {
			tell(subject, cluster.CauseServed, "a web server of "+subject+" serves again")
		}
	}
	if w.st.Maintenance.Covering("", "", "") != nil {
		return news
	}
	for _, b := range w.tables {
		if why := w.down(b); why != "" && told[b.subject()] == nil {
			tell(b.subject(), cluster.CauseDown, "no web server of "+b.subject()+" serves: "+why)
		}
	}
	return news
}

func (w world) works(url string) bool { return w.answers[url].err == nil && !w.answers[url].stranded() }

// down says why no web server of a balancer has served for longer than a restart takes; empty: one does, or a group
// tells of it.
func (w world) down(b Balancer) string {
	var silence, cut string
	for _, url := range b.URLs {
		switch a := w.answers[url]; {
		case !a.silentSince.IsZero() && w.now.Sub(a.silentSince) >= restartTime:
			silence = cmp.Or(silence, a.err.Error())
		case !a.cutSince.IsZero() && a.used.newest().Sub(a.cutSince) >= restartTime: // a request has failed that late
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

// Down has the balancers of which a history says that they are down, by subject, and the event that says so.
func Down(events []cluster.Event) map[string]*cluster.Event {
	told := map[string]*cluster.Event{}
	for i := range events {
		if r := &events[i].Reason; r.Rule == cluster.RuleBalancer && r.Cause != "" && len(r.Evidence) > 0 {
			if delete(told, r.Evidence[0]); r.Cause == cluster.CauseDown {
				told[r.Evidence[0]] = &events[i]
			}
		}
	}
	return told
}

// record writes such news into the history. What fails is tried again at the next look.
func (k *Keeper) record(ctx context.Context, news []cluster.Reason) {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for _, r := range news {
		c := cluster.Proposal{Command: cluster.RecordEvent{}, At: time.Now(), By: k.Node, Reason: r}
		if _, err := k.state.Propose(ctx, c); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			k.Log.Warn("noting the outage of a balancer", "err", err)
		}
	}
}
