package balancer

import (
	"fmt"
	"time"

	"hacluster/internal/httpd"
	"hacluster/internal/timefmt"
)

// drainProgress tracks the drain of one node in one [[balancer]]. Times come from the boot-time clock. It is
// not replicated: a new leader rebuilds it from the status pages.
type drainProgress struct {
	phase       httpd.Activation // Disabled (no new sessions), then Stopped (no requests).
	since       time.Time        // When the phase began.
	requests    uint64           // The request counter at the last poll.
	lastRequest time.Time        // When the counter last changed.
	done        bool             // The node's services may be stopped.
	blocked     bool             // Continuing the drain would cause an outage.
	waitReason  string           // What the drain is waiting for, as shown to users.
}

// nodeTraffic sums up what the web servers of one [[balancer]] report about the members of one node.
type nodeTraffic struct {
	members           int
	inFlight          int
	requests          uint64
	stopped           bool // A claimed member is already stopped.
	updatePending     bool // A member does not have its desired activation yet.
	serverUnreachable bool // A web server cannot be polled and may still be sending requests.
	lastMember        bool // The node stays in rotation because there is no alternative.
	wouldCauseOutage  bool // There is no alternative, although another node should be available.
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
