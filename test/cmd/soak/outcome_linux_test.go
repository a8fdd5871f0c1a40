package main

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/manage/forecast"
)

// makeSeries returns a set with one series of n samples, whose values come from at.
func makeSeries(f metric, n int, at func(i int) (pid int, value float64)) seriesSet {
	l := seriesSet{}
	for i := range n {
		pid, value := at(i)
		l.add(sample{"n1 agent", f, pid, value})
	}
	return l
}

func TestFindLeaks(t *testing.T) {
	noise := func(i int) float64 { return []float64{0, 6, 3, 5, 1}[i%5] } // a heap between garbage collections
	for name, c := range map[string]struct {
		l    seriesSet
		want string
	}{
		"nothing leaks": {makeSeries(memory, 60, func(i int) (int, float64) { return 1, 30 + noise(i) }), ""},
		"it warms up at first": {makeSeries(memory, 60, func(i int) (int, float64) { return 1, min(30, 15+float64(i)) }),
			""},
		"memory leaks": {makeSeries(memory, 60, func(i int) (int, float64) { return 1, 30 + noise(i) + float64(i)/2 }),
			"n1 agent: resident memory grew from 44 to 59 MB"},
		"a descriptor leaks each minute": {makeSeries(descriptors, 60, func(i int) (int, float64) { return 1, 20 + float64(i) }),
			"n1 agent: open descriptors grew from"},
		"it leaks, and restarts set it back": {makeSeries(goroutines, 120, func(i int) (int, float64) {
			return i / 30, 50 + float64(i%30)
		}), "n1 agent: goroutines grew from"},
		"a process is left behind": {makeSeries(processes, 60, func(i int) (int, float64) { return 0, 2 + float64(i/40) }),
			"n1 agent: processes grew from 2 to 3"},
		"there is too little to judge": {makeSeries(descriptors, 7, func(i int) (int, float64) { return 1, 20 * float64(i) }), ""},
	} {
		got := strings.Join(c.l.findLeaks(), "\n")
		if c.want == "" && got != "" || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestOutcomeLimits(t *testing.T) {
	lost := outcome{name: "power cut", expectedOutage: time.Second, outage: 1200 * time.Millisecond, failedRequests: 60}
	for name, c := range map[string]struct {
		change func(*outcome)
		want   string
	}{
		"documented downtime":            {func(*outcome) {}, ""},
		"longer downtime":                {func(e *outcome) { e.outage = 2100 * time.Millisecond }, "downtime was 2.1s"},
		"many short outages":             {func(e *outcome) { e.outage, e.failedRequests = 200*time.Millisecond, 500 }, "500 requests failed"},
		"failed request in a switchover": {func(e *outcome) { e.seamless, e.outage, e.failedRequests = true, 0, 1 }, "must not affect clients"},
		"downtime during a host stall":   {func(e *outcome) { e.outage, e.stall = 3*time.Second, 2*time.Second }, ""},
		"failures during a host stall":   {func(e *outcome) { e.seamless, e.stall = true, time.Second }, ""},
		"too many failures for a stall":  {func(e *outcome) { e.failedRequests, e.stall = 900, time.Second }, "900 requests failed"},
		"overloaded host":                {func(e *outcome) { e.seamless, e.cpuPressure = true, 99 }, ""},
		"too many failures for overload": {func(e *outcome) { e.failedRequests, e.cpuPressure = 900, 99 }, "99 % of the time"},
		"split brain during a stall": {func(e *outcome) { e.stall, e.splitBrain = 2*time.Second, "n1 and n2 answered" },
			"split brain: n1 and n2 answered"},
		"order lost":                   {func(e *outcome) { e.lostOrders = 1 }, "orders were lost"},
		"request processed twice":      {func(e *outcome) { e.repeated = 1 }, "processed twice"},
		"session not yet replicated":   {func(e *outcome) { e.lostSessions = 1 }, ""},
		"session lost in a switchover": {func(e *outcome) { e.seamless, e.failedRequests, e.lostSessions = true, 0, 1 }, "log in"},
		"cluster stays unhealthy":      {func(e *outcome) { e.unhealthy = "the standby is down" }, "the standby is down"},
	} {
		e := lost
		c.change(&e)
		got := strings.Join(findProblems([]outcome{e}, nil), "\n")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestLimitsAreThoseOfOneGroup(t *testing.T) {
	var timing forecast.TimingReport
	for _, s := range []forecast.Scenario{forecast.NodeLoss, forecast.ProcessDeath, forecast.Hang, forecast.Switchover} {
		timing.Outages = append(timing.Outages, forecast.Outage{Group: "idm", Scenario: s, Worst: time.Second},
			forecast.Outage{Group: "files", Scenario: s, Worst: time.Minute})
	}
	if worst, err := findWorstOutages(timing, "idm"); err != nil || worst[forecast.Hang] != time.Second {
		t.Errorf("got %v and %v", worst, err)
	}
	if _, err := findWorstOutages(timing, "web"); err == nil {
		t.Error("a group without a forecast has limits")
	}
}
