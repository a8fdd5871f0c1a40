package reporting

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

func TestBrokenReplicationIsReportedWithItsCause(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(owner, standby *cluster.ResourceReport)
		want string
	}{
		"it works":            {func(_, _ *cluster.ResourceReport) {}, ""},
		"compatible update":   {func(_, b *cluster.ResourceReport) { b.Replication.Version = "10.1.54.0" }, ""},
		"closed port":         {func(a, _ *cluster.ResourceReport) { a.Replication.Unreachable = []string{"n2"} }, "n1 cannot connect to port 4000 of n2"},
		"closed on the owner": {func(_, b *cluster.ResourceReport) { b.Replication.Unreachable = []string{"n1"} }, "n2 cannot connect to port 4000 of n1"},
		"no partner":          {func(_, b *cluster.ResourceReport) { b.Replication.HasPartner = false }, "no connection"},
		"wrong key":           {func(a, _ *cluster.ResourceReport) { a.FailsToDecrypt = true }, "session.key"},
		"incompatible update": {func(_, b *cluster.ResourceReport) { b.FailsToDecrypt, b.Replication.Version = true, "10.1.60.0" },
			"Tomcat 10.1.55.0 on n1 and Tomcat 10.1.60.0 on n2"},
		"stopped standby": {func(a, b *cluster.ResourceReport) { a.Replication.Unreachable, *b = []string{"n2"}, stoppedResource }, ""},
		"standby of 2.3":  {func(a, b *cluster.ResourceReport) { a.Replication.HasPartner, *b = false, upResource }, ""},
	} {
		fx := newIncidentFixture(t)
		owner := upResource
		owner.Replication = cluster.ReplicationReport{Port: 4000, Version: "10.1.55.0", HasPartner: true}
		standby := owner
		c.edit(&owner, &standby)
		fx.setService("n1", owner)
		fx.setService("n2", standby)

		key := groupNodeKey(catalog.SessionsNotReplicated, "web", "n2")
		fx.run(40 * time.Second)
		if _, isOpen := fx.state.Incidents.Latest(key); isOpen {
			t.Errorf("%s: the Tomcats had no time to find each other", name)
		}
		fx.run(20 * time.Second)
		in, isOpen := fx.state.Incidents.Latest(key)
		if isOpen != (c.want != "") {
			t.Errorf("%s: open: %t", name, isOpen)
		} else if isOpen {
			if d := in.Describe(fx.view.Wall, nil); !strings.Contains(d.Cause+d.Remedy, c.want) || name != "wrong key" && strings.Contains(d.Remedy, "key") {
				t.Errorf("%s: %s %s", name, d.Cause, d.Remedy)
			}
		}
	}
}
