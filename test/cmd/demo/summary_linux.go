package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"hacluster/test/e2e"
)

// waitPrecision is the unit to which waits are rounded.
const waitPrecision = 100 * time.Millisecond

// result is what was measured during one step.
type result struct {
	step    step
	outcome e2e.Outcome
	impact
}

// printSummary prints the table of results. It returns an error if the cluster has broken a guarantee.
func (d *demo) printSummary(results []result) error {
	const row = "%-14s %12s %16s %13s %13s %12s"
	d.printLine("\n"+row, "EVENT", "LONGEST WAIT", "FAILED REQUESTS", "STORED TWICE", "LOST UPLOADS", "LOST LOGINS")
	var broken []error
	for _, r := range results {
		lostUploads := "-"
		if d.hasUploads() {
			lostUploads = strconv.Itoa(len(r.lostUploads))
		}
		d.printLine(row, r.step.name, fmt.Sprintf("%.1fs", r.longestWait.Round(waitPrecision).Seconds()), strconv.Itoa(r.failed),
			strconv.Itoa(r.storedTwice), lostUploads, strconv.Itoa(r.lostLogins))

		if r.outcome.SplitBrain > 0 {
			broken = append(broken, fmt.Errorf("split brain: two nodes answered for the virtual IP during the %s", r.step.name))
		}
		if len(r.lostUploads) > 0 && r.step.scenario.Name != powerCutScenario {
			broken = append(broken, fmt.Errorf("the %s lost the uploads %v", r.step.name, r.lostUploads))
		}
	}

	d.printLine("\n%d users were logged in. The longest wait is the longest time that one of them had no response.", userCount)
	if d.service == "tomcat" {
		d.printLine("%d more users sent orders, which take up to 3 seconds. The application needs %s to start.",
			buyerCount, shopStartDelay)
	}
	d.printLine("Like browsers, the users repeat a request whose connection breaks, so a crash can store a request twice.")
	if len(broken) == 0 {
		d.printLine("No split brain: at no time did two nodes answer for the virtual IP.")
	}
	return errors.Join(broken...)
}
