// Command model is a model checker for the protocol of package lease. README.md describes the models and
// how to run them.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// check is one search and its expected result.
type check struct {
	name          string
	rules         rules
	witness       *witnessRules // if set, search the model of the witness vote instead
	revert        *revertRules  // if set, search the model of a reverted member instead
	mirror        *mirrorRules  // if set, search the model of a mirrored directory instead
	liveness      bool          // also check liveness: after the faults, an owner becomes and stays active
	randomRuns    bool          // play random runs of the message model instead of searching exhaustively
	wantViolation bool          // a rule is omitted, so the search must find a violation
	deep          bool          // takes minutes, so it runs only with -deep
}

func minimalRules(entries int) rules {
	return rules{entries: entries, longLease: 1, shortLease: 1, drift: 1}
}

func allChecks() []check {
	two := minimalRules(2)
	two.releases, two.settles = true, true
	voters := minimalRules(3)
	voters.voterChanges, voters.noRestarts = true, true
	bounds := rules{entries: 1, longLease: 2, shortLease: 1, drift: 1}
	longer := minimalRules(3)
	longer.noRestarts, longer.releases, longer.settles = true, true, true
	rejoin := minimalRules(2)
	rejoin.voterChanges = true
	// Dynamic quorum: the only vote moves from A to B by way of two voters, and three voters shrink to one.
	pair := minimalRules(3)
	pair.voterChanges, pair.firstVoters, pair.neverVote = true, 1<<A, 1<<W|1<<D
	pairMoves := pair
	pairMoves.entries, pairMoves.releases, pairMoves.noRestarts = 4, true, true
	shrink := voters
	shrink.neverVote = 1 << D
	grow := shrink
	grow.firstVoters = 1 << A
	messages := rules{entries: 6}
	// A standby also receives promises. Modeling its heartbeats triples the number of states.
	boundsOfAll, twoOfAll := bounds, two
	boundsOfAll.standbyHeartbeats, twoOfAll.standbyHeartbeats = true, true

	list := []check{
		{name: "one takeover, bounds of two lengths, somebody acts after the faults", rules: bounds, liveness: true},
		{name: "two decisions: takeovers, releases, restarts", rules: two},
		{name: "one takeover as above, with heartbeats of the standby", rules: boundsOfAll, liveness: true, deep: true},
		{name: "two decisions as above, with heartbeats of the standby", rules: twoOfAll, deep: true},
		{name: "two takeovers, somebody acts after the faults", rules: minimalRules(2), liveness: true, deep: true},
		{name: "three decisions: takeovers and changes of the voters, no restarts", rules: voters, deep: true},
		{name: "two decisions: takeovers, changes of the voters, restarts", rules: rejoin, deep: true},
		{name: "three decisions: takeovers and releases, no restarts", rules: longer, deep: true},
		{name: "dynamic quorum: no witness, three decisions, restarts", rules: pair},
		{name: "dynamic quorum: no witness, four decisions with releases, no restarts", rules: pairMoves},
		{name: "dynamic quorum: from three voters to one, no restarts", rules: shrink, deep: true},
		{name: "dynamic quorum: from one voter to three, no restarts", rules: grow},
		{name: "single messages, six decisions, everything", rules: messages, randomRuns: true},
	}
	without := func(r rules, rule string, c check) {
		r.omittedRule = rule
		c.name, c.rules, c.wantViolation = "without: "+rule, r, true
		list = append(list, c)
	}
	for _, rule := range []string{"refusal", "clearance", "waiting for promises", "clearance by voters that know",
		"own log of a voter", "silence after a restart", "drift", "answers to this process"} {
		without(minimalRules(1), rule, check{})
	}
	without(two, "own log of an owner", check{})
	without(bounds, "longest promise counts", check{})
	without(minimalRules(1), "only promises from before", check{liveness: true})
	without(voters, "changes of voters apart", check{})
	without(voters, "same voters", check{})
	pair.omittedRule = "changes of voters apart"
	list = append(list, check{name: "dynamic quorum without: " + pair.omittedRule, rules: pair, wantViolation: true})
	for _, rule := range []string{"t0 before sending", "kill timeout"} {
		without(messages, rule, check{randomRuns: true})
	}
	stopped := rules{entries: 3, stoppedClock: true}
	list = append(list, check{name: "a stopped clock: the refusal of a member revokes the lease", rules: stopped,
		randomRuns: true})
	for _, rule := range []string{"revocation", "revocation by members only", "no lease until the loss is applied"} {
		without(stopped, rule, check{randomRuns: true})
	}
	return slices.Concat(list, witnessChecks(), revertChecks(), mirrorChecks())
}

