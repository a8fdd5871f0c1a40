package apply

import (
	"fmt"
	"slices"

	"hacluster/internal/app/balancer"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

// warnAbandonedBalancerMembers warns about balancer members that the cluster has disabled on a web server
// that next no longer manages. They would never be enabled again.
func warnAbandonedBalancerMembers(st cluster.State, next config.Cluster) (warnings []string) {
	for _, t := range st.Balancing.Disabled {
		if !slices.ContainsFunc(next.Balancers,
			func(b balancer.Balancer) bool { return slices.Contains(b.URLs, t.Server) }) {
			first := "run `" + balancer.ReactivationCommand(st, t.Node) + "`"
			if balancer.ReactivationCommand(st, t.Node) == "" {
				first = "wait until the member's service is healthy"
			}
			warnings = append(warnings, fmt.Sprintf("member %s of balancer %s at %s would stay disabled permanently. "+
				"Before you apply this configuration, %s",
				t.Name, t.Balancer, t.Server, first))
		}
	}
	return warnings
}
