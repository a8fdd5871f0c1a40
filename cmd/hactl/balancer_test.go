package main

import (
	"hacluster/internal/app/balancer"
	"hacluster/internal/manage/api"
)

// withBalancers adds load balancers for which n1 is drained and n2 is unreachable.
func withBalancers(s *api.Status) {
	s.Balancers = []balancer.Server{{Name: "front", URL: "http://10.0.0.21/jk-status", Members: []balancer.Member{
		{Balancer: "lb", Name: "tomcat-1", Node: "n1", Activation: "disabled", State: "ok", Busy: 3, Draining: true,
			Problem: balancer.Problem{Why: "the node is drained: existing sessions can continue for another 41s",
				Advice: "`hactl node resume n1` puts it back"}},
		{Balancer: "lb", Name: "tomcat-2", Node: "n2", Activation: "active", State: "error",
			Problem: balancer.Problem{Why: "Apache gets no response from the service", Advice: "look at its port", NeedsAttention: true}},
	}}, {Name: "front", URL: "http://10.0.0.22/jk-status",
		Problem: balancer.Problem{Why: "the web server is not running", Advice: "start the web server if it should handle requests"}}}
}
