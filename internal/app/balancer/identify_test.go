package balancer

import (
	"testing"
	"time"

	"hacluster/internal/app/httpd/httpdtest"
	"hacluster/internal/core/cluster"
)

// setAddress gives a node a cluster address.
func (s *fixture) setAddress(node, host string) {
	n := s.st.Nodes[node]
	n.Addresses = []string{host + ":7400"}
	s.st.Nodes[node] = n
}

// setMembers replaces the members of the web server.
func (s *fixture) setMembers(members ...httpdtest.Member) {
	s.jk.Do(func() {
		s.jk.Members = nil
		for _, m := range members {
			m.Activation, m.State = "ACT", "OK"
			s.jk.Members = append(s.jk.Members, &m)
		}
	})
}

// wantDrained checks what `hactl node drain --wait` waits for.
func (s *fixture) wantDrained(what, node string, want bool) {
	s.t.Helper()
	if why := s.DrainBlocker(node) + s.RemainingTraffic(node); (why == "") != want {
		s.t.Errorf("%s: the drain of %s waits for %q, want drained = %t", what, node, why, want)
	}
}

func TestMembersAreFoundByAddress(t *testing.T) {
	for name, c := range map[string]struct {
		node1   string
		members []httpdtest.Member
	}{
		"other names":   {"198.18.0.11", []httpdtest.Member{{Name: "a", Host: "198.18.0.11"}, {Name: "b", Host: "198.18.0.12"}}},
		"swapped names": {"198.18.0.11", []httpdtest.Member{{Name: "tomcat2", Host: "198.18.0.11"}, {Name: "tomcat1", Host: "198.18.0.12"}}},
		// The fake web server listens on 127.0.0.1, and thus runs on tomcat1.
		"beside the web server": {"127.0.0.1", []httpdtest.Member{{Name: "a", Host: "localhost"}, {Name: "b", Host: "198.18.0.12"}}},
		"tunnel":                {"127.0.0.1", []httpdtest.Member{{Name: "a", Host: "localhost"}, {Name: "tomcat2", Host: "localhost"}}},
	} {
		s := newFixture(t)
		s.runOnBothNodes()
		s.setAddress("tomcat1", c.node1)
		s.setAddress("tomcat2", "198.18.0.12")
		s.setMembers(c.members...)
		s.setAdmin("tomcat1", cluster.AdminDrain)
		s.step(10, 10*time.Second)
		s.wantActivations(name, "STP ACT")
		s.wantDrained(name, "tomcat1", true)
	}
}

func TestDrainOfUnidentifiedNodeNeverSucceeds(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.setMembers(httpdtest.Member{Name: "a", Host: "198.18.1.11"}, httpdtest.Member{Name: "tomcat2"})
	s.step(1, time.Second)
	if s.UnidentifiedNodeProblem("tomcat1").Why == "" || s.UnidentifiedNodeProblem("tomcat2").Why != "" || len(s.problems()) != 1 {
		t.Errorf("want a problem for tomcat1 only, got %q", s.problems())
	}
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(30, 10*time.Second)
	if s.DrainBlocker("tomcat1") == "" {
		t.Error("a rolling run would stop a Tomcat that still gets requests")
	}
	b := s.balancers[0]
	b.Members = map[string]string{"tomcat1": "a"}
	s.Configure([]Balancer{b})
	s.step(10, 10*time.Second)
	s.wantDrained("with a mapping", "tomcat1", true)
}

func TestDrainIsNotConfirmedByTimeout(t *testing.T) {
	for name, setFault := range map[string]func(*httpdtest.JK, bool){
		"server unavailable": func(jk *httpdtest.JK, on bool) { jk.Unavailable = on },
		"update rejected":    func(jk *httpdtest.JK, on bool) { jk.Members[0].ReadOnly = on },
	} {
		s := newFixture(t)
		s.runOnBothNodes()
		s.jk.Do(func() { setFault(s.jk, true) })
		s.setAdmin("tomcat1", cluster.AdminDrain)
		s.step(30, 10*time.Second)
		s.wantDrained(name, "tomcat1", false)
		s.jk.Do(func() { setFault(s.jk, false) })
		s.step(5, time.Second)
		s.wantDrained(name+", and repaired", "tomcat1", true)
	}
}

func (s *fixture) makeTomcat2HotSpare() {
	s.jk.Do(func() { s.jk.Members[0].Redirect, s.jk.Members[1].Activation = "tomcat2", "DIS" })
}

func TestHotSpareIsHealthyAndStaysSpare(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes()
	s.makeTomcat2HotSpare()
	for _, c := range []struct{ node, drained string }{{"tomcat1", "STP DIS"}, {"tomcat2", "ACT STP"}} {
		s.setAdmin(c.node, cluster.AdminDrain)
		s.step(10, 10*time.Second)
		s.wantActivations("drain of "+c.node, c.drained)
		s.wantDrained("hot spare", c.node, true)
		s.electNewLeader()
		s.setAdmin(c.node, cluster.AdminUp)
		s.step(5, time.Second)
		s.wantActivations("after the drain of "+c.node, "ACT DIS")
		if len(s.problems())+len(s.st.Balancing.Disabled)+len(s.ExternallyDisabled("tomcat2")) > 0 {
			t.Errorf("problems %q, claims %v, want neither", s.problems(), s.st.Balancing.Disabled)
		}
	}
}

func TestActiveRedirectTargetBecomesActiveAgain(t *testing.T) {
	s := newFixture(t)
	s.jk.Do(func() { s.jk.Members[0].Redirect, s.jk.Members[1].Redirect = "tomcat2", "tomcat1" })
	s.setAdmin("tomcat2", cluster.AdminPaused)
	s.step(3, time.Second)
	s.wantActivations("while paused", "ACT DIS")
	s.setAdmin("tomcat2", cluster.AdminUp)
	s.step(5, time.Second)
	s.wantActivations("afterwards", "ACT ACT")
}

// httpd has never tried the spare, so it does not know that the service is stopped there.
func TestHotSpareOnColdStandbyIsNoAlternative(t *testing.T) {
	s := newFixture(t)
	s.runOnBothNodes() // This group is unrelated to the members.
	s.groups = []string{"cold"}
	s.makeTomcat2HotSpare()
	s.setAdmin("tomcat1", cluster.AdminDrain)
	s.step(10, 10*time.Second)
	s.wantActivations("before the group has moved", "ACT DIS")
	s.wantDrained("cold standby", "tomcat1", true)
}