func (c check) run(seed uint64, limit time.Duration) (trace []string, violation, size string, complete bool) {
	if c.witness != nil {
		trace, violation, states, complete := search(c.witness.model())
		return trace, violation, fmt.Sprintf("%d states", states), complete
	}
	if c.revert != nil {
		trace, violation, states, complete := search(c.revert.model())
		return trace, violation, fmt.Sprintf("%d states", states), complete
	}
	if c.mirror != nil {
		trace, violation, states, complete := search(c.mirror.model())
		return trace, violation, fmt.Sprintf("%d states", states), complete
	}
	r := &c.rules
	if c.randomRuns {
		violation, runs, failedSeed := runMessages(r, seed, limit)
		if violation != "" {
			violation += fmt.Sprintf(" (seed %d)", failedSeed)
		}
		return nil, violation, fmt.Sprintf("%d runs", runs), true
	}
	m := model[state]{start: r.start(), next: r.emitSuccessors, check: r.checkSafety}
	if c.liveness {
		m.check = r.checkSafetyAndLiveness
	}
	trace, violation, states, complete := search(m)
	return trace, violation, fmt.Sprintf("%d states", states), complete
}

// checkSafetyAndLiveness returns a violation if s is unsafe, or if the cluster cannot recover from s with at most one
// node down.
func (r *rules) checkSafetyAndLiveness(s state) string {
	if violation := r.checkSafety(s); violation != "" {
		return violation
	}
	const noDeadNode = nodeCount
	if !r.canRecover(s, noDeadNode) {
		return "nobody acts although the faults have ended"
	}
	for _, dead := range []int{A, B, W} {
		if !r.canRecover(s, dead) {
			return "nobody acts although the faults have ended, but " + nodeNames[dead] + " stays dead"
		}
	}
	return ""
}

// runAndReport runs the check and reports whether it had the expected result. The text includes the
// counterexample if it is unexpected or if verbose is set.
func (c check) runAndReport(seed uint64, limit time.Duration, verbose bool) (text string, passed bool) {
	began := time.Now()
	trace, violation, size, complete := c.run(seed, limit)
	result := "holds"
	switch {
	case violation != "":
		result = "refuted"
	case !complete:
		result = "unfinished"
	}
	expected := "holds"
	if c.wantViolation {
		expected = "refuted"
	}
	passed = result == expected
	if !passed {
		result = strings.ToUpper(result)
	}
	text = fmt.Sprintf("%-10s %-78s %16s %7.1f s\n", result, c.name, size, time.Since(began).Seconds())
	if violation != "" && (verbose || !c.wantViolation) {
		for _, s := range trace {
			text += "    " + s + "\n"
		}
		text += "    => " + violation + "\n"
	}
	return text, passed
}

func main() {
	deep := flag.Bool("deep", false, "the searches that take minutes and 4 GB, too")
	verbose := flag.Bool("v", false, "tell every counterexample")
	only := flag.String("only", "", "only checks whose name contains this")
	limit := flag.Duration("random", time.Minute, "how long to play single messages")
	seed := flag.Uint64("seed", 1, "of the first random run")
	flag.Parse()
	failed := false
	for _, c := range allChecks() {
		if c.deep && !*deep {
			continue
		}
		if !strings.Contains(c.name, *only) {
			continue
		}
		text, passed := c.runAndReport(*seed, *limit, *verbose)
		fmt.Print(text)
		failed = failed || !passed
	}
	if failed {
		os.Exit(1)
	}
}
