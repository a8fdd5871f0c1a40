package agent

import (
	"os"
	"testing"

	"hacluster/health"
	"hacluster/internal/balancer"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
)

// Two applications have separate Tomcats. A failure of one must not take the other out of the load balancer.
func TestBalancerIgnoresUnrelatedGroups(t *testing.T) {
	const file = "../../examples/tomcat-two-applications/cluster.toml"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c, err := config.ParseCluster(file, text, config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	r := cluster.Report{Groups: map[string]cluster.GroupReport{"selfservice": {Ready: true}, "operator": {}}}
	for port, want := range map[int]bool{8009: true, 8019: false, 8443: false} {
		if got := areGroupsReady(r, c.GroupsOnPort(port)); got != want {
			t.Errorf("port %d gets requests: %v", port, got)
		}
	}
	if areGroupsReady(r, nil) {
		t.Error("without a configuration not all groups count")
	}
}

func TestBalancerCondition(t *testing.T) {
	c, err := config.ParseCluster("x.toml", []byte(`name = "idm"
[[group]]
name = "idm"
standby = "hot"
resource = [
  { name = "tomcat", type = "systemd", unit = "t", run_on = "every-node", probe = [{ type = "ajp", port = 8009 }] },
  { name = "httpd", type = "systemd", unit = "h", run_on = "every-node" },
]`), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	const wrong, slow = true, false
	for name, k := range map[string]struct {
		port              int
		resource, verdict string
		wrong             bool
		spared            cluster.Maintenances
		want              balancer.Condition
	}{
		"wrong answers":          {8009, "tomcat", cluster.HealthUnhealthy, wrong, nil, balancer.Unhealthy},
		"it starts":              {8009, "tomcat", cluster.HealthStarting, false, nil, balancer.Unhealthy},
		"it is only slow":        {8009, "tomcat", cluster.HealthUnhealthy, slow, nil, balancer.Lost},
		"httpd notices a hang":   {8009, "tomcat", cluster.HealthHung, false, nil, balancer.Lost},
		"another resource":       {8009, "httpd", cluster.HealthUnhealthy, wrong, nil, balancer.Lost},
		"no probe asks the port": {8443, "tomcat", cluster.HealthUnhealthy, wrong, nil, balancer.Unknown},
		"in maintenance": {8009, "tomcat", cluster.HealthUnhealthy, wrong,
			cluster.Maintenances{{Scope: cluster.Scope{Group: "idm"}}}, balancer.Lost},
	} {
		r := cluster.Report{Groups: map[string]cluster.GroupReport{"idm": {
			Resources: map[string]cluster.ResourceReport{k.resource: {Health: k.verdict, WrongResponse: k.wrong}}}}}
		if got := balancerCondition(c, k.port, "tomcat1", r, k.spared); got != k.want {
			t.Errorf("%s: %d, want %d", name, got, k.want)
		}
	}
	for _, res := range []cluster.ResourceReport{
		{State: cluster.StateOnline, Health: string(health.Healthy)},
		{State: cluster.StateOnline, Health: cluster.HealthHung},
		{State: cluster.StateOffline},
	} {
		want := res.Health == string(health.Healthy)
		r := cluster.Report{Groups: map[string]cluster.GroupReport{"idm": {Ready: true,
			Resources: map[string]cluster.ResourceReport{"tomcat": res}}}}
		if isHealthyAtPort(c, 8009, r) != want {
			t.Errorf("%+v is healthy: %v", res, !want)
		}
	}
}
