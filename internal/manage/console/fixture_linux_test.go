//go:build integration

package console

import (
	"context"
	"crypto/tls"
	"net"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/forecast"
	"hacluster/internal/peer/pki"
)

const file = `name = "idm"
[[group]]
name = "idm"
standby = "hot"
preferred_owners = ["tomcat1", "tomcat2"]
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"
[[group.resource]]
name = "tomcat"
type = "systemd"
run_on = "every-node"
unit = "tomcat10.service"
[[group]]
name = "batch"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "batch.service"
`

// exampleView returns the view of a cluster with the configuration above, in which tomcat1 owns all groups.
func exampleView(t testing.TB) api.View {
	t.Helper()
	c, err := config.ParseCluster("cluster.toml", []byte(file), config.Environment{LeaseEnforcement: lease.Filter})
	if err != nil {
		t.Fatal(err)
	}
	fresh := forecast.FromConfig(c, time.Now())
	return api.View{State: fresh.State, Timing: fresh.Timing, At: fresh.Wall}
}

// startConsole runs a console on a loopback address, with a certificate from ca.
func startConsole(t testing.TB, ca *pki.CA, node, host, port string) (s *fixture, stop func()) {
	return startConsoleWith(t, node, host, port, func() (*tls.Certificate, error) { return ca.IssueServerCert([]string{host}, time.Hour) })
}

func startConsoleWith(t testing.TB, node, host, port string, certificate func() (*tls.Certificate, error)) (s *fixture, stop func()) {
	s = newFixture(t, node)
	s.cfg.Listen, s.cfg.Hosts = []string{net.JoinHostPort(host, port)}, []string{host}
	s.cfg.Certificate = certificate
	s.backend.Update(degradeCluster)
	view := exampleView(t)
	s.backend.ConfigText, s.cfg.View = file, func() api.View { return view }
	s.backend.Update(func(st *api.Status) { st.Config = view.State.ConfigVersion })
	ctx, stop := context.WithCancel(t.Context())
	go s.Run(ctx, s.apiServer)
	for ctx.Err() == nil {
		if c, err := net.Dial("tcp", s.cfg.Listen[0]); err == nil {
			c.Close()
			break
		}
		time.Sleep(time.Millisecond) // Poll until the port is open.
	}
	return s, stop
}

// degradeCluster changes the status to one that needs an operator.
func degradeCluster(st *api.Status) {
	at := time.Now().Add(-3 * time.Minute)
	move := api.Move{Seq: 1, Time: at, Group: "idm", From: "tomcat2", To: "tomcat1", Total: 460 * time.Millisecond,
		Reason: cluster.Reason{Rule: "node-lost", Message: catalog.Quote("node tomcat2 is lost: no heartbeat for 402ms"),
			Rejected: []cluster.Rejected{{Node: "witness", Why: catalog.Quote("it is a witness")}}}}
	tomcat := []api.ResourceStatus{{Name: "tomcat", Node: "tomcat1", State: cluster.StateOnline}}
	st.Cluster, st.Health = "idm", api.HealthDegraded
	st.Quorum = api.Quorum{Voters: 3, Alive: 3, Needed: 2, Description: "one more voter may fail"}
	st.Nodes = []api.NodeStatus{
		{Name: "tomcat1", Role: cluster.RoleMember, State: "up", Leader: true, Groups: []string{"idm", "batch"},
			Addresses: []string{"127.0.0.2:7400"}},
		{Name: "tomcat2", Role: cluster.RoleMember, State: "paused", Flags: []string{"drained"},
			Addresses: []string{"127.0.0.3:7400"}},
		{Name: "witness", Role: cluster.RoleWitness, State: "up"}}
	st.Groups = []api.GroupStatus{
		{Name: "idm", Availability: cluster.Up, State: "online", Owner: "tomcat1", Since: at, Addresses: []string{"10.0.0.5"}, Resources: tomcat,
			Standbys: []api.StandbyStatus{{Node: "tomcat2", Ready: true}}, Move: &move,
			Why: move.Reason},
		{Name: "batch", Availability: cluster.Down, State: "failed", Owner: "tomcat1", Since: at, Resources: tomcat,
			Standbys: []api.StandbyStatus{{Node: "tomcat2", Why: catalog.Quote("drained")}},
			Notes:    []catalog.Message{catalog.New(catalog.WaitRetry, "group", "batch", "at", at)}},
		{Name: "report", Availability: cluster.Offline, State: "offline", Since: at, Offline: true}}
	st.Nodes[1].Notes = []catalog.Message{catalog.New(catalog.NodeIsDrained, "node", "tomcat2")}
	apitest.AddIncident(st, incident.New(catalog.GroupDown, incident.Subject{Group: "batch"}, "to", "tomcat1", "retry_at", at))
	st.LastEvent = &cluster.Event{Seq: 1, Time: at, Group: "idm", Reason: move.Reason}
}
