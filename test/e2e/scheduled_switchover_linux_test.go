//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// One leader schedules a switchover and the next one executes it, without client impact. The group must then
// stay away from its preferred owner until the pin is canceled.
func TestScheduledSwitchoverSurvivesLeaderRestart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	text, err := f.Config()
	f.must(err)
	f.must(f.Apply(f.ctx, strings.Replace(text, "[[group]]",
		"[[group]]\npreferred_owners = [\"tomcat1\"]\nauto_failback = \"allow\"", 1)))
	waitOwner := func(node string) {
		t.Helper()
		f.eventually(node+" has the group", func() (bool, string) {
			owner, err := f.Owner(f.ctx)
			return owner == node, fmt.Sprint(owner, err)
		})
		f.mustBeReady()
	}
	waitOwner("tomcat1")
	_, leader := f.waitDistinctOwnerAndLeader()
	since := f.Client.Mark()
	before := f.lastEventSeq()
	at := time.Now().Add(5 * time.Second).Truncate(time.Second)
	out, err := f.Hactl(f.ctx, "witness", "group", "move", Group, "tomcat2", "--at", at.Format(time.RFC3339),
		"--pin-until", at.Add(time.Hour).Format(time.RFC3339))
	f.must(err)
	t.Log(out)
	f.must(f.RestartAgent(leader))
	waitOwner("tomcat2")
	moved := findEvent(f.events("witness"), string(cluster.CmdReleased), cluster.RuleMove)
	if moved == nil || moved.Seq <= before || moved.Time.Before(at) {
		t.Errorf("planned for %s, moved by %+v", at, moved)
	}
	report, err := f.Client.Report(since)
	t.Logf("clients: %s (%v)", report, err)
	if err != nil || report.Failed > 0 {
		t.Errorf("clients noticed it: %s", report)
	}
	out, _ = f.Hactl(f.ctx, "witness", "status")
	if !strings.Contains(unwrapLines(out), "`hactl group cancel "+Group+"`") {
		t.Errorf("the pin is not shown:\n%s", out)
	}
	_, err = f.Hactl(f.ctx, "witness", "group", "cancel", Group)
	f.must(err)
	waitOwner("tomcat1")
}
