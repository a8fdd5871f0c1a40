package scheduler

import (
	"strings"
	"testing"

	"hacluster/internal/cluster"
)

// An injected failure causes a real failover, but must not affect how the next failure is handled.
func TestInjectedFailureIsNotCounted(t *testing.T) {
	for name, cause := range map[string]cluster.Cause{"a failure": cluster.CauseOther, "a test": cluster.CauseTest} {
		w := newFakeCluster(t)
		w.play("nodes n1 n2 w:witness\ngroup web preferred=n1\nresource web app exclusive")
		w.policy.Groups[0].Resources[0].RestartThreshold = 0
		w.play("config\nrun 1s\nfail n1 web app")
		lr := w.nodes["n1"].local["web"]["app"]
		lr.Cause = cause
		w.nodes["n1"].local["web"]["app"] = lr
		w.play("run 1s")
		gs, counted := w.state.Groups["web"], cause == cluster.CauseOther
		if gs.Owner != "n2" || len(gs.Failovers) > 0 != counted || len(gs.FailedOn) > 0 != counted ||
			strings.Contains(gs.Why.Text, "in a test") == counted {
			t.Errorf("%s: on %s, failovers %v, failed on %v: %s", name, gs.Owner, gs.Failovers, gs.FailedOn, gs.Why.Text)
		}
	}
}

func TestPlanInjectedFailureRefusals(t *testing.T) {
	for name, c := range map[string]struct{ before, resource, node, want string }{
		"on the owner":          {"", "app", "", ""},
		"on a standby":          {"", "app", "n2", ""},
		"of an address there":   {"", "ip", "n2", "resource ip is not online on n2"},
		"of nothing":            {"", "x", "", "group web has no resource x"},
		"in a maintenance":      {"maintenance on node:n1", "app", "", "node n1 is in maintenance"},
		"beside a maintenance":  {"maintenance on node:n2", "app", "", ""},
		"of what stays down":    {"", "side", "", "nothing follows"},
		"without an owner":      {"offline web\nrun 2s", "app", "", "group web is on no node"},
		"of a node that is off": {"power n2 off\nrun 2s", "app", "n2", "resource app is not online on n2"},
	} {
		w := newFakeCluster(t)
		w.play(`nodes n1 n2 w:witness
group web hot preferred=n1
resource web app every-node
resource web ip address after=app
resource web side on-failure=none
config
run 2s
` + c.before)
		cmd, refusal := PlanInjectedFailure(w.state, w.view(), w.clock(), "web", c.resource, c.node)
		switch {
		case refusal == nil && c.want != "", refusal != nil && (c.want == "" || !strings.HasPrefix(refusal.Why, c.want)):
			t.Errorf("%s: %+v, want %q", name, refusal, c.want)
		case refusal == nil:
			w.mustApply(cmd)
		}
	}
}
