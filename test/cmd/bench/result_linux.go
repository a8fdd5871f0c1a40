package main

import (
	"fmt"
	"slices"
	"time"
)

// Run is one measurement of one system in one scenario.
type Run struct {
	System   string    `json:"system"`
	Scenario string    `json:"scenario"`
	Round    int       `json:"round"`
	At       time.Time `json:"at"`
	From     string    `json:"from"` // the owner before the fault
	To       string    `json:"to"`   // the node that responds after the fault

	Requests     int `json:"requests"`      // including the failed ones
	LostSessions int `json:"lost_sessions"` // how often a user had to start a new session, including the recovery

	Outage     time.Duration `json:"outage_ns"` // longest time between two responses
	Failed     int           `json:"failed"`    // number of failed requests
	SplitBrain time.Duration `json:"double_ns"` // how long two nodes answered for the VIP before the repair
	// SplitBrainOngoing means that the split brain lasted until the repair, so SplitBrain is a lower bound.
	SplitBrainOngoing bool          `json:"endless,omitempty"`
	NotRecovered      bool          `json:"lost,omitempty"` // the service did not come back, so Outage is a lower bound
	Recovery          Recovery      `json:"back"`
	Stall             time.Duration `json:"stall_ns,omitempty"` // longest stall of the host
	Errors            []string      `json:"trouble,omitempty"`  // errors of earlier attempts
}

// Recovery is the impact on clients of repairing a fault.
type Recovery struct {
	Outage     time.Duration `json:"outage_ns"`
	Failed     int           `json:"failed"`
	SplitBrain time.Duration `json:"double_ns"`
}

// Runs holds measurements of any systems and scenarios.
type Runs []Run

// Summary aggregates the runs of one system in one scenario.
type Summary struct {
	N                               int
	Median, Min, Max                time.Duration // of the outage
	Failed                          float64       // median number of failed requests
	SplitBrain                      time.Duration // the longest, including the recovery
	FailedPercent                   float64       // of the requests of all runs
	LostSessions                    int           // in the worst run
	SplitBrainOngoing, NotRecovered int           // numbers of runs
}

// Summarize aggregates the runs of one system in one scenario. It returns the zero Summary if there are none.
func (rs Runs) Summarize(system, scenario string) (s Summary) {
	var outages []time.Duration
	var failed []int
	var totalFailed, totalRequests int
	for _, r := range rs {
		if r.System != system || r.Scenario != scenario {
			continue
		}
		s.N++
		outages = append(outages, r.Outage)
		failed = append(failed, r.Failed)
		s.SplitBrain = max(s.SplitBrain, r.SplitBrain+r.Recovery.SplitBrain)
		s.LostSessions = max(s.LostSessions, r.LostSessions)
		totalFailed += r.Failed
		totalRequests += r.Requests
		if r.SplitBrainOngoing {
			s.SplitBrainOngoing++
		}
		if r.NotRecovered {
			s.NotRecovered++
		}
	}
	if s.N == 0 {
		return s
	}
	if totalRequests > 0 {
		s.FailedPercent = 100 * float64(totalFailed) / float64(totalRequests)
	}
	slices.Sort(failed)
	slices.Sort(outages)
	s.Min, s.Max = outages[0], outages[s.N-1]
	s.Median = (outages[(s.N-1)/2] + outages[s.N/2]) / 2
	s.Failed = float64(failed[(s.N-1)/2]+failed[s.N/2]) / 2
	return s
}

// Systems returns the measured systems in the order of the report.
func (rs Runs) Systems() []string {
	return slices.DeleteFunc(slices.Clone(SystemNames), func(name string) bool {
		return !slices.ContainsFunc(rs, func(r Run) bool { return r.System == name })
	})
}

// Scenarios returns the measured scenarios in the order of the report.
func (rs Runs) Scenarios() []string {
	return slices.DeleteFunc(slices.Clone(Scenarios), func(name string) bool {
		return !slices.ContainsFunc(rs, func(r Run) bool { return r.Scenario == name })
	})
}

// String formats the run as a line of progress output.
func (r Run) String() string {
	t := fmt.Sprintf("%-20s %-17s outage %7s, %4d failed, %2d sessions lost, double %6s, %s -> %s", r.System, r.Scenario,
		r.Outage.Round(time.Millisecond), r.Failed, r.LostSessions, r.SplitBrain.Round(time.Millisecond), r.From, r.To)
	if r.NotRecovered {
		t += ", not served again"
	}
	if r.Recovery.Failed > 0 || r.Recovery.SplitBrain > 0 {
		t += fmt.Sprintf(", back: %s, %d failed, double %s", r.Recovery.Outage.Round(time.Millisecond), r.Recovery.Failed,
			r.Recovery.SplitBrain.Round(time.Millisecond))
	}
	return t
}
