package main

import "testing"

// TestMirror runs the searches that take only seconds. search_test.go runs the larger ones.
func TestMirror(t *testing.T) {
	for _, c := range []check{
		{name: "the first copy", mirror: &mirrorRules{faults: 1, files: 1, isNew: true}},
		{name: "a fault", mirror: &mirrorRules{faults: 1, files: 2, ticks: 1}},
		{name: "a command", mirror: &mirrorRules{commands: 1, files: 1, ticks: 1}},
		{name: "reverts", mirror: &mirrorRules{faults: 1, files: 1, ticks: 1, tampers: true}},
		{name: "unconfirmed cuts", mirror: &mirrorRules{faults: 1, files: 1, recordsUnconfirmedCuts: true}, wantViolation: true},
	} {
		if text, passed := c.runAndReport(1, 0, false); !passed {
			t.Error(text)
		} else {
			t.Log(text)
		}
	}
}
