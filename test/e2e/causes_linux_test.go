//go:build release

package e2e

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// The faults follow each other in one cluster, so that an earlier incident gets the chance to confuse a later one.
func TestWhyNamesTheCauseOfColdOutages(t *testing.T) {
	t.Parallel()
	s := newDatabaseSite(t, siteOptions{Cold: true, ResourceTOML: `external_dependencies = ["` + databaseEndpoint + `"]`})
	expect := func(phrases ...string) {
		t.Helper()
		s.expectWhy(phrases...)
		status, _ := s.Hactl(s.ctx, Nodes[0], "status") // The exit code is not 0 during an incident.
		t.Log(status)
	}

	s.runCommand("tomcat1", "systemctl", "restart", TomcatUnit)
	if alert := s.waitAlert(catalog.GroupDown, time.Minute); alert.CauseCode != catalog.CauseRestartedExternally {
		t.Errorf("unexpected alert:\n%s", alert.Text)
	}
	expect("outside the cluster", "has been starting on tomcat1")
	s.waitAvailable(3 * time.Minute)
	expect("Last outage", "outside the cluster")

	s.stopDatabase()
	expect(databaseEndpoint + " is unreachable")
	s.startDatabase()
	expect("Last outage", databaseEndpoint)

	s.runCommand("tomcat1", "hactl", "group", "move", Group, "--to", "tomcat2", "--wait")
	s.mustBeReady()
	s.powerOffAndWait("tomcat2")
	expect("has been DOWN", "Node tomcat2 is down", "has been starting on tomcat1", "The last start took")
	s.waitAvailableOn("tomcat1", 3*time.Minute)
	expect("on tomcat1, but no standby is ready", "node tomcat2 is down", "Downtime")
	for _, m := range s.notifications() {
		t.Log(m.Text)
	}
}

func TestWhyNamesTheConnectorThatFailedOnTheTarget(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	s.runScript("tomcat2", "systemd-run --quiet --unit=other systemd-socket-activate --listen 8080 --accept true")
	s.runCommand("tomcat1", "hactl", "group", "move", Group, "--to", "tomcat2")
	s.expectWhy("connector", "Address already in use")

	t.Log(s.waitAlert(catalog.MoveRolledBack, time.Minute).Text)
	s.expectWhy("on tomcat1, ", "Address already in use", "clear-failure")
}
