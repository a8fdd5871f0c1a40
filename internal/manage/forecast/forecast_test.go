package forecast

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

const testConfig = `
name = "idm"
timing = "lan"
lease_enforcement = "gate"
timing_override = { heartbeat = "75ms", lease = "400ms" }
nodes = ["n1", "n2"]
witnesses = ["w"]

[[group]]
name = "web"
standby = "hot"
preferred_owners = ["n1"]
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
run_on = "every-node"
probe = [{ type = "ajp", interval = "300ms", timeout = "250ms" }]
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"

[[group]]
name = "db"
preferred_owners = ["n2"]
[[group.resource]]
name = "postgres"
type = "systemd"
unit = "postgresql.service"
exclusive = true
probe = [{ type = "tcp", port = 5432 }]
[[group.resource]]
name = "address"
type = "address"
address = "10.0.0.6/24"
`

func testCluster(t testing.TB) Cluster {
	t.Helper()
	c, err := config.ParseCluster("cluster.toml", []byte(testConfig), config.Environment{LeaseEnforcement: lease.Filter})
	if err != nil {
		t.Fatal(err)
	}
	out := FromConfig(c, time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC))
	out.StartDuration = 2 * time.Second
	return out
}

func play(t *testing.T, c Cluster, texts ...string) Result {
	t.Helper()
	events, err := c.ParseEvents(texts)
	if err != nil {
		t.Fatal(err)
	}
	return c.Simulate(events)
}

func (r Result) outcome(group string) Outcome {
	for _, g := range r.Groups {
		if g.Group == group {
			return g
		}
	}
	return Outcome{}
}

