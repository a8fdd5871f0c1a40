package apply

import (
	"strings"
	"testing"

	"hacluster/internal/app/balancer"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

func TestWarnAbandonedBalancerMembers(t *testing.T) {
	var st cluster.State
	st.Balancing.Disabled = []cluster.BalancerMember{{Node: "tomcat1", Server: "http://web/jk"}}
	known := config.Cluster{Balancers: []balancer.Balancer{{URLs: []string{"http://web/jk"}}}}
	if got := warnAbandonedBalancerMembers(st, known); len(got) > 0 {
		t.Errorf("while the web server is known: %q", got)
	}
	if got := warnAbandonedBalancerMembers(st, config.Cluster{}); len(got) != 1 ||
		!strings.Contains(got[0], "the member's service is healthy") {
		t.Errorf("one that was left out because it is unhealthy: %q", got)
	}
	st.Nodes = map[string]cluster.NodeState{"tomcat1": {Admin: cluster.AdminDrain}}
	if got := warnAbandonedBalancerMembers(st, config.Cluster{}); len(got) != 1 ||
		!strings.Contains(got[0], "`hactl node resume tomcat1`") {
		t.Errorf("without it: %q", got)
	}
	// Resuming the node would not undo this request.
	st.Balancing = st.Balancing.WithRequest("tomcat1", cluster.BalancerDrain)
	if got := warnAbandonedBalancerMembers(st, config.Cluster{}); len(got) != 1 ||
		!strings.Contains(got[0], "`hactl balancer activate tomcat1`") {
		t.Errorf("after an order for the balancers: %q", got)
	}
}
