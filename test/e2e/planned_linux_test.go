//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// One leader schedules a switchover and the next one executes it, without client impact. The group must then
// stay away from its preferred owner until the pin is canceled.
func TestScheduledSwitchoverSurvivesLeaderRestart(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	text, err := r.Config()
	r.must(err)
	r.must(r.Apply(r.ctx, strings.Replace(text, "[[group]]",
		"[[group]]\npreferred_owners = [\"tomcat1\"]\nauto_failback = \"allow\"", 1)))
	on := func(node string) {
		t.Helper()
		r.eventually(node+" has the group", func() (bool, string) {
			owner, err := r.Owner(r.ctx)
			return owner == node, fmt.Sprint(owner, err)
		})
		r.mustBeReady()
	}
	on("tomcat1")
	_, leader := r.waitDistinctOwnerAndLeader()
	since, before, at := r.Client.Mark(), r.lastEventSeq(), time.Now().Add(5*time.Second).Truncate(time.Second)
	out, err := r.Hactl(r.ctx, "witness", "group", "move", Group, "tomcat2", "--at", at.Format(time.RFC3339),
		"--pin-until", at.Add(time.Hour).Format(time.RFC3339))
	r.must(err)
	t.Log(out)
	r.must(r.RestartAgent(leader))
	on("tomcat2")
	moved := findEvent(r.events("witness"), string(cluster.CmdReleased), cluster.RuleMove)
	if moved == nil || moved.Seq <= before || moved.Time.Before(at) {
		t.Errorf("planned for %s, moved by %+v", at, moved)
	}
	report, err := r.Client.Report(since)
	if t.Logf("clients: %s (%v)", report, err); err != nil || report.Failed > 0 {
		t.Errorf("clients noticed it: %s", report)
	}
	out, _ = r.Hactl(r.ctx, "witness", "status")
	if !strings.Contains(strings.Join(strings.Fields(out), " "), "`hactl group cancel "+Group+"` ends that") {
		t.Errorf("the pin is not shown:\n%s", out)
	}
	_, err = r.Hactl(r.ctx, "witness", "group", "cancel", Group)
	r.must(err)
	on("tomcat1")
}
