package main

import (
	"context"
	"encoding/xml"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

func TestEachRoundBeginsElsewhere(t *testing.T) {
	for by, want := range []string{"abc", "bca", "cab", "abc"} {
		if got := strings.Join(turned([]string{"a", "b", "c"}, by), ""); got != want {
			t.Errorf("turned by %d: %s, want %s", by, got, want)
		}
	}
}

func TestOnlyMissingCellsAreMeasured(t *testing.T) {
	p := Plan{Scenarios: []string{PowerCut, OwnerPaused4, LossyNetwork},
		Finished: Runs{{System: HadStandard, Scenario: OwnerPaused4, Round: 1},
			{System: HadStandard, Scenario: PowerCut, Round: 2}}}
	for system, want := range map[string][]string{
		HadStandard:  {PowerCut, LossyNetwork},
		HadLan:       {PowerCut},
		KeepDefault:  {PowerCut, OwnerPaused4, LossyNetwork},
		SingleServer: {OwnerPaused4, LossyNetwork},
	} {
		if got := p.pendingScenarios(system, 1); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", system, got, want)
		}
	}
}

func TestEverySystemCanBeMade(t *testing.T) {
	for _, name := range SystemNames {
		if makers[name] == nil {
			t.Errorf("nobody makes %s", name)
		}
	}
}

// TestPacemakerIsWholeOnlyWithAllItsParts reads what crm_mon 2.1 prints.
func TestPacemakerIsWholeOnlyWithAllItsParts(t *testing.T) {
	const good = `<pacemaker-result>
<nodes>
<node name="tomcat1" online="true" pending="false"/>
<node name="tomcat2" online="true" pending="false"/>
<node name="witness" online="true" pending="false"/>
</nodes>
<resources>
<resource id="vip" role="Started" failed="false"><node name="tomcat1"/></resource>
<clone id="service-clone">
<resource id="service" role="Started" failed="false"><node name="tomcat1"/></resource>
<resource id="service" role="Started" failed="false"><node name="tomcat2"/></resource>
</clone>
</resources>
</pacemaker-result>`
	for what, c := range map[string]struct {
		old, new string
		whole    bool
	}{
		"all":            {"", "", true},
		"a node is away": {`name="witness" online="true"`, `name="witness" online="false"`, false},
		"a node is on its way": {`name="tomcat2" online="true" pending="false"`,
			`name="tomcat2" online="true" pending="true"`, false},
		"the service failed": {`<resource id="service" role="Started" failed="false"><node name="tomcat2"/>`,
			`<resource id="service" role="Started" failed="true"><node name="tomcat2"/>`, false},
		"no address": {`id="vip" role="Started"`, `id="vip" role="Stopped"`, false},
	} {
		text := strings.Replace(good, c.old, c.new, 1)
		m := monitored{}
		if err := xml.Unmarshal([]byte(text), &m); err != nil {
			t.Fatal(err)
		}
		if why := m.whole(); (why == "") != c.whole {
			t.Errorf("%s: %q", what, why)
		}
	}
}

// realBench builds what real systems run, or skips the test.
func realBench(t *testing.T, systems ...string) (bin string, ctx context.Context) {
	t.Helper()
	if testing.Short() {
		t.Skip("needs real clusters: full run only")
	}
	if os.Geteuid() != 0 {
		t.Skip("needs real root: keepalived hears of processes in the machine's own namespaces only")
	}
	if err := missing(systems); err != nil {
		t.Skip("needs peers: ", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	bin = t.TempDir()
	if err := lab.Build(ctx, bin, "hacluster/cmd/had", "hacluster/cmd/hactl", lab.TestService); err != nil {
		t.Fatal(err)
	}
	return bin, ctx
}

// TestShortBenchmark is a real one: two systems, two scenarios, once.
func TestShortBenchmark(t *testing.T) {
	systems := []string{HadFast, KeepFast}
	bin, ctx := realBench(t, systems...)
	var runs Runs
	err := Plan{N: 1, Systems: systems, Scenarios: []string{PlannedMove, ServiceKilled}, Bin: bin, Say: t.Logf,
		Done: func(r Run) { t.Log(r); runs = append(runs, r) }}.Run(ctx)
	if errors.Is(err, lab.ErrNotPermitted) {
		t.Skip("needs network namespaces: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(runs) != 4 {
		t.Fatalf("%d runs of 4", len(runs))
	}
	for _, r := range runs {
		if r.Lost || r.From == r.To || !slices.Contains(members, r.To) {
			t.Errorf("%s, %s: from %q to %q, lost %v", r.System, r.Scenario, r.From, r.To, r.Lost)
		}
		// A connection every 5 ms: without any outage at all nothing was measured.
		if r.Outage < 4*time.Millisecond || r.Outage > 20*time.Second {
			t.Errorf("%s, %s: outage %s", r.System, r.Scenario, r.Outage)
		}
		if r.System == HadFast && r.Double > 0 {
			t.Errorf("%s: two nodes answered for %s (S1)", r.Scenario, r.Double)
		}
		if r.LostSessions < userCount {
			t.Errorf("%s, %s: the group moved, but only %d sessions were lost", r.System, r.Scenario, r.LostSessions)
		}
		if r.Scenario == ServiceKilled && r.Failed == 0 {
			t.Errorf("%s: the service was killed and no request failed", r.System)
		}
	}
}

// TestShortBenchmarkUnderLoad is a real one: two systems at once, with hogs on all of their nodes. How well they do
// is not judged.
func TestShortBenchmarkUnderLoad(t *testing.T) {
	bin, ctx := realBench(t, HadLan, KeepDefault)
	l := Load{For: 4 * time.Second, Systems: []string{HadLan, KeepDefault, ByHand}, Bin: bin, Say: t.Logf}
	r, err := l.Run(ctx)
	if errors.Is(err, lab.ErrNotPermitted) {
		t.Skip("needs network namespaces: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Systems) != 2 || r.Lasted < l.For {
		t.Fatalf("%+v", r)
	}
	if r.Idle > 0.1 {
		t.Errorf("the processors were idle for %.0f %% of the time: that is no load", 100*r.Idle)
	}
	for _, x := range r.Systems {
		// A connection each 50 ms, some of which come late.
		if most := int(r.Lasted/loadEvery) + 25; x.Requests < most/4 || x.Requests > most || x.Gap < loadEvery/2 ||
			x.P99 == 0 || x.Trouble != "" {
			t.Errorf("%s measured nothing: %+v", x.System, x)
		}
		if x.System == HadLan && x.Double > 0 {
			t.Errorf("two nodes answered for %s (S1)", x.Double)
		}
	}
}
