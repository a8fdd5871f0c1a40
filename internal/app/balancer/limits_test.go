package balancer

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestStatusPageCannotFloodTheIncidents(t *testing.T) {
	s := newFixture(t)
	s.apply(cluster.Proposal{Command: cluster.UpsertNode{Node: "tomcat1",
		Info: &cluster.NodeState{ID: "tomcat1", Role: cluster.RoleMember, Addresses: []string{"192.0.2.1:7400"}}}})
	s.runOnBothNodes()
	s.jk.Do(func() {
		s.jk.Members[0].Activation, s.jk.Members[1].Activation = "DIS", "DIS"
		for i := range 200 {
			invented := *s.jk.Members[0]
			invented.Name, invented.Host = fmt.Sprint("invented", i), "192.0.2.1"
			s.jk.Members = append(s.jk.Members, &invented)
		}
	})
	s.step(5, time.Second)
	if got := s.ClusterConditions(); len(got) == 0 || len(got) > 32 || got[0].Code != catalog.BalancerEmpty {
		t.Errorf("got %d conditions; want a few, beginning with the outage", len(got))
	}
}
