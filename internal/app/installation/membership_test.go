package installation

import (
	"testing"
	"time"
)

func TestMembershipTimeout(t *testing.T) {
	const static = `className="org.apache.catalina.tribes.membership.StaticMembershipService" `
	clusterWith := func(attributes string) string {
		return "<Cluster><Channel><Membership " + attributes + "/></Channel></Cluster>"
	}
	for element, want := range map[string]time.Duration{
		"":                              0,
		"<Cluster/>":                    3 * time.Second,
		clusterWith(`dropTime="40000"`): 40 * time.Second,
		clusterWith(static):             5 * time.Second,
		clusterWith(static + `expirationTime="30000"`): 30 * time.Second,
		clusterWith(static + `expirationTime="-1"`):    5 * time.Second,
	} {
		server := readServerOf(t, map[string]string{
			"conf/server.xml": "<Server><Service><Engine>" + element + `<Host name="localhost"/></Engine></Service></Server>`})
		if got := MembershipTimeout(server.Applications); got != want {
			t.Errorf("%s: got %s, want %s", element, got, want)
		}
	}
}
