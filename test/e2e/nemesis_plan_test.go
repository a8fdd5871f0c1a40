package e2e

import (
	"bytes"
	"flag"
	"os"
	"reflect"
	"slices"
	"testing"
	"time"
)

var rewriteFlag = flag.Bool("rewrite", false, "update the golden files and the examples in the manual")

func TestDrawPlanIsDeterministic(t *testing.T) {
	for round := range 50 {
		first := drawPlan(7, round, nil)
		drawPlan(8, round+1, nil)
		if again := drawPlan(7, round, nil); !reflect.DeepEqual(first, again) {
			t.Fatalf("%v, then %v", first, again)
		}
	}
	if a, b := drawPlan(7, 1, nil), drawPlan(8, 1, nil); reflect.DeepEqual(a.Faults, b.Faults) {
		t.Errorf("two seeds draw the same: %v", a)
	}
}

// Plans must cover every fault with each of its roles and every configuration. About a third must have two
// overlapping faults, and all durations must be within their limits.
func TestDrawPlanDistribution(t *testing.T) {
	const n = 6000
	seen := map[[2]string]int{}
	pairs := 0
	timings := map[string]int{}
	for round := range n {
		p := drawPlan(1, round, nil)
		timings[p.Timing+" "+p.Layer]++
		if len(p.Faults) == 2 {
			pairs++
			if p.Faults[1].Delay > p.Faults[0].Duration {
				t.Errorf("%v: the second begins when the first has ended", p)
			}
		}
		for _, s := range p.Faults {
			seen[[2]string{s.Kind, string(s.Role)}]++
			k, ok := FindFaultKind(s.Kind)
			withinKindLimits := k.MaxDuration == 0 || (k.MinDuration <= s.Duration && s.Duration <= k.MaxDuration)
			withinProfileLimit := 0 < s.Duration && s.Duration <= maxFaultDuration[p.Timing]
			if !ok || !withinKindLimits || !withinProfileLimit {
				t.Errorf("%v is no such fault", s)
			}
			if len(k.Roles) > 0 && !slices.Contains(k.Roles, s.Role) {
				t.Errorf("%v cannot hit the %s", s, s.Role)
			}
		}
	}
	if pairs < n*30/100 || pairs > n*37/100 {
		t.Errorf("%d pairs in %d rounds", pairs, n)
	}
	if len(timings) != 6 {
		t.Errorf("profiles and kernel leases: %v", timings)
	}
	for _, k := range FaultKinds {
		roles := k.Roles
		if len(roles) == 0 {
			roles = allRoles
		}
		for _, r := range roles {
			if seen[[2]string{k.Name, string(r)}] == 0 {
				t.Errorf("%s of the %s was never drawn", k.Name, r)
			}
		}
	}
	only := drawPlan(1, 1, []string{"power cut"})
	if len(only.Faults) == 0 || slices.ContainsFunc(only.Faults, func(s Fault) bool { return s.Kind != "power cut" }) {
		t.Errorf("only power cuts: %v", only)
	}
}

// Plans must cover every fault of the store with each of its roles. No other fault may target the store's machine.
func TestDrawStorePlan(t *testing.T) {
	seen := map[[2]string]bool{}
	for round := range 1000 {
		for _, fault := range drawStorePlan(1, round, nil).Faults {
			seen[[2]string{fault.Kind, string(fault.Role)}] = true
			if _, needsAgent := FindFaultKind(fault.Kind); needsAgent && fault.Role == RoleWitness {
				t.Fatalf("round %d: %v targets a machine without an agent", round, fault)
			}
		}
	}
	for _, k := range storeFaultKinds {
		for _, role := range k.Roles {
			if !seen[[2]string{k.Name, string(role)}] {
				t.Errorf("%s was never drawn for the %s", k.Name, role)
			}
		}
	}
}

