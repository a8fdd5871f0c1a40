package main

import (
	"fmt"
	"slices"
	"time"
)

// Run is what one system did in one scenario once.
type Run struct {
	System   string    `json:"system"`
	Scenario string    `json:"scenario"`
	Round    int       `json:"round"`
	At       time.Time `json:"at"`
	From     string    `json:"from"` // owner before
	To       string    `json:"to"`   // who answers afterwards

	Requests     int `json:"requests"`      // including the failed ones
	LostSessions int `json:"lost_sessions"` // how often a user had to start a new session, including the recovery

	Outage time.Duration `json:"outage_ns"` // longest time between two answers
	Failed int           `json:"failed"`    // requests
	Double time.Duration `json:"double_ns"` // two nodes answered for the address, until the way back began
	// Endless says that two still answered when the way back began, so that Double is only how long anybody looked.
	Endless bool          `json:"endless,omitempty"`
	Lost    bool          `json:"lost,omitempty"`     // nobody served again while anybody looked: Outage is a lower bound
	Back    Back          `json:"back"`               // the way back: power on, cable in, thawed
	Stall   time.Duration `json:"stall_ns,omitempty"` // the machine was paused, and repeating did not help
	Trouble []string      `json:"trouble,omitempty"`  // tries that came to nothing, and why
}

// Back is what clients lost while the fault was undone.
type Back struct {
	Outage time.Duration `json:"outage_ns"`
	Failed int           `json:"failed"`
	Double time.Duration `json:"double_ns"`
}

// Runs of any systems.
type Runs []Run

// Summary of one system in one scenario.
type Summary struct {
	N                int
	Median, Min, Max time.Duration // of the outage
	Failed           float64       // requests, median
	Double           time.Duration // the longest, including the recovery
	FailedPercent    float64       // of the requests of all runs
	LostSessions     int           // in the worst run
	Endless, Lost    int           // runs
}

// Of sums up one system in one scenario; the zero Summary when there is no run.
func (rs Runs) Of(system, scenario string) (s Summary) {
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
		s.Double = max(s.Double, r.Double+r.Back.Double)
		s.LostSessions = max(s.LostSessions, r.LostSessions)
		totalFailed += r.Failed
		totalRequests += r.Requests
		if r.Endless {
			s.Endless++
		}
		if r.Lost {
			s.Lost++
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
	s.Min, s.Max, s.Median = outages[0], outages[s.N-1], (outages[(s.N-1)/2]+outages[s.N/2])/2
	s.Failed = float64(failed[(s.N-1)/2]+failed[s.N/2]) / 2
	return s
}

// Systems are those that ran, in the order of the report.
func (rs Runs) Systems() []string {
	return slices.DeleteFunc(slices.Clone(SystemNames), func(name string) bool {
		return !slices.ContainsFunc(rs, func(r Run) bool { return r.System == name })
	})
}

// Scenarios are those that were run, in the order of the report.
func (rs Runs) Scenarios() []string {
	return slices.DeleteFunc(slices.Clone(Scenarios), func(name string) bool {
		return !slices.ContainsFunc(rs, func(r Run) bool { return r.Scenario == name })
	})
}

// String is one line of progress.
func (r Run) String() string {
	t := fmt.Sprintf("%-20s %-17s outage %7s, %4d failed, %2d sessions lost, double %6s, %s -> %s", r.System, r.Scenario,
		r.Outage.Round(time.Millisecond), r.Failed, r.LostSessions, r.Double.Round(time.Millisecond), r.From, r.To)
	if r.Lost {
		t += ", not served again"
	}
	if r.Back.Failed > 0 || r.Back.Double > 0 {
		t += fmt.Sprintf(", back: %s, %d failed, double %s", r.Back.Outage.Round(time.Millisecond), r.Back.Failed,
			r.Back.Double.Round(time.Millisecond))
	}
	return t
}
