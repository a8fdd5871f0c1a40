package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// Each move would restart the working service, which takes Tomcat a minute.
func TestOnlineAlternativePreventsRepeatedFailover(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2
group web preferred=n1
resource web a exclusive
resource web b exclusive
resource web ip address either=a,b
config
run 1s
broken n1 web b
broken n2 web b
fail n1 web b
run 5m`)
	if epoch := w.state.Groups["web"].Epoch; epoch < 2 || epoch > 3 {
		t.Errorf("%d owners:\n%.3000s", epoch, strings.Join(w.out, "\n"))
	}
}

func TestFailoverBudget(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	at := func(hours ...int) (all []time.Time) {
		for _, h := range hours {
			all = append(all, now.Add(time.Duration(h)*time.Hour))
		}
		return all
	}
	members := map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember},
		"n3": {Role: cluster.RoleMember}, "w": {Role: cluster.RoleWitness}}
	for name, c := range map[string]struct {
		threshold int
		failovers []time.Time
		want      FailoverBudget
	}{
		"nothing was used":      {-1, nil, FailoverBudget{Limit: 2}},
		"one is too old":        {-1, at(-7, -5, -1), FailoverBudget{Used: 2, Limit: 2, Until: now.Add(time.Hour)}},
		"a clock was ahead":     {3, at(4), FailoverBudget{Limit: 3}},
		"the group never moves": {0, at(-1), FailoverBudget{Used: 1, Until: now.Add(5 * time.Hour)}},
	} {
		g := cluster.GroupPolicy{Name: "web", FailoverThreshold: c.threshold, FailoverPeriod: 6 * time.Hour}
		s := cluster.State{Nodes: members,
			Groups: map[string]cluster.GroupState{"web": {Failovers: c.failovers}}}
		if got := FailoverBudgetAt(s, g, now); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
