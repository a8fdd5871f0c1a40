//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

// routeWitnessLikeAClient makes the client machine a router. The witness opens its connections to the members and the
// virtual IP from a network behind that router, so a member needs its default route to respond.
func routeWitnessLikeAClient(s *tomcatSite) {
	router := s.Lab.Client()
	out, err := router.Command(s.ctx, "sh", "-ec", "ip addr add 198.19.0.1/24 dev eth0; echo 1 >/proc/sys/net/ipv4/ip_forward").CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %s", err, out)
	}
	s.runScript("witness", "ip addr add 198.19.0.13/24 dev eth0 && ip route add 198.18.0.0/25 via 198.19.0.1 src 198.19.0.13")
	for _, node := range members {
		s.runScript(node, "ip route replace default via "+router.Addr(0).String())
	}
}

// waitGroup waits until the status of the group satisfies ok.
func (s *tomcatSite) waitGroup(what string, ok func(api.Status, api.GroupStatus) bool) {
	s.t.Helper()
	s.within(2*time.Minute, what, func() (bool, string) {
		st, err := s.Status(s.ctx)
		g, _ := st.FindGroup(Group)
		return err == nil && ok(st, g), fmt.Sprintf("%+v, %v", g.Verification, err)
	})
}

func (s *tomcatSite) waitVerifiedBy(nodes ...string) {
	s.t.Helper()
	s.waitGroup(fmt.Sprint("the group is verified by ", nodes), func(_ api.Status, g api.GroupStatus) bool {
		return g.Verification.State == cluster.Verified && slices.Equal(g.Verification.By, nodes)
	})
}

func TestUnreachableOwnerIsReplaced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ fault, repair string }{
		"no default route": {"ip route save default >/run/route && ip route del default", "ip route restore </run/route"},
		"firewall": {fmt.Sprintf(`nft 'add table inet hostfw; add chain inet hostfw input { type filter hook input priority 0; }; `+
			`add rule inet hostfw input iifname != "lo" tcp dport %d drop'`, Port), "nft delete table inet hostfw"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newTomcatSite(t, siteOptions{Prepare: routeWitnessLikeAClient})
			s.waitVerifiedBy("tomcat2", "witness")
			s.runScript("tomcat1", c.fault)

			alert := s.waitAlert(catalog.GroupUnreachable, 2*time.Minute)
			if alert.Severity != catalog.Critical || alert.Impact != notify.ImpactAffected {
				t.Errorf("the alert does not describe an outage: %+v", alert)
			}
			s.waitGroup("the group is shown as down", func(st api.Status, g api.GroupStatus) bool {
				return st.Health == api.HealthDown && g.Availability == cluster.Down
			})
			out, _ := s.Hactl(s.ctx, "tomcat2", "status")
			t.Log(strings.TrimSpace(out))

			// The client machine needs no route, so its requests would show the owner that clients still connect.
			s.waitGroup("the group has moved", func(_ api.Status, g api.GroupStatus) bool { return g.Owner == "tomcat2" })
			s.waitAvailableOn("tomcat2", 2*time.Minute)
			s.waitVerifiedBy("tomcat1", "witness")
			s.waitGroup("the previous owner is not ready", func(st api.Status, g api.GroupStatus) bool {
				return st.Health == api.HealthDegraded && g.Standbys[0].Why.Code == catalog.CauseStandbyUnreachable
			})
			out, _ = s.Hactl(s.ctx, "tomcat2", "status")
			t.Log(strings.TrimSpace(out))
			s.runScript("tomcat1", c.repair)
			s.waitGroup("the previous owner is ready", func(_ api.Status, g api.GroupStatus) bool { return g.HasReadyStandby() })
		})
	}
}

// A firewall on the owner shuts out the other nodes, but admits the clients.
func TestOwnerThatClientsStillReachIsKept(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	s.waitVerifiedBy("tomcat2", "witness")
	session := s.logIn()
	s.runScript("tomcat1", fmt.Sprintf(`nft 'add table inet hostfw; add chain inet hostfw input { type filter hook input priority 0; }; `+
		`add rule inet hostfw input ip saddr { %s, %s } tcp dport %d drop'`, s.addr("tomcat2"), s.addr("witness"), Port))

	// Without clients, the group would move after about 90 seconds.
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end) && !t.Failed(); time.Sleep(time.Second) {
		s.expectSession(session)
	}
	if alert := s.waitAlert(catalog.OutsideChecksFail, 0); alert.Impact != notify.ImpactUnknown {
		t.Errorf("the alert claims to know whether all clients are served:\n%s", alert.Text)
	}
	s.expectNoOutageAlert()
	s.waitGroup("the group is impaired", func(_ api.Status, g api.GroupStatus) bool { return g.Availability == cluster.Impaired })
}
