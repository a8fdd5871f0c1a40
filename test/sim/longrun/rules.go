package longrun

import (
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const (
	rollingRunCompleted = "rolling-run-completed"
	syncCompleted       = "sync-completed"
	patchCompleted      = "patch-completed"
)

// rules lists what a sweep must have exercised, with the numbers of docs/concepts/recovery.md. A key is the cause of a
// command, or a code in the message of a command or a note.
var rules = []struct{ name, key string }{
	{"1: move to a better node", string(cluster.CauseBetterNode)},
	{"2: undo a planned move", string(cluster.CauseRollback)},
	{"3: only alert", string(catalog.WaitImpaired)},
	{"4: wait for a dependency", string(catalog.DependencyDown)},
	{"4: wait while the standby fails too", string(catalog.StandbyFailsToo)},
	{"5: try after a dependency has returned", string(catalog.AttemptDependencyBack)},
	{"5: try a changed or untried node", string(catalog.AttemptUntriedNode)},
	{"6: guess", string(cluster.CauseFailing)},
	{"7: retry a dead service", string(cluster.CauseDead)},
	{"7: back off", string(catalog.WaitRetry)},
	{"restart an idle standby", string(cluster.CauseStandby)},
	{"restart a standby that has missed sessions", string(cluster.CauseAbsence)},
	{"wait for a rebooting owner", string(catalog.AssignedAfterReboot)},
	{"complete a rolling run", rollingRunCompleted},
	{"complete a deployment", string(cluster.DeploymentSucceeded)},
	{"roll a deployment back", string(cluster.DeploymentRolledBack)},
	{"complete a sync", syncCompleted},
	{"complete a patch", patchCompleted},
	{"move for a requested restart", string(catalog.MoveForRestart)},
}

func (p *pair) recordCodes(m catalog.Message) {
	for _, rule := range rules {
		if m.Contains(catalog.Code(rule.key)) {
			p.fired[rule.key] = true
		}
	}
}

// Weakening names a deliberately bad policy, which shows that the checks can fail. The empty string changes nothing.
type Weakening string

const (
	weakEagerGuess   Weakening = "eager-guess"
	weakNoBackoff    Weakening = "no-backoff"
	weakNoDependency Weakening = "no-dependency"
	weakNoGuess      Weakening = "no-guess"
	weakNoRetry      Weakening = "no-retry"
)

// Weakenings lists the valid values.
var Weakenings = []Weakening{weakEagerGuess, weakNoBackoff, weakNoDependency, weakNoGuess, weakNoRetry}

func (w Weakening) applyTo(g *config.Group) {
	switch service := &g.Resources[0]; w {
	case weakEagerGuess:
		g.FailingTimeout = time.Minute
	case weakNoBackoff:
		g.RetryPeriod = g.FailingTimeout
	case weakNoDependency:
		service.ExternalDependencies = nil
	case weakNoGuess:
		g.FailingTimeout = 0
	case weakNoRetry:
		g.RetryPeriod = 0
	}
}
