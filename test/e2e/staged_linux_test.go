//go:build release

package e2e

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// TestAFailureThatIsATest has the service of a cold group fail more often than its limits allow. Each time it does what
// a real failure would do first, and nothing is counted: the group never leaves its node.
func TestAFailureThatIsATest(t *testing.T) {
	beside(t)
	r := rescued(t, Options{Cold: true})
	r.must(r.WaitReady(r.ctx))
	owner, err := r.Owner(r.ctx)
	r.must(err)
	plan, err := r.Hactl(r.ctx, owner, "resource", "fail", "--test", "service", "--dry-run")
	if err != nil || !strings.Contains(plan, "group web stays there, and clients notice about ") {
		t.Errorf("%v: %s", err, plan)
	}
	t.Log(plan)
	for range 3 { // restart_threshold is 1
		since := r.Client.Mark()
		_, err := r.Hactl(r.ctx, owner, "resource", "fail", "--test", "service", "--yes", "--wait")
		r.must(err)
		r.must(r.steady(r.ctx, time.Now()))
		out, err := r.outcome(r.ctx, Outcome{Fault: "a test", From: owner}, since)
		r.must(err)
		t.Logf("outage %s, %d failed, %s -> %s", out.Outage.Round(time.Millisecond), out.Failed, out.From, out.To)
		if out.Outage == 0 || out.To != owner {
			t.Errorf("outage %s, %s -> %s, want an outage and no move", out.Outage, owner, out.To)
		}
	}
	tests, outages := 0, 0
	for _, e := range r.events(owner) {
		told := strings.Join(append(e.Reason.Evidence, e.Reason.Text), "\n")
		switch {
		case e.Reason.Rule == cluster.RuleTest && strings.Contains(told, "ordered by "):
			tests++
		case e.Reason.Cause == cluster.CauseOutage && strings.Contains(told, "a test, ordered by "):
			outages++
		}
	}
	if tests != 3 || outages != 3 {
		t.Errorf("%d tests and %d outages by a test are in the history, want 3 and 3", tests, outages)
	}
}

// TestAForecastComesTrue compares what hactl simulate says of a power cut with one.
func TestAForecastComesTrue(t *testing.T) {
	beside(t)
	r := rescued(t, Options{})
	owner, leader := r.apart()
	out, err := r.Hactl(r.ctx, leader, "simulate", owner, "dies")
	r.must(err)
	t.Logf("\n%s", out)
	out, err = r.Hactl(r.ctx, leader, "-o", "json", "simulate", owner, "dies")
	r.must(err)
	var told struct {
		Groups []struct {
			Owner  string
			Outage time.Duration `json:"outage_ns"`
		}
	}
	r.must(json.Unmarshal([]byte(out), &told))
	if len(told.Groups) != 1 {
		t.Fatalf("told of %d groups", len(told.Groups))
	}
	since := r.Client.Mark()
	r.must(r.Lab.Node(owner).PowerCut())
	r.must(r.steady(r.ctx, time.Now()))
	real, err := r.outcome(r.ctx, Outcome{Fault: "power cut", From: owner}, since)
	r.must(err)
	want := told.Groups[0]
	t.Logf("%s serves after %v, told were %s and %v", real.To, real.Outage, want.Owner, want.Outage)
	if real.To != want.Owner || real.Outage < want.Outage/2 || real.Outage > want.Outage+time.Second {
		t.Errorf("%s serves after %v, told were %s and %v", real.To, real.Outage, want.Owner, want.Outage)
	}
}