func TestFindExemption(t *testing.T) {
	on := func(fault, node string) Fault { return Fault{Kind: fault, Node: node} }
	for name, c := range map[string]struct {
		faults []Fault
		want   string
	}{
		"the agent alone":                       {[]Fault{on("agent killed", "a")}, ""},
		"the parent alone":                      {[]Fault{on("parent frozen", "a")}, ""},
		"both":                                  {[]Fault{on("both killed", "a")}, exemptionNoAgent},
		"the agent, and its parent beside":      {[]Fault{on("agent frozen", "a"), on("parent killed", "a")}, exemptionNoAgent},
		"the agent, and the parent elsewhere":   {[]Fault{on("agent frozen", "a"), on("parent killed", "b")}, ""},
		"cut off, and nothing of had is broken": {[]Fault{on("cut from peers", "a"), on("power cut", "b")}, ""},
		"frozen":                                {[]Fault{on("cut from peers", "a"), on("all frozen", "b")}, exemptionFrozen},
	} {
		if got := findExemption(c.faults); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestRoundHasFailed(t *testing.T) {
	ms := time.Millisecond
	for name, c := range map[string]struct {
		r    Round
		want bool
	}{
		"all well":                          {Round{}, false},
		"two answered":                      {Round{SplitBrain: ms}, true},
		"two had it, one behind its filter": {Round{DuplicateVIP: ms}, false},
		"two had it, and nothing else ends a lease": {Round{DuplicateVIP: ms, AddressLayerOnly: true}, true},
		"ran twice":                                {Round{ServiceOverlap: ms}, true},
		"ran twice where that is documented":       {Round{ServiceOverlap: ms, Exemption: exemptionNoAgent}, false},
		"two answered, which nothing ever excuses": {Round{SplitBrain: ms, Exemption: exemptionNoAgent}, true},
		"stuck":                             {Round{Stuck: "no leader"}, true},
		"a long outage is what is measured": {Round{Outage: time.Minute}, false},
	} {
		if c.r.HasFailed() != c.want {
			t.Errorf("%s: HasFailed() = %v", name, c.r.HasFailed())
		}
	}
}

func TestResultsReport(t *testing.T) {
	round := func(n int, fault, node string, outage time.Duration) Round {
		return Round{Plan: Plan{Round: n, Faults: []Fault{{Kind: fault, Node: node}}}, From: "tomcat1", Outage: outage,
			ConvergeTime: 300 * time.Millisecond}
	}
	results := Results{
		round(1, "power cut", "tomcat1", 700*time.Millisecond), round(2, "power cut", "tomcat1", 24*time.Millisecond),
		round(3, "power cut", "tomcat1", 6*time.Second),
		round(4, "power cut", "witness", 25*time.Millisecond), round(5, "agent killed", "tomcat1", 10*time.Millisecond),
		round(6, "both killed", "tomcat1", 500*time.Millisecond),
	}
	results[4].SplitBrain = 200 * time.Microsecond // This must not be rounded to zero.
	results[5].ServiceOverlap, results[5].Exemption = 42*time.Millisecond, exemptionNoAgent
	pair := round(7, "silenced", "tomcat2", time.Second)
	pair.Faults = append(pair.Faults, Fault{Kind: "disk full", Node: "witness"})
	stuck := round(8, "silenced", "tomcat1", time.Hour)
	stuck.Stuck = "no leader"
	results = append(results, pair, stuck)
	checkGolden(t, "testdata/nemesis.txt", []byte(results.String()))
	checkGolden(t, "testdata/nemesis.md", []byte(results.Markdown("`scripts/nemesis -rounds 8`:")))
	sum := results.Totals()
	if want := (Totals{Stuck: 1, SplitBrain: 200 * time.Microsecond, ExemptOverlap: 42 * time.Millisecond,
		MaxConvergeTime: 300 * time.Millisecond, FailedRounds: []int{5, 8}}); !reflect.DeepEqual(sum, want) {
		t.Errorf("totals %+v, want %+v", sum, want)
	}
}

func checkGolden(t *testing.T, name string, got []byte) {
	t.Helper()
	if *rewriteFlag {
		if err := os.WriteFile(name, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
