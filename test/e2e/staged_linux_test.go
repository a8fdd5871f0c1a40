//go:build release

package e2e

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// `hactl resource fail --test` runs more often than the restart limit allows. It must restart the service
// each time without counting a failure, so the group never moves.
func TestSimulatedFailureIsNotCounted(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{Cold: true})
	r.must(r.WaitReady(r.ctx))
	owner, err := r.Owner(r.ctx)
	r.must(err)
	plan, err := r.Hactl(r.ctx, owner, "resource", "fail", "--test", "service", "--dry-run")
	if err != nil || !strings.Contains(plan, "group web stays there, and clients notice about ") {
		t.Errorf("%v: %s", err, plan)
	}
	t.Log(plan)
	for range 3 { // The default restart_threshold is 1.
		since := r.Client.Mark()
		_, err := r.Hactl(r.ctx, owner, "resource", "fail", "--test", "service", "--yes", "--wait")
		r.must(err)
		r.must(r.waitSteady(r.ctx, time.Now()))
		out, err := r.measureOutcome(r.ctx, Outcome{Fault: "a test", From: owner}, since)
		r.must(err)
		t.Logf("outage %s, %d failed, %s -> %s", out.Outage.Round(time.Millisecond), out.Failed, out.From, out.To)
		if out.Outage == 0 || out.To != owner {
			t.Errorf("outage %s, %s -> %s, want an outage and no move", out.Outage, owner, out.To)
		}
	}
	tests, outages := 0, 0
	for _, e := range r.events(owner) {
		reported := strings.Join(append(e.Reason.Evidence, e.Reason.Text), "\n")
		switch {
		case e.Reason.Rule == cluster.RuleTest && strings.Contains(reported, "ordered by "):
			tests++
		case e.Reason.Cause == cluster.CauseOutage && strings.Contains(reported, "a test, ordered by "):
			outages++
		}
	}
	if tests != 3 || outages != 3 {
		t.Errorf("%d tests and %d outages by a test are in the history, want 3 and 3", tests, outages)
	}
}

// This test compares the prediction of `hactl simulate` with a real power cut.
func TestForecastMatchesRealFailover(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	owner, leader := r.waitDistinctOwnerAndLeader()
	out, err := r.Hactl(r.ctx, leader, "simulate", owner, "dies")
	r.must(err)
	t.Logf("\n%s", out)
	out, err = r.Hactl(r.ctx, leader, "-o", "json", "simulate", owner, "dies")
	r.must(err)
	var reported struct {
		Groups []struct {
			Owner  string
			Outage time.Duration `json:"outage_ns"`
		}
	}
	r.must(json.Unmarshal([]byte(out), &reported))
	if len(reported.Groups) != 1 {
		t.Fatalf("told of %d groups", len(reported.Groups))
	}
	since := r.Client.Mark()
	r.must(r.Lab.Node(owner).PowerCut())
	r.must(r.waitSteady(r.ctx, time.Now()))
	real, err := r.measureOutcome(r.ctx, Outcome{Fault: "power cut", From: owner}, since)
	r.must(err)
	want := reported.Groups[0]
	t.Logf("%s serves after %v, told were %s and %v", real.To, real.Outage, want.Owner, want.Outage)
	if real.To != want.Owner || real.Outage < want.Outage/2 || real.Outage > want.Outage+time.Second {
		t.Errorf("%s serves after %v, told were %s and %v", real.To, real.Outage, want.Owner, want.Outage)
	}
}
