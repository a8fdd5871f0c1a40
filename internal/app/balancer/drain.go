package balancer

import (
	"fmt"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/base/timefmt"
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

// next returns the progress after another poll.
func (d drainProgress) next(limits Drain, mode nodeMode, traffic nodeTraffic, now time.Time) drainProgress {
	//safeguard:balancer-outage
	if traffic.wouldCauseOutage {
		return drainProgress{
			blocked:    true,
			waitReason: "no other balancer member is active and available. For details, run `hactl balancer status`",
		}
	}
	if d.since.IsZero() {
		d = drainProgress{phase: httpd.Disabled, since: now, lastRequest: now, requests: traffic.requests}
		if traffic.stopped {
			d.phase = httpd.Stopped
		}
	}
	if traffic.requests != d.requests {
		d.requests, d.lastRequest = traffic.requests, now
	}

	idle := traffic.isConfirmed() && now.Sub(d.lastRequest) >= limits.IdleTimeout
	sessionsOver := idle || now.Sub(d.since) >= limits.SessionTimeout
	shouldStop := mode == modeStopped || mode == modeDrained && sessionsOver
	switch {
	case mode == modePaused:
		d.phase, d.since = httpd.Disabled, now
	case d.phase == httpd.Disabled && shouldStop:
		d.phase, d.since = httpd.Stopped, now
		traffic.updatePending = true
	}

	finished := traffic.isConfirmed() && traffic.inFlight <= limits.MaxInFlight
	requestsOver := finished || now.Sub(d.since) >= limits.RequestTimeout
	d.done = traffic.lastMember || d.phase == httpd.Stopped && requestsOver
	d.waitReason = d.describeWait(limits, traffic, now)
	return d
}

// isConfirmed reports whether every web server is known to have applied the current phase.
func (t nodeTraffic) isConfirmed() bool { return !t.updatePending && !t.serverUnreachable }

func (d drainProgress) describeWait(limits Drain, traffic nodeTraffic, now time.Time) string {
	elapsed := now.Sub(d.since)
	if d.phase == httpd.Disabled {
		return fmt.Sprintf("existing sessions can continue for another %s", timefmt.Duration(limits.SessionTimeout-elapsed))
	}
	remaining := timefmt.Duration(limits.RequestTimeout - elapsed)
	switch {
	case traffic.serverUnreachable:
		return fmt.Sprintf("a web server is not responding (waiting for another %s)", remaining)
	case traffic.inFlight == 0:
		return "no requests are in progress, and the web servers are being updated"
	}
	return fmt.Sprintf("%d requests are in progress (waiting for at most another %s)", traffic.inFlight, remaining)
}
