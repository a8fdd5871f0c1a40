package main

import (
	"fmt"
	"strings"
	"time"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

const (
	// requestInterval is the time between two requests of the client.
	requestInterval = 20 * time.Millisecond
	// outageMargin is added to the outages that `hactl timing` predicts for an idle host. The end-to-end
	// tests allow the same margin.
	outageMargin = time.Second
	// overloadPercent is the CPU pressure above which the host counts as overloaded. On such a host a
	// restarting agent may be late, for example.
	overloadPercent = 50
	// maxLostSessions is the number of sessions that a crash may lose, because Tomcat replicates them
	// asynchronously. The end-to-end tests allow the same number.
	maxLostSessions = 2
)

// outcome is what was measured during an event or a quiet period.
type outcome struct {
	name           string
	seamless       bool          // no request may fail unless the host is overloaded or stalls
	expectedOutage time.Duration // the worst case according to `hactl timing` and docs/concepts/timing.md
	outage         time.Duration
	failedRequests int
	repeated       int // user requests that were executed twice
	lostSessions   int
	files          e2e.FileReport
	lostOrders     int           // orders that were acknowledged but not stored
	splitBrain     string        // description of a split brain, if any
	unhealthy      string        // why the cluster was not healthy afterwards
	stall          time.Duration // longest stall of the host
	cpuPressure    int           // percent of the time during which some task waited for a processor
}

// problem describes how the outcome is worse than docs/concepts/timing.md allows, or returns "".
func (o outcome) problem() string {
	allowed := o.expectedOutage + outageMargin + o.stall
	note := ""
	if o.cpuPressure > overloadPercent {
		note = fmt.Sprintf(" (the host is overloaded: processes waited for a processor %d %% of the time)",
			o.cpuPressure)
	}
	hostWasResponsive := o.stall < lab.LongStall && o.cpuPressure <= overloadPercent
	lost := time.Duration(o.failedRequests) * requestInterval
	switch {
	case o.splitBrain != "":
		return "split brain: " + o.splitBrain
	case o.unhealthy != "":
		return "the cluster was not healthy afterwards: " + o.unhealthy
	case o.files.Violation != "":
		return o.files.Violation
	case o.repeated > 0:
		return fmt.Sprintf("%d requests were processed twice", o.repeated)
	case o.lostOrders > 0:
		return fmt.Sprintf("%d acknowledged orders were lost", o.lostOrders)
	case o.lostSessions > maxLostSessions, o.seamless && o.lostSessions > 0:
		return fmt.Sprintf("%d users had to log in again", o.lostSessions)
	case o.seamless && o.failedRequests > 0 && hostWasResponsive:
		return fmt.Sprintf("%d requests failed, although this event must not affect clients", o.failedRequests)
	case o.outage > allowed || lost > allowed:
		return fmt.Sprintf("the downtime was %s and %d requests failed, but the limit for this event is %s%s",
			o.outage.Round(time.Millisecond), o.failedRequests, allowed.Round(time.Millisecond), note)
	}
	return ""
}

// findProblems lists the unacceptable outcomes and the leaks of a run.
func findProblems(outcomes []outcome, l seriesSet) (out []string) {
	for _, e := range outcomes {
		if problem := e.problem(); problem != "" {
			out = append(out, e.name+": "+problem)
		}
	}
	return append(out, l.findLeaks()...)
}

// record is the summary of a run that is appended to the file named by -log.
type record struct {
	start    time.Time
	duration time.Duration
	seed     uint64
	version  string
	events   int
	problems []string
}

func (r record) String() string {
	text := "passed"
	if len(r.problems) > 0 {
		text = strings.Join(r.problems, "; ")
	}
	return fmt.Sprintf("%s\t%s\tseed %d\t%s\t%d events\t%s\n", r.start.UTC().Format(time.RFC3339),
		r.duration.Round(time.Second), r.seed, r.version, r.events, strings.ReplaceAll(text, "\n", " "))
}
