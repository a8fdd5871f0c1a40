package lab

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A ClientReport summarizes the requests of an interval.
type ClientReport struct {
	To         time.Time
	OK, Failed int            // excludes requests in flight, see Client.IsSettled
	Errors     map[string]int // failed requests by class
	Nodes      map[string]int // successful requests by node

	// Gap is the longest time between consecutive successful requests, including gaps that extend to either
	// end of the interval. If the interval contains one fault, Gap is the downtime that it caused.
	Gap      time.Duration
	P99, Max time.Duration // latency of successful requests
}

// String returns a one-line summary.
func (r ClientReport) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "gap %s, failed %d of %d", r.Gap.Round(100*time.Microsecond), r.Failed, r.OK+r.Failed)
	for _, k := range slices.Sorted(maps.Keys(r.Errors)) {
		fmt.Fprintf(&b, ", %s %d", k, r.Errors[k])
	}
	for _, k := range slices.Sorted(maps.Keys(r.Nodes)) {
		fmt.Fprintf(&b, ", %s answered %d", k, r.Nodes[k])
	}
	fmt.Fprintf(&b, ", p99 %s", r.P99.Round(10*time.Microsecond))
	return b.String()
}

// summarizeRequests builds a report from requests, which must be sorted by End. lastSuccess is the end of the
// last successful request before since, or zero if there was none.
func summarizeRequests(requests []Request, lastSuccess, since, now time.Time) ClientReport {
	r := ClientReport{To: now, Errors: map[string]int{}, Nodes: map[string]int{}}
	if lastSuccess.IsZero() {
		lastSuccess = since
	}
	var latencies []time.Duration
	for _, req := range requests {
		if req.Err != "" {
			r.Failed++
			r.Errors[req.Err]++
			continue
		}
		r.Gap, lastSuccess = max(r.Gap, req.End.Sub(lastSuccess)), req.End
		r.OK++
		r.Nodes[req.Node]++
		latencies = append(latencies, req.End.Sub(req.Start))
	}
	r.Gap = max(r.Gap, now.Sub(lastSuccess))
	if n := len(latencies); n > 0 {
		slices.Sort(latencies)
		r.P99, r.Max = latencies[n*99/100], latencies[n-1]
	}
	return r
}
