//go:build release

package e2e

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// `hactl resource fail --test` runs more often than the restart limit allows. It must restart the service
// each time without counting a failure, so the group never moves.
func TestSimulatedFailureIsNotCounted(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Cold: true})
	// An outage of less than one second does not become an incident.
	f.expectHactlSucceeds(f.ctx, t, "apply", "--wait", f.writeEditedConfig(t, "command = [", "restart_delay = \"1s\"\ncommand = ["))
	f.mustBeReady()
	owner, err := f.Owner(f.ctx)
	f.must(err)
	plan, err := f.Hactl(f.ctx, owner, "resource", "fail", "--test", "service", "--dry-run")
	if err != nil || !strings.Contains(plan, "group web stays on its current node. Expected downtime: about ") {
		t.Errorf("%v: %s", err, plan)
	}
	t.Log(plan)
	for range 3 { // The default restart_threshold is 1.
		since := f.Client.Mark()
		_, err := f.Hactl(f.ctx, owner, "resource", "fail", "--test", "service", "--yes", "--wait")
		f.must(err)
		f.must(f.waitSteady(f.ctx, time.Now()))
		out, err := f.measureOutcome(f.ctx, Outcome{Fault: "a test", From: owner}, since)
		f.must(err)
		t.Logf("outage %s, %d failed, %s -> %s", out.Outage.Round(time.Millisecond), out.Failed, out.From, out.To)
		if out.Outage == 0 || out.To != owner {
			t.Errorf("outage %s, %s -> %s, want an outage and no move", out.Outage, owner, out.To)
		}
	}
	tests, outages := 0, 0
	for _, e := range f.events(owner) {
		reported := strings.Join(catalog.Strings(append(e.Reason.Evidence, catalog.Quote(e.Reason.Message.String()))), "\n")
		switch {
		case e.Reason.Rule == cluster.RuleTest && strings.Contains(reported, "requested by "):
			tests++
		case e.Incident != nil && strings.Contains(e.Incident.Incident.Cause.String(), "as a test"):
			outages++
		}
	}
	if tests != 3 || outages == 0 {
		t.Errorf("%d tests and %d events about the resulting incident are in the history, want 3 and at least 1", tests, outages)
	}
}

// This test compares the prediction of `hactl simulate` with a real power cut.
func TestForecastMatchesRealFailover(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	owner, leader := f.waitDistinctOwnerAndLeader()
	out, err := f.Hactl(f.ctx, leader, "simulate", owner, "dies")
	f.must(err)
	t.Logf("\n%s", out)
	out, err = f.Hactl(f.ctx, leader, "-o", "json", "simulate", owner, "dies")
	f.must(err)
	var reported struct {
		Groups []struct {
			Owner  string
			Outage time.Duration `json:"outage_ns"`
		}
	}
	f.must(json.Unmarshal([]byte(out), &reported))
	if len(reported.Groups) != 1 {
		t.Fatalf("the forecast has %d groups", len(reported.Groups))
	}
	since := f.Client.Mark()
	f.must(f.Lab.Node(owner).PowerCut())
	f.must(f.waitSteady(f.ctx, time.Now()))
	real, err := f.measureOutcome(f.ctx, Outcome{Fault: "power cut", From: owner}, since)
	f.must(err)
	want := reported.Groups[0]
	t.Logf("%s serves after %v, the forecast was %s and %v", real.To, real.Outage, want.Owner, want.Outage)
	if real.To != want.Owner || real.Outage < want.Outage/2 || real.Outage > want.Outage+time.Second {
		t.Errorf("%s serves after %v, the forecast was %s and %v", real.To, real.Outage, want.Owner, want.Outage)
	}
}