func (r Result) String() string {
	var b strings.Builder
	for _, s := range r.Steps {
		b.WriteString(s.At.String() + " " + s.Message.String() + " " + describeCodes(s.Why))
		if s.Event != nil {
			b.WriteString(s.Event.Kind + " " + s.Event.Node + " " + describeCodes(s.Event.Reason.Message))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func describeCodes(m catalog.Message) string {
	text := string(m.Code)
	for _, detail := range m.Details {
		text += " " + describeCodes(detail)
	}
	return text
}

// The decisions are tested in their own packages. This test covers the model around them.
func TestPredictedOwnerAndDowntime(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for _, c := range []struct {
		events, group, owner string // the final owner; empty if the group is not affected
		least, most          time.Duration
		says                 string
	}{
		{"n1 dies", "web", "n2", 300 * ms, s, "loss-lease-expired"},
		{"n1 dies", "db", "", 0, 0, ""},
		{"n2 dies", "db", "n1", 3 * s, 5 * s, "n1 starts postgres"}, // includes the kill timeout of n2
		{"n2 dies", "web", "", 0, 0, "node-seen n2"},
		{"w dies", "web", "", 0, 0, "node-seen w"},
		{"n1 loses its cable", "web", "n2", 300 * ms, s, ""},
		{"tomcat dies", "web", "n2", ms, 200 * ms, "failover-after-failure"},
		{"tomcat hangs", "web", "n2", 700 * ms, 2 * s, "failover-unhealthy"},
		{"probe tomcat/ajp fails 3 times", "web", "n2", ms, 200 * ms, ""},
		{"probe tomcat/ajp fails 2 times", "web", "", 0, 0, ""},
		{"postgres dies", "db", "n2", 2 * s, 4 * s, "n2 starts postgres"},
		{"postgres breaks", "db", "n1", 2 * s, 8 * s, "released n1 failover-after-failure"},
		{"postgres hangs", "db", "n2", time.Minute, time.Hour, "forecast-no-hang-probe"},
		{"n1 is drained", "web", "n2", ms, 200 * ms, "move-off-drained-node"},
		{"n1 dies, after 10s n1 returns, after 30s n2 dies", "web", "n1", 600 * ms, 3 * s, "takeover n1"},
	} {
		r := play(t, testCluster(t), c.events)
		got := r.outcome(c.group)
		if got.Owner != c.owner || got.Outage < c.least || got.Outage > c.most || !strings.Contains(r.String(), c.says) {
			t.Errorf("%s: %+v, want owner %q, outage %v to %v, and %q in\n%s", c.events, got, c.owner, c.least, c.most,
				c.says, r)
		}
	}
}

func TestAnnouncedGroupIsDownUntilItHasMoved(t *testing.T) {
	text, _, _ := strings.Cut(testConfig, "[[group.resource]]\nname = \"vip\"")
	text = strings.Replace(text, "standby =", "announce = [\"/bin/dns-update\"]\nstandby =", 1)
	c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{LeaseEnforcement: lease.Filter})
	if err != nil {
		t.Fatal(err)
	}
	r := play(t, FromConfig(c, time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)), "n1 dies")
	if web := r.outcome("web"); web.Owner != "n2" || web.Down || web.Outage == 0 || strings.Contains(r.String(), "announce") {
		t.Errorf("%+v in\n%s", web, r)
	}
}

func TestGroupsAreDownWithoutQuorum(t *testing.T) {
	r := play(t, testCluster(t), "n2 dies", "w dies")
	if web := r.outcome("web"); !web.Down || len(r.Notes) == 0 {
		t.Errorf("%+v, notes %q", web, r.Notes)
	}
	if r := play(t, testCluster(t), "n2 dies, w dies, after 20s w returns"); r.outcome("web").Down {
		t.Errorf("it does not come back:\n%s", r)
	}
}

func TestNoEventsGiveEmptyResult(t *testing.T) {
	if r := testCluster(t).Simulate(nil); len(r.Steps) > 0 || len(r.Groups) > 0 || len(r.Notes) > 0 {
		t.Errorf("%+v", r)
	}
}

// runningCluster returns the test cluster as an agent would report it after the given events.
func runningCluster(t *testing.T, texts ...string) Cluster {
	t.Helper()
	c := testCluster(t)
	sim := newSimulation(c)
	sim.runUntil(20 * time.Second)
	events, err := c.ParseEvents(append(texts, "w returns"))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range events {
		sim.inject(e)
	}
	sim.runUntil(sim.now + 5*time.Second)
	view := api.View{State: sim.committed, Leader: sim.leader.name, Timing: c.Timing, At: sim.wall(),
		Nodes: map[string]api.NodeView{}}
	for name, b := range sim.leader.agent.heartbeats {
		view.Nodes[name] = api.NodeView{LastSeen: sim.clock().Sub(b.received.At), Report: b.received.Report}
	}
	out := FromView(view, config.Cluster{Groups: c.Groups}, []cluster.Event{
		{Kind: string(cluster.CmdAssign), Group: "db", Took: cluster.MoveDurations{Start: 3 * time.Second}}})
	return out
}

func TestNodeThatCannotFreezeKillsItsService(t *testing.T) {
	const outage = "n1 dies, w dies, after 20s w returns"
	c := runningCluster(t)
	steps := func() (codes []catalog.Code) {
		for _, step := range play(t, c, outage).Steps {
			if step.Message.Args["resource"] == "postgres" {
				codes = append(codes, step.Message.Code)
			}
		}
		return codes
	}
	if got := steps(); !slices.Equal(got, []catalog.Code{catalog.ForecastFreeze, catalog.ForecastThaw}) {
		t.Errorf("with a freezer: %v", got)
	}

	owner := c.Nodes["n2"]
	owner.Report.Abilities = append(owner.Report.Abilities, cluster.AbilityTest{Name: cluster.AbilityFreeze, Error: "cgroup v1"})
	c.Nodes["n2"] = owner
	if got := steps(); !slices.Equal(got, []catalog.Code{catalog.ForecastKill, catalog.ForecastStart}) {
		t.Errorf("without a freezer: %v", got)
	}
}

func TestNotesMentionStartingServices(t *testing.T) {
	c := runningCluster(t)
	report := c.Nodes["n2"].Report.Groups["web"].Resources
	r := report["tomcat"]
	r.Health = cluster.HealthStarting
	report["tomcat"] = r
	notes := play(t, c, "n1 dies").Notes
	if !slices.ContainsFunc(notes, catalog.New(catalog.ForecastStillStarting, "resource", "tomcat", "node", "n2").Equal) {
		t.Errorf("%q", notes)
	}
}

// A forecast takes existing failures into account, but does not invent any activity in a healthy cluster.
func TestForecastStartsFromReportedState(t *testing.T) {
	if r := runningCluster(t).Simulate(nil); len(r.Steps) > 0 {
		t.Errorf("all is well, and something happens:\n%s", r)
	}
	if r := play(t, runningCluster(t), "n1 dies"); r.outcome("web").Owner != "n2" {
		t.Errorf("n2 does not take the group:\n%s", r)
	}
	if r := play(t, runningCluster(t, "tomcat breaks on n2"), "tomcat dies"); r.outcome("web").Owner != "n1" {
		t.Errorf("the standby is broken, and takes the group:\n%s", r)
	}
	if r := play(t, runningCluster(t, "n2 dies"), "n1 dies"); !r.outcome("web").Down {
		t.Errorf("n2 is off, and serves:\n%s", r)
	}
	if r := play(t, runningCluster(t, "n2 dies"), "n2 returns"); !strings.Contains(r.String(), "n2 starts tomcat") {
		t.Errorf("a node that was off comes back with its services running:\n%s", r)
	}
	if db := play(t, runningCluster(t), "postgres dies").outcome("db"); db.Outage < 3*time.Second || db.Starts {
		t.Errorf("the time of the last start does not count: %+v", db)
	}
}

func TestInjectedFailureCausesFailover(t *testing.T) {
	r := testCluster(t).Simulate([]Event{{Text: "a test", Kind: EventFailsForTest, Group: "web", Resource: "tomcat"}})
	if web := r.outcome("web"); web.Owner != "n2" || !strings.Contains(r.String(), "failover-after-test") {
		t.Errorf("%+v:\n%s", web, r)
	}
}

func TestInvalidEventsGetHints(t *testing.T) {
	c := testCluster(t)
	for text, want := range map[string]string{
		"":                                   "RESOURCE dies",
		"n1":                                 "RESOURCE dies",
		"n9 dies":                            "the nodes are n1, n2, w",
		"n1 sings":                           "loses its cable",
		"tomcat sings":                       "dies, breaks, hangs, stalls or returns errors",
		"tomcat dies on n9":                  "the nodes are",
		"probe tomcat/web fails":             "probes: ajp",
		"probe tomcat/ajp fails all":         "fails 3 times",
		"probe tomcat/ajp fails 3 tims":      "fails 3 times",
		"probe ajp fails":                    "resources are",
		"after dinner n1 dies":               "such as 10s",
		"after 1h n1 dies, after 1s n2 dies": "1h or less",
		"w is drained":                       "not a witness",
	} {
		var refusal *api.Error
		if _, err := c.ParseEvents([]string{text}); !errors.As(err, &refusal) || !strings.Contains(refusal.Hint, want) {
			t.Errorf("%q: %v, want the advice %q", text, err, want)
		}
	}
	if _, err := c.ParseEvents(strings.Split(strings.Repeat("n1 dies,", 30), ",")); err == nil {
		t.Error("any number of events is taken")
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"n1 dies", "after 10s the leader dies, tomcat hangs on n2",
		"probe web/tomcat/ajp fails 3 times"} {
		f.Add(text)
	}
	c := testCluster(f)
	f.Fuzz(func(t *testing.T, text string) {
		events, err := c.ParseEvents([]string{text})
		for _, e := range events {
			if e.Kind == "" || e.After < 0 || e.After > maxTotalDelay || e.Times > maxProbeFailures {
				t.Errorf("%q: %+v", text, e)
			}
		}
		if (err == nil) == (len(events) == 0) {
			t.Errorf("%q: %d events, %v", text, len(events), err)
		}
	})
}

func TestColdGroupWithErrorsFailsOverAfterFailingTimeout(t *testing.T) {
	got := play(t, testCluster(t), "postgres returns errors").outcome("db")
	if got.Down || got.Owner != "n1" || got.Outage < 5*time.Minute || got.Outage > 6*time.Minute {
		t.Errorf("%+v", got)
	}
}

func TestDatabaseOutageOfRealClusterContinues(t *testing.T) {
	c := runningCluster(t)
	db, _ := c.State.Policy.Group("db")
	db.Resources[0].ExternalDependencies = []string{"db1:5432"}
	for _, node := range []string{"n1", "n2"} {
		report := c.Nodes[node].Report.Groups["db"]
		report.Dependencies.Unreachable = []string{"db1:5432"}
		c.Nodes[node].Report.Groups["db"] = report
	}

	result := play(t, c, "postgres returns errors")
	namesDatabase := slices.ContainsFunc(result.Notes, func(m catalog.Message) bool { return m.Contains(catalog.DependencyDown) })
	if got := result.outcome("db"); !got.Down || got.Owner != "n2" || !namesDatabase {
		t.Errorf("%+v, %q", got, result.Notes)
	}
}

func TestFailoverAfterMigrationDependsOnTheVersion(t *testing.T) {
	for version, isDown := range map[string]bool{"v1": true, "v2": false} {
		c := runningCluster(t)
		c.State.Deployments = []cluster.Deployment{{Group: "web", Resource: "tomcat", Result: cluster.DeploymentSucceeded,
			Migration: &cluster.Migration{Older: []cluster.Archive{{SHA256: "v1"}}}}}
		report := c.Nodes["n2"].Report.Groups["web"]
		report.Archives.Loaded = []cluster.Archive{{SHA256: version}}
		c.Nodes["n2"].Report.Groups["web"] = report

		if r := play(t, c, "n1 dies"); r.outcome("web").Down != isDown {
			t.Errorf("with %s on the standby:\n%s", version, r)
		}
	}
}

func TestForecastLeavesAServiceThatMayBeServing(t *testing.T) {
	failing := cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, FailedProbes: []string{"page"}}
	lockedOut, busy := failing, failing
	lockedOut.Doubt = cluster.DoubtLockedOut
	busy.Health, busy.Symptom = cluster.HealthImpaired, cluster.SymptomSlow

	for name, c := range map[string]struct {
		report cluster.ResourceReport
		owner  string
	}{"errors": {failing, "n1"}, "locked out": {lockedOut, "n2"}, "busy": {busy, "n2"}} {
		text := strings.Replace(testConfig, `type = "tcp", port = 5432`, `name = "page", type = "http", url = "http://127.0.0.1/"`, 1)
		parsed, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{LeaseEnforcement: lease.Filter})
		if err != nil {
			t.Fatal(err)
		}
		running := FromConfig(parsed, time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC))
		sim := running.warmUp()
		sim.nodes["n2"].byKey[key{"db", "postgres"}].actual.setCondition(c.report)
		sim.nodes["n2"].byKey[key{"db", "postgres"}].scheduleProbes(0)
		sim.runUntil(sim.now + 10*time.Minute)
		if got := sim.committed.Groups["db"].Owner; got != c.owner {
			t.Errorf("%s: the owner is %s", name, got)
		}
	}
}
