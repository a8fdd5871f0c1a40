package scheduler

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestServiceThatMayBeServingIsLeftRunning(t *testing.T) {
	for name, c := range map[string]struct {
		doubt              cluster.Doubt
		filesDiffer        bool
		guesses            int
		hasWorked, isMoved bool
	}{
		"errors":                          {"", false, 1, false, true},
		"locked out":                      {cluster.DoubtLockedOut, false, 0, true, false},
		"locked out since its start":      {cluster.DoubtLockedOut, false, 0, false, false},
		"locked out with other files":     {cluster.DoubtLockedOut, true, 0, true, true},
		"locked out after that attempt":   {cluster.DoubtLockedOut, true, 1, false, false},
		"maintenance page":                {cluster.DoubtBackendWorks, true, 0, true, false},
		"health page":                     {cluster.DoubtOtherPageWorks, false, 0, true, true},
		"health page that worked a while": {cluster.DoubtOtherPageWorks, false, 1, true, true},
	} {
		fx := newFixture(t)
		fx.ownedByN1()
		fx.editGroup(func(g *cluster.GroupState) {
			g.Recovery = cluster.Recovery{Since: fx.view.Wall.Add(-time.Hour), Guesses: c.guesses}
			if c.guesses > 0 {
				g.Recovery.StepAt = fx.view.Wall.Add(-30 * time.Minute)
			}
		})
		failing := erroringResource
		failing.Doubt, failing.HasWorked, failing.FailsSinceStart = c.doubt, c.hasWorked, !c.hasWorked
		fx.reportFault(failing)
		fx.setTimer(timerFailing, time.Hour)
		if c.filesDiffer {
			behind := map[string]cluster.FileComparison{"n1": {Behind: []string{"shop.conf"}}}
			fx.report("n3", cluster.GroupReport{Files: cluster.FileReport{Peers: behind}})
		}

		got := formatCommands(fx.decide())
		if strings.HasPrefix(got, "release") != c.isMoved || c.isMoved && c.filesDiffer && !strings.HasPrefix(got, "release n3") {
			t.Errorf("%s: decided %q", name, got)
		}
	}
}

// The probes of a proxy fail while its backend starts, and a redeployment fails those of Tomcat itself.
func TestNewApplicationPostponesEveryStep(t *testing.T) {
	for waited, isMoved := range map[time.Duration]bool{29 * time.Minute: false, 30 * time.Minute: true} {
		fx := newFixture(t)
		fx.ownedByN1()
		failing := erroringResource
		failing.Redeploying, failing.HasNewApplication = "shop", true
		fx.reportFault(failing)
		began := fx.now.Add(-waited)
		fx.view.Timers = map[Timer]time.Time{{condition: timerFailing, group: "web", node: "n1", epoch: 1}: began,
			{condition: timerRedeploying, group: "web", node: "n1", epoch: 1}: began}
		if got := formatCommands(fx.decide()); strings.HasPrefix(got, "release") != isMoved {
			t.Errorf("after %s: decided %q", waited, got)
		}
	}
}

// This is the configuration that `hactl protect` writes for two Tomcats.
func TestSecondTomcatNeverMovesTheFirst(t *testing.T) {
	w := newFakeCluster(t)
	w.play(`nodes n1 n2
group web preferred=n1
resource web a exclusive
resource web b exclusive on-failure=restart
resource web ip address either=a,b
config
run 1s
broken n1 web b
fail n1 web b
wait 2h`)
	if local := w.nodes["n1"].local["web"]; w.state.Groups["web"].Epoch != 1 || !local["a"].Running || !local["ip"].Running {
		t.Errorf("%.3000s", strings.Join(w.out, "\n"))
	}
}
