package controller

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// busyBalancer is a balancer that has requests in progress on the named node.
type busyBalancer string

func (v busyBalancer) DrainBlocker(node string) string {
	if node == string(v) {
		return "two requests are under way"
	}
	return ""
}

func (v busyBalancer) ReactivationBlocker(node string) string { return v.DrainBlocker(node) }
func (busyBalancer) ClusterConditions() []incident.Condition  { return nil }
func (v busyBalancer) RecoveryBlocker(node string) string     { return v.DrainBlocker(node) }

func TestBalancersDelayOnlyPlannedSteps(t *testing.T) {
	policy := cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "idm", Resources: []cluster.ResourcePolicy{
		{Name: "tomcat"}, {Name: "logs", RestartAction: cluster.RestartNone}}}}}
	report := func(tomcat, logs cluster.Health) cluster.GroupReport {
		return cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
			"tomcat": {State: cluster.StateOnline, Health: tomcat}, "logs": {State: cluster.StateOnline, Health: logs}}}
	}
	healthy, failing := report(cluster.HealthHealthy, ""), report(cluster.HealthFailing, "")
	leave := cluster.Proposal{Command: cluster.Release{Group: "idm"}, Trigger: cluster.TriggerDrain}
	renew := leave
	renew.Command = cluster.Release{Group: "idm", To: "n1"}
	renew.Trigger = cluster.TriggerReconfigure
	failover := leave
	failover.Trigger = cluster.TriggerFailover
	turn := func(node string, step cluster.RollingStep) cluster.Proposal {
		return cluster.Proposal{Command: cluster.AdvanceRollingRun{Turn: cluster.RollingTurn{Node: node, Step: step}}}
	}
	for _, k := range []struct {
		name   string
		cmd    cluster.Proposal
		report cluster.GroupReport
		owner  string
		waits  bool
	}{
		{"a drain", leave, healthy, "n1", true},
		{"a drain of a node without clients", leave, healthy, "n2", false},
		{"a drain of a node whose service has failed", leave, failing, "n1", false},
		{"a drain of an impaired service", leave, report(cluster.HealthImpaired, ""), "n1", true},
		{"a drain while an optional service is dead", leave, report(cluster.HealthHealthy, cluster.HealthDead), "n1", true},
		{"a restart for new settings, while httpd avoids the other node", renew, healthy, "n2", true},
		{"a failover", failover, healthy, "n1", false},
		{"a takeover", cluster.Proposal{Command: cluster.Takeover{Group: "idm"}}, healthy, "n1", false},
		{"the command of a rolling run", turn("n1", cluster.RollingFree), healthy, "n2", true},
		{"the next node of a rolling run", turn("n1", cluster.RollingDone), healthy, "n2", true},
		{"the drain in a rolling run", turn("n1", cluster.RollingDraining), healthy, "n1", false},
	} {
		st := cluster.State{Policy: policy, Groups: map[string]cluster.GroupState{"idm": {Owner: k.owner}}}
		known := scheduler.Observations{Nodes: map[string]scheduler.Heartbeat{k.owner: {Report: cluster.Report{
			Groups: map[string]cluster.GroupReport{"idm": k.report}}}}}
		other := cluster.Proposal{Command: cluster.RecordEvent{}}
		left, notes := deferForBalancers(busyBalancer("n1"), st, known,
			scheduler.Effects{Commands: []cluster.Proposal{k.cmd, other}, Notes: []scheduler.Note{{Group: "a"}}})
		waits := !slices.ContainsFunc(left, func(c cluster.Proposal) bool { return c.Kind() == k.cmd.Kind() })
		if waits != k.waits || left[len(left)-1].Kind() != other.Kind() || notes[0].Group != "a" {
			t.Errorf("%s waits: %v, want %v; %v", k.name, waits, k.waits, notes)
		}
		if waits != strings.Contains(notes[len(notes)-1].Message.String(), "two requests") {
			t.Errorf("%s: the notes are %+v", k.name, notes)
		}
	}
}
