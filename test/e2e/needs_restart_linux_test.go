//go:build release

package e2e

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// restartedNodes returns the nodes that were permitted to restart a service because of errors, in order.
func (s *tomcatSite) restartedNodes(since uint64) (nodes []string) {
	for _, e := range s.eventsSince(since) {
		if e.Kind == string(cluster.CmdRestart) {
			nodes = append(nodes, e.Node)
		}
	}
	return nodes
}

// A cold standby takes over while the database is down, so its application fails to deploy.
func TestFailedDeploymentIsRetried(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	s.setFlag(flagDeployNeedsDatabase, "tomcat2")
	s.setFlag(flagDatabaseDown, "tomcat2")
	since := s.lastEventSeq()
	s.powerOffAndWait("tomcat1")
	s.within(2*time.Minute, "the deployment has failed", func() (bool, string) {
		out, _ := s.Shell(s.ctx, "tomcat2", "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1:8080/health")
		return out == "404", out
	})
	s.clearFlag(flagDatabaseDown, "tomcat2")
	s.waitAvailableOn("tomcat2", 5*time.Minute)
	t.Logf("restarted because of errors: %v", s.restartedNodes(since))
}

// After a database outage, both applications of a hot pair respond with status 500 until they are restarted.
func TestStandbyIsRestartedFirstAfterDatabaseOutage(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{})
	since := s.lastEventSeq()
	s.setFlag(flagStaleConnections, members...)
	s.setFlag(flagDatabaseDown, "tomcat2", "tomcat1")
	for _, node := range members {
		s.runScript(node, "curl -s -o /dev/null http://127.0.0.1:8080/health")
	}
	s.clearFlag(flagDatabaseDown, members...)
	if r := s.get("/health"); r.Status != http.StatusInternalServerError {
		t.Fatalf("the application does not need a restart: %+v", r)
	}
	s.waitAvailableOn("tomcat2", 5*time.Minute)
	s.mustBeReady()
	if nodes := s.restartedNodes(since); !slices.Equal(nodes, []string{"tomcat2", "tomcat1"}) {
		t.Errorf("restarted on %v, want the standby and then the former owner", nodes)
	}
	t.Logf("events:\n%s\nnotifications:\n%s", s.runCommand("tomcat2", "hactl", "events"), s.notificationTitles())
}

// A unit that had failed before the cluster managed it gets an ordinary first start, so its first crash is restarted.
func TestFailureBeforeFirstApplyIsNotCounted(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true, Prepare: func(s *tomcatSite) {
		// Without SuccessExitStatus=143, as in most hand-written units, systemd reports a stopped JVM as failed.
		s.runScript("tomcat1", `unit=`+TomcatUnit+`; dir=/etc/systemd/system/$unit.d
			mkdir -p $dir && printf '[Service]\nSuccessExitStatus=\n' >$dir/exit.conf && systemctl daemon-reload &&
			systemctl start $unit && curl -s -o /dev/null --retry 120 --retry-delay 1 --retry-connrefused http://127.0.0.1:8080/ &&
			systemctl stop $unit && systemctl is-failed $unit`)
	}})
	since := s.lastEventSeq()
	before := s.serviceInvocation(s.ctx, t, "tomcat1")
	s.runScript("tomcat1", "systemctl kill --signal=KILL "+TomcatUnit)
	s.eventually("Tomcat has been restarted or the group has moved", func() (bool, string) {
		return s.serviceInvocation(s.ctx, t, "tomcat1") != before || len(s.ownerChangesSince(since)) > 0, ""
	})
	if node := s.waitAvailable(2 * time.Minute); node != "tomcat1" {
		t.Errorf("the first crash moved the group to %s", node)
	}
}
