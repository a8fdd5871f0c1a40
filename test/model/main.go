// Command model searches the lease protocol of package lease. README.md says how.
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"time"
)

// check is one search and how it must end.
type check struct {
	name    string
	rules   rules
	live    bool // also: once the faults have ended somebody acts, and goes on
	single  bool // single messages, random runs
	refuted bool
	deep    bool // takes minutes
}

func small(entries int) rules { return rules{entries: entries, long: 1, short: 1, drift: 1} }

func checks() []check {
	two := small(2)
	two.releases, two.settles = true, true
	voters := small(3)
	voters.configs, voters.calm = true, true
	bounds := rules{entries: 1, long: 2, short: 1, drift: 1}
	longer := small(3)
	longer.calm, longer.releases, longer.settles = true, true, true
	rejoin := small(2)
	rejoin.configs = true
	// Dynamic quorum: the only vote moves from A to B by way of two voters, and three voters shrink to one.
	pair := small(3)
	pair.configs, pair.firstVoters, pair.neverVote = true, 1<<A, 1<<W|1<<D
	pairMoves := pair
	pairMoves.entries, pairMoves.releases, pairMoves.calm = 4, true, true
	shrink := voters
	shrink.neverVote = 1 << D
	grow := shrink
	grow.firstVoters = 1 << A
	messages := rules{entries: 6}
	// A node gets promises also while it owns nothing. That makes three times as many states.
	boundsOfAll, twoOfAll := bounds, two
	boundsOfAll.standby, twoOfAll.standby = true, true

	list := []check{
		{name: "one takeover, bounds of two lengths, somebody acts after the faults", rules: bounds, live: true},
		{name: "two decisions: takeovers, releases, restarts", rules: two},
		{name: "one takeover as above, with heartbeats of the standby", rules: boundsOfAll, live: true, deep: true},
		{name: "two decisions as above, with heartbeats of the standby", rules: twoOfAll, deep: true},
		{name: "two takeovers, somebody acts after the faults", rules: small(2), live: true, deep: true},
		{name: "three decisions: takeovers and changes of the voters, no restarts", rules: voters, deep: true},
		{name: "two decisions: takeovers, changes of the voters, restarts", rules: rejoin, deep: true},
		{name: "three decisions: takeovers and releases, no restarts", rules: longer, deep: true},
		{name: "dynamic quorum: no witness, three decisions, restarts", rules: pair},
		{name: "dynamic quorum: no witness, four decisions with releases, no restarts", rules: pairMoves},
		{name: "dynamic quorum: from three voters to one, no restarts", rules: shrink, deep: true},
		{name: "dynamic quorum: from one voter to three, no restarts", rules: grow},
		{name: "single messages, six decisions, everything", rules: messages, single: true},
	}
	without := func(r rules, rule string, c check) {
		r.without = rule
		c.name, c.rules, c.refuted = "without: "+rule, r, true
		list = append(list, c)
	}
	for _, rule := range []string{"refusal", "clearance", "waiting for promises", "clearance by voters that know",
		"own log of a voter", "silence after a restart", "drift", "answers to this process"} {
		without(small(1), rule, check{})
	}
	without(two, "own log of an owner", check{})
	without(bounds, "longest promise counts", check{})
	without(small(1), "only promises from before", check{live: true})
	without(voters, "changes of voters apart", check{})
	without(voters, "same voters", check{})
	pair.without = "changes of voters apart"
	list = append(list, check{name: "dynamic quorum without: " + pair.without, rules: pair, refuted: true})
	for _, rule := range []string{"t0 before sending", "stop budget"} {
		without(messages, rule, check{single: true})
	}
	stopped := rules{entries: 3, stoppedClock: true}
	list = append(list, check{name: "a stopped clock: the refusal of a member revokes the lease", rules: stopped,
		single: true})
	for _, rule := range []string{"revocation", "revocation by members only", "no lease until the loss is applied"} {
		without(stopped, rule, check{single: true})
	}
	return list
}

func (c check) run(seed uint64, limit time.Duration) (story []string, why, size string, all bool) {
	r := &c.rules
	n := 0
	switch {
	case c.single:
		var at uint64
		why, n, at = runMessages(r, seed, limit)
		if why != "" {
			why += fmt.Sprintf(" (seed %d)", at)
		}
		return nil, why, fmt.Sprintf("%d runs", n), true
	default:
		m := model[world]{start: r.start(), next: r.next, bad: r.bad}
		if c.live {
			m.bad = func(s world) string {
				if w := r.bad(s); w != "" {
					return w
				}
				for _, dead := range []int{nodes, A, B, W} {
					if !r.recovers(s, dead) {
						if dead == nodes {
							return "nobody acts although the faults have ended"
						}
						return "nobody acts although the faults have ended, but " + names[dead] + " stays dead"
					}
				}
				return ""
			}
		}
		story, why, n, all = search(m)
	}
	return story, why, fmt.Sprintf("%d states", n), all
}

// told runs a check and says how it ended, with the counterexample if that is asked for or unexpected. It is well if it
// ended as it must.
func (c check) told(seed uint64, limit time.Duration, verbose bool) (text string, well bool) {
	began := time.Now()
	story, why, size, all := c.run(seed, limit)
	verdict := "holds"
	switch {
	case why != "":
		verdict = "refuted"
	case !all:
		verdict = "unfinished"
	}
	if well = verdict == map[bool]string{true: "refuted", false: "holds"}[c.refuted]; !well {
		verdict = strings.ToUpper(verdict)
	}
	text = fmt.Sprintf("%-10s %-78s %16s %7.1f s\n", verdict, c.name, size, time.Since(began).Seconds())
	if why != "" && (verbose || !c.refuted) {
		for _, s := range story {
			text += "    " + s + "\n"
		}
		text += "    => " + why + "\n"
	}
	return text, well
}

func main() {
	deep := flag.Bool("deep", false, "the searches that take minutes and 4 GB, too")
	verbose := flag.Bool("v", false, "tell every counterexample")
	only := flag.String("only", "", "only checks whose name contains this")
	limit := flag.Duration("random", time.Minute, "how long to play single messages")
	seed := flag.Uint64("seed", 1, "of the first random run")
	flag.Parse()
	failed := false
	for _, c := range checks() {
		if c.deep && !*deep || !strings.Contains(c.name, *only) {
			continue
		}
		text, well := c.told(*seed, *limit, *verbose)
		fmt.Print(text)
		failed = failed || !well
	}
	if failed {
		os.Exit(1)
	}
}
