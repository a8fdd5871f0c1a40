package cluster_test

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

type reportsByNode map[string]cluster.GroupReport

func (r reportsByNode) CurrentReport(node, _ string) (cluster.GroupReport, bool) {
	report, ok := r[node]
	return report, ok
}

func TestAssess(t *testing.T) {
	type resources = map[string]cluster.ResourceReport
	var (
		up       = cluster.ResourceReport{State: cluster.StateOnline}
		stopped  = cluster.ResourceReport{State: cluster.StateOffline}
		starting = cluster.ResourceReport{State: cluster.StateOnlinePending}
		failed   = cluster.ResourceReport{State: cluster.StateFailed}
	)
	online := func(r cluster.ResourceReport) cluster.ResourceReport {
		r.State = cluster.StateOnline
		return r
	}
	for name, c := range map[string]struct {
		changed  resources // the resources that are not up
		state    func(*cluster.GroupState)
		want     cluster.Availability
		resource string
	}{
		"everything is online":    {nil, nil, cluster.Up, ""},
		"one check has failed":    {resources{"tomcat": online(cluster.ResourceReport{SuspectProbes: []string{"http"}})}, nil, cluster.Up, ""},
		"the probes cannot run":   {resources{"tomcat": online(cluster.ResourceReport{Health: cluster.HealthUnknown})}, nil, cluster.Up, ""},
		"an optional one is down": {resources{"logs": failed}, nil, cluster.Up, ""},
		"the service is slow": {resources{"tomcat": online(cluster.ResourceReport{Health: cluster.HealthImpaired})},
			nil, cluster.Impaired, "tomcat"},
		"the service responds with errors": {resources{"tomcat": online(cluster.ResourceReport{
			Health: cluster.HealthFailing})}, nil, cluster.Down, "tomcat"},
		"the service is hung": {resources{"tomcat": online(cluster.ResourceReport{Health: cluster.HealthDead})},
			nil, cluster.Down, "tomcat"},
		"one of two services has failed": {resources{"httpd": failed}, nil, cluster.Down, "httpd"},
		"the service is frozen":          {resources{"tomcat": {State: cluster.StateFrozen}}, nil, cluster.Down, "tomcat"},
		"the service was stopped manually": {resources{"tomcat": {State: cluster.StateOffline, StoppedManually: true}},
			nil, cluster.Down, "tomcat"},
		"the address waits for the service": {resources{"ip": stopped, "tomcat": starting}, nil, cluster.Starting, "tomcat"},
		"a failure outweighs a start":       {resources{"ip": starting, "tomcat": failed}, nil, cluster.Down, "tomcat"},
		"the agent has just restarted":      {resources{"tomcat": {State: cluster.StateInitializing}}, nil, cluster.Unknown, "tomcat"},
		"an adopted service fails its probes": {resources{"tomcat": {State: cluster.StateUnknown, Health: cluster.HealthFailing}},
			nil, cluster.Down, "tomcat"},
		"the owner has not begun its release": {nil,
			func(gs *cluster.GroupState) { gs.Phase = cluster.PhaseReleasing }, cluster.Up, ""},
		"one service was taken offline": {resources{"httpd": stopped},
			func(gs *cluster.GroupState) { gs.OfflineResources = map[string]bool{"httpd": true} }, cluster.Impaired, "httpd"},
		"everything was taken offline separately": {nil, func(gs *cluster.GroupState) {
			gs.OfflineResources = map[string]bool{"ip": true, "httpd": true, "tomcat": true}
		}, cluster.Offline, ""},
		"the group was taken offline": {nil, func(gs *cluster.GroupState) { gs.Offline = true }, cluster.Offline, ""},
		"the group has no owner":      {nil, func(gs *cluster.GroupState) { gs.Owner = "" }, cluster.Down, ""},
		"the owner is unreachable":    {nil, func(gs *cluster.GroupState) { gs.Owner = "n2" }, cluster.Unknown, ""},
	} {
		ip, logs := clustertest.Resource("ip"), clustertest.Resource("logs")
		ip.Address, logs.RestartAction = true, cluster.RestartNone
		g := clustertest.Group("web", ip, clustertest.Resource("tomcat"), clustertest.Resource("httpd"), logs)
		s := clustertest.ThreeNodes("n1")
		if gs := s.Groups["web"]; c.state != nil {
			c.state(&gs)
			s.Groups["web"] = gs
		}
		report := cluster.GroupReport{Resources: resources{"ip": up, "tomcat": up, "httpd": up, "logs": up}}
		for name, r := range c.changed {
			report.Resources[name] = r
		}
		got := cluster.Assess(g, &s, reportsByNode{"n1": report})
		if got.Availability != c.want || got.Resource != c.resource {
			t.Errorf("%s: got %+v, want %s because of %q", name, got, c.want, c.resource)
		}
	}
}

// Behind a load balancer all nodes handle requests, so the result must not depend on which one is the owner.
func TestAssessGroupThatRunsEverywhere(t *testing.T) {
	tomcat := clustertest.Resource("tomcat")
	tomcat.RunOn = cluster.RunOnEveryNode
	in := func(state cluster.ResourceState) cluster.GroupReport {
		return cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": {State: state}}}
	}
	up, failed := in(cluster.StateOnline), in(cluster.StateFailed)
	for name, c := range map[string]struct {
		reports reportsByNode
		other   cluster.NodeState
		want    cluster.Availability
	}{
		"the other node works":          {reportsByNode{"n1": failed, "n2": up}, cluster.NodeState{}, cluster.Up},
		"the other node has failed too": {reportsByNode{"n1": failed, "n2": failed}, cluster.NodeState{}, cluster.Down},
		"the other node is drained":     {reportsByNode{"n1": failed, "n2": up}, cluster.NodeState{Admin: cluster.AdminDrain}, cluster.Down},
		"the other node is paused":      {reportsByNode{"n1": failed}, cluster.NodeState{}, cluster.Unknown},
		"the other node is lost":        {reportsByNode{"n1": failed}, cluster.NodeState{Lost: true}, cluster.Down},
		"the owner is unreachable":      {reportsByNode{"n2": up}, cluster.NodeState{}, cluster.Up},
	} {
		s := clustertest.ThreeNodes("n1")
		c.other.Role = cluster.RoleMember
		s.Nodes["n2"] = c.other
		if got := cluster.Assess(clustertest.Group("web", tomcat), &s, c.reports); got.Availability != c.want {
			t.Errorf("%s: got %+v, want %s", name, got, c.want)
		}
	}
}
