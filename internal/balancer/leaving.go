package balancer

import (
	"fmt"
	"time"

	"hacluster/internal/httpd"
	"hacluster/internal/timefmt"
)

// leaving is how far the members of one node are on their way out of one [[balancer]]. Instants are of the node's
// boot-time clock. Another leader begins anew with what the web servers say.
type leaving struct {
	phase    httpd.Activation // Disabled, then Stopped
	since    time.Time        // of the phase
	requests uint64           // as counted at the newest look
	moved    time.Time        // when that number last changed
	over     bool             // nobody needs to wait any longer
	alone    bool             // as in clients
	text     string           // what is waited for
}

// clients is what all web servers of a [[balancer]] say of the members of one node.
type clients struct {
	members  int
	busy     int
	requests uint64
	stopped  bool // a member that the cluster has taken out gets no requests any more
	untold   bool // a member does not do yet what it should
	unsure   bool // a web server does not answer, and may send requests
	last     bool // no other member could serve: it is not taken out
	alone    bool // the same, and another one should: clients would meet an outage
}

// next is one look later.
func (l leaving) next(d Drain, a aim, c clients, now time.Time) leaving {
	//safeguard:balancer-outage
	if c.alone {
		return leaving{alone: true, text: "no other member gets requests and answers: `hactl balancer status` shows why"}
	}
	if l.since.IsZero() {
		l = leaving{phase: httpd.Disabled, since: now, moved: now, requests: c.requests}
		if c.stopped {
			l.phase = httpd.Stopped
		}
	}
	if c.requests != l.requests {
		l.requests, l.moved = c.requests, now
	}
	stop := a == aimStop || a == aimDrain && (now.Sub(l.since) >= d.Sessions ||
		!c.untold && !c.unsure && now.Sub(l.moved) >= d.Quiet)
	switch {
	case a == aimPaused:
		l.phase, l.since = httpd.Disabled, now
	case l.phase == httpd.Disabled && stop:
		l.phase, l.since, c.untold = httpd.Stopped, now, true
	}
	left := d.Requests - now.Sub(l.since)
	//safeguard:balancer-unfinished
	l.over = c.last || l.phase == httpd.Stopped && (left <= 0 || !c.untold && !c.unsure && c.busy <= d.Busy)
	switch {
	case l.phase == httpd.Disabled:
		l.text = fmt.Sprintf("clients with a session may go on for another %s", timefmt.Duration(d.Sessions-now.Sub(l.since)))
	case c.unsure:
		l.text = fmt.Sprintf("a web server does not answer, and is given another %s", timefmt.Duration(left))
	case c.busy == 0:
		l.text = "no request is under way, and the web servers are being told"
	default:
		l.text = fmt.Sprintf("%d requests are under way, for another %s at most", c.busy, timefmt.Duration(left))
	}
	return l
}
