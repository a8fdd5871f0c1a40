//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// installReplicationExample gives both Tomcats the server.xml of the example, which `hactl config render` has generated.
func installReplicationExample(s *tomcatSite) {
	addresses := strings.NewReplacer("10.0.0.11", s.Lab.Node("tomcat1").Addr(0).String(),
		"10.0.0.12", s.Lab.Node("tomcat2").Addr(0).String(), "${session.key}", strings.Repeat("ab", 16))
	for _, node := range members {
		text, err := os.ReadFile("../../examples/tomcat-sessions/server-" + node + ".xml")
		s.must(err)
		s.must(s.System(node).WriteFile("/etc/tomcat10/server.xml", []byte(addresses.Replace(string(text))), 0o644))
	}
}

// Logins survive a short absence of the standby without a restart, and a long absence with exactly one restart (L5).
func TestReplicationSurvivesAbsence(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{ResourceType: "tomcat", Prepare: installReplicationExample})
	s.waitSessionsStatus(cluster.SessionsShared)

	var sessions []*http.Cookie
	logInFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			sessions = append(sessions, s.getWithin(time.Minute, "/login").Cookies...)
		}
	}
	switchOver := func(event, to string, wantRestarts int) {
		t.Helper()
		s.within(3*time.Minute, "a switchover is accepted after "+event, func() (bool, string) {
			out, err := s.Hactl(s.ctx, to, "switchover", Group, "--to", to, "--wait")
			return err == nil, out
		})
		s.waitAvailableOn(to, time.Minute)

		lost := 0
		for _, session := range sessions {
			if s.getWithin(time.Minute, "/session", session).Status != http.StatusOK {
				lost++
			}
		}
		events, err := s.Hactl(s.ctx, to, "events", "--last", "1000")
		s.must(err)
		restarts := strings.Count(strings.Join(strings.Fields(events), " "), "to copy the sessions")
		result := fmt.Sprintf("after %s: %d of %d logins lost, %d restarts so far", event, lost, len(sessions), restarts)
		if len(sessions) == 0 || lost > 0 || restarts != wantRestarts {
			t.Fatal(result, "\n", events)
		}
		t.Log(result)
	}

	s.must(s.Lab.Node("tomcat2").Pause())
	logInFor(9 * time.Second)
	s.must(s.Lab.Node("tomcat2").Resume())
	logInFor(20 * time.Second)
	s.runScript("tomcat2", "systemctl restart had")
	switchOver("a snapshot and an agent restart", "tomcat2", 0)

	s.must(s.Lab.IsolateFromPeers("tomcat1"))
	logInFor(90 * time.Second)
	s.must(s.Lab.Heal())
	switchOver("a cut of the standby", "tomcat1", 1)

	logInFor(15 * time.Second)
	sessions = sessions[:len(sessions)-1] // Replication is asynchronous, so the failover may lose the latest login.
	s.must(s.Lab.Node("tomcat1").Pause())
	s.waitAvailableOn("tomcat2", 2*time.Minute)
	logInFor(40 * time.Second)
	s.must(s.Lab.Node("tomcat1").Resume())
	s.mustBeReady()
	switchOver("the return of the former owner", "tomcat1", 2)
}
