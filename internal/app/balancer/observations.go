package balancer

import "time"

// serverStatus is the result of the latest poll of one web server. Each time is zero while its condition does
// not hold.
type serverStatus struct {
	members           []polledMember // From the last successful poll, or nil if there was none.
	err               error
	notRunning        bool      // The connection was refused, so the server forwards no requests.
	notRunningSince   time.Time // restartGrace counts from here, even after a long boot.
	unresponsiveSince time.Time // Since when polls are refused, time out or get a 5xx response.
	cutOffSince       time.Time // Since when the server reaches none of its healthy members.
	usage             usage
	unreachableSince  map[string]time.Time // Healthy members that are in error, keyed by "BALANCER MEMBER".
}

// usage holds the request counter of each balancer of a web server, and the time when it last changed.
type usage map[string]struct {
	requests uint64
	at       time.Time
}

// lastRequest returns when any balancer last received a request.
func (u usage) lastRequest() (at time.Time) {
	for _, b := range u { // order-free: finds the maximum
		if b.at.After(at) {
			at = b.at
		}
	}
	return at
}

// next returns the usage after another poll.
func (u usage) next(members []polledMember, now time.Time) usage {
	out := usage{}
	for _, m := range members {
		b := out[m.Balancer]
		b.requests += m.Requests
		b.at = now
		out[m.Balancer] = b
	}
	for name, b := range out { // order-free: entries are independent
		if before, known := u[name]; known && before.requests == b.requests {
			out[name] = before
		}
	}
	return out
}

// service identifies the backend of a member.
type service struct {
	node string
	port int
}

// Condition is the state of a service according to the cluster's own probes.
type Condition int

const (
	Unknown   Condition = iota // A resource on the node is not ready, but it may be unrelated.
	Ready                      // The service can handle requests, or is not supposed to run.
	Lost                       // The service cannot handle requests, even if httpd has not noticed yet.
	Unhealthy                  // The service fails its probes but may respond, so httpd never notices.
)

func (c Condition) isFailing() bool { return c == Lost || c == Unhealthy }

// serviceHealth debounces the Condition of a service.
type serviceHealth struct {
	condition    Condition
	since        time.Time
	stable       bool      // The condition has lasted for stableAfter.
	failingSince time.Time // Since when the service is Lost or Unhealthy. Zero otherwise.
	lost         bool      // The service failed for stableAfter and has not had a stable recovery.
}

// next returns the health after another observation.
func (h serviceHealth) next(c Condition, now time.Time) serviceHealth {
	if c != h.condition || h.since.IsZero() {
		h.condition, h.since = c, now
	}
	if !c.isFailing() {
		h.failingSince = time.Time{}
	} else if h.failingSince.IsZero() {
		h.failingSince = now
	}
	h.stable = now.Sub(h.since) >= stableAfter
	if c.isFailing() {
		h.lost = h.lost || now.Sub(h.failingSince) >= stableAfter
	} else if h.stable {
		h.lost = false
	}
	return h
}
