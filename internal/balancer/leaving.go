package balancer

import (
	"fmt"
	"time"

	"hacluster/internal/httpd"
	"hacluster/internal/timefmt"
)

// drainProgress is how far the members of one node are on their way out of one [[balancer]]. Instants are of the node's
// boot-time clock. Another leader begins anew with what the web servers say.
type drainProgress struct {
	phase       httpd.Activation // Disabled, then Stopped
	since       time.Time        // of the phase
	requests    uint64           // as counted at the newest look
	lastRequest time.Time        // when that number last changed
	done        bool             // nobody needs to wait any longer
	blocked     bool             // as in clients
	waitReason  string           // what is waited for
}

// nodeTraffic is what all web servers of a [[balancer]] say of the members of one node.
type nodeTraffic struct {
	members           int
	inFlight          int
	requests          uint64
	stopped           bool // a member that the cluster has taken out gets no requests any more
	updatePending     bool // a member does not do yet what it should
	serverUnreachable bool // a web server does not answer, and may send requests
	lastMember        bool // no other member could serve: it is not taken out
	wouldCauseOutage  bool // the same, and another one should: clients would meet an outage
}

// next is one look later.
func (l drainProgress) next(d Drain, a nodeMode, c nodeTraffic, now time.Time) drainProgress {
	//safeguard:balancer-outage
	if c.wouldCauseOutage {
		return drainProgress{blocked: true, waitReason: "no other member gets requests and answers: `hactl balancer status` shows why"}
	}
	if l.since.IsZero() {
		l = drainProgress{phase: httpd.Disabled, since: now, lastRequest: now, requests: c.requests}
		if c.stopped {
			l.phase = httpd.Stopped
		}
	}
	if c.requests != l.requests {
		l.requests, l.lastRequest = c.requests, now
	}
	stop := a == modeStopped || a == modeDrained && (now.Sub(l.since) >= d.SessionTimeout ||
		!c.updatePending && !c.serverUnreachable && now.Sub(l.lastRequest) >= d.IdleTimeout)
	switch {
	case a == modePaused:
		l.phase, l.since = httpd.Disabled, now
	case l.phase == httpd.Disabled && stop:
		l.phase, l.since, c.updatePending = httpd.Stopped, now, true
	}
	left := d.RequestTimeout - now.Sub(l.since)
	//safeguard:balancer-unfinished
	l.done = c.lastMember || l.phase == httpd.Stopped && (left <= 0 || !c.updatePending && !c.serverUnreachable && c.inFlight <= d.MaxInFlight)
	switch {
	case l.phase == httpd.Disabled:
		l.waitReason = fmt.Sprintf("clients with a session may go on for another %s", timefmt.Duration(d.SessionTimeout-now.Sub(l.since)))
	case c.serverUnreachable:
		l.waitReason = fmt.Sprintf("a web server does not answer, and is given another %s", timefmt.Duration(left))
	case c.inFlight == 0:
		l.waitReason = "no request is under way, and the web servers are being told"
	default:
		l.waitReason = fmt.Sprintf("%d requests are under way, for another %s at most", c.inFlight, timefmt.Duration(left))
	}
	return l
}
