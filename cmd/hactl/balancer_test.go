package main

import (
	"hacluster/internal/api"
	"hacluster/internal/balancer"
)

// withBalancers adds load balancers for which n1 is drained and n2 is unreachable.
func withBalancers(s *api.Status) {
	s.Balancers = []balancer.Server{{Name: "front", URL: "http://10.0.0.21/jk-status", Members: []balancer.Member{
		{Balancer: "lb", Name: "tomcat-1", Node: "n1", Activation: "disabled", State: "ok", Busy: 3, Finishing: true,
			Problem: balancer.Problem{Why: "it is drained: clients with a session may go on for another 41s",
				Advice: "`hactl node resume n1` puts it back"}},
		{Balancer: "lb", Name: "tomcat-2", Node: "n2", Activation: "active", State: "error",
			Problem: balancer.Problem{Why: "httpd gets no answer of its service", Advice: "look at its port", Fault: true}},
	}}, {Name: "front", URL: "http://10.0.0.22/jk-status",
		Problem: balancer.Problem{Why: "no web server runs there", Advice: "start it, if it should serve clients now"}}}
}
