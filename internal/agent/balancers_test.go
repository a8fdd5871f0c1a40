package agent

import (
	"os"
	"testing"

	"hacluster/internal/app/balancer"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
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
	const failing, errors = cluster.HealthFailing, cluster.SymptomErrors
	for name, k := range map[string]struct {
		port     int
		resource string
		health   cluster.Health
		symptom  cluster.Symptom
		spared   cluster.Maintenances
		want     balancer.Condition
	}{
		"wrong answers":          {8009, "tomcat", failing, errors, nil, balancer.Unhealthy},
		"it starts":              {8009, "tomcat", cluster.HealthStarting, "", nil, balancer.Unhealthy},
		"nothing is deployed":    {8009, "tomcat", cluster.HealthDead, cluster.SymptomNotDeployed, nil, balancer.Unhealthy},
		"it is only slow":        {8009, "tomcat", cluster.HealthImpaired, cluster.SymptomSlow, nil, balancer.Ready},
		"one application fails":  {8009, "tomcat", cluster.HealthImpaired, errors, nil, balancer.Ready},
		"httpd notices a hang":   {8009, "tomcat", cluster.HealthDead, cluster.SymptomHung, nil, balancer.Lost},
		"another resource":       {8009, "httpd", failing, errors, nil, balancer.Lost},
		"no probe asks the port": {8443, "tomcat", failing, errors, nil, balancer.Unknown},
		"in maintenance": {8009, "tomcat", failing, errors,
			cluster.Maintenances{{Scope: cluster.Scope{Group: "idm"}}}, balancer.Lost},
	} {
		r := cluster.Report{Groups: map[string]cluster.GroupReport{"idm": {Ready: k.health.Works(),
			Resources: map[string]cluster.ResourceReport{k.resource: {Health: k.health, Symptom: k.symptom}}}}}
		if got := balancerCondition(c, k.port, "tomcat1", r, k.spared); got != k.want {
			t.Errorf("%s: %d, want %d", name, got, k.want)
		}
	}
	for _, res := range []cluster.ResourceReport{
		{State: cluster.StateOnline, Health: cluster.HealthHealthy},
		{State: cluster.StateOnline, Health: cluster.HealthImpaired},
		{State: cluster.StateOnline, Health: cluster.HealthDead},
		{State: cluster.StateOffline},
	} {
		want := res.Health.Works()
		r := cluster.Report{Groups: map[string]cluster.GroupReport{"idm": {Ready: true,
			Resources: map[string]cluster.ResourceReport{"tomcat": res}}}}
		if isHealthyAtPort(c, 8009, r) != want {
			t.Errorf("%+v is healthy: %v", res, !want)
		}
	}
}
