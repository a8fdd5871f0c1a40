// Package lifecycle creates and replaces the identity, the keys and the Raft state of the node on this machine.
//
// Each operation inspects the machine and returns a plan, or refuses. Only the plan's Commit method changes anything,
// so the caller can show the plan and ask for confirmation first. The package never prompts or prints, and it leaves
// stopping and starting the agent to the caller.
//
//	hactl init                    PlanInit
//	hactl join                    PlanJoin
//	hactl node rejoin             Inspect, PlanRejoin
//	hactl cluster force-quorum    Inspect, SurveyCluster, PlanForceQuorum
//	hactl restore                 NewRestore, Restore.PlanNewCluster
//
// A refusal is an *api.Error whose hint says what to do.
package lifecycle

import (
	"time"

	"hacluster/internal/manage/api"
)

// requestTimeout limits one request to an agent.
const requestTimeout = 10 * time.Second

// CodeUsage marks an error that the user corrects by changing the command line. Agents never send it.
const CodeUsage api.Code = "usage"

func refusef(hint, format string, args ...any) error {
	return api.Errorf(api.CodeRefused, hint, format, args...)
}

func usagef(hint, format string, args ...any) error {
	return api.Errorf(CodeUsage, hint, format, args...)
}
