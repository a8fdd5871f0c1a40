//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// waitIncident returns an incident as soon as it is open.
func (s *shopSite) waitIncident(code catalog.Code) (found incident.Description) {
	s.t.Helper()
	s.within(shopWaitLimit, string(code)+" is open", func() (bool, string) {
		st, err := s.Status(s.ctx)
		i := slices.IndexFunc(st.Incidents, func(in incident.Description) bool { return in.Code == code })
		if i >= 0 {
			found = st.Incidents[i]
		}
		return i >= 0, fmt.Sprint(err)
	})
	return found
}

// expectNoAdvice fails the test if hactl status or hactl why contains one of the phrases.
func (s *shopSite) expectNoAdvice(phrases ...string) {
	s.t.Helper()
	output, _ := s.try("witness", "hactl status; hactl why")
	if !strings.Contains(output, "VIRTUAL IP") {
		s.t.Fatalf("the status is missing:\n%s", output)
	}
	for _, phrase := range phrases {
		if strings.Contains(unwrapLines(output), phrase) {
			s.t.Fatalf("the output contains %q:\n%s", phrase, output)
		}
	}
}

func TestAdviceFollowsTheEvidence(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	owner := s.owner()
	standby := OtherMember(owner)

	// Another program takes Tomcat's port on the standby.
	s.run(standby, `systemd-run --unit=other perl -MIO::Socket::INET -e 'my $l = IO::Socket::INET->new(LocalPort => 8080, Listen => 1, ReuseAddr => 1) or die; sleep'`)
	if in := s.waitIncident(catalog.StandbyFailed); !strings.Contains(in.Cause, "perl") || !strings.Contains(in.Cause, "8080") {
		t.Errorf("the cause is %q", in.Cause)
	}
	s.expectNoAdvice("CRITICAL", "ower off")
	s.run(standby, "systemctl stop other")
	s.waitHealthy()

	// A patch night changes the same setting on both members.
	edit := "sed -i s/8443/8444/ /etc/tomcat10/server.xml"
	jobs := []patchJob{s.startPatch(owner, "--", edit), s.startPatch(standby, "--", edit)}
	s.within(shopWaitLimit, "both members are patched", func() (bool, string) {
		s.expectNoAdvice("hactl sync")
		return jobs[0].hasSucceeded() && jobs[1].hasSucceeded(), "not yet"
	})
	s.expectNoAdvice("hactl sync")
	s.waitHealthy()

	// The application responds with errors, and the agent of its owner restarts.
	owner = s.owner()
	s.setFlag(flagDatabaseDown, members...)
	outage := s.waitIncident(catalog.GroupDown)
	s.expectNoAdvice("hactl switchover", "config rollback")

	s.run(owner, "systemctl restart --no-block had")
	restarted := time.Now()
	s.within(shopWaitLimit, "the new agent has probed the service for a while", func() (bool, string) {
		st, err := s.Status(s.ctx)
		isOpen := slices.ContainsFunc(st.Incidents, func(in incident.Description) bool { return in.ID == outage.ID })
		if err == nil && !st.Stale && !isOpen {
			t.Fatalf("the outage has ended: %+v", st.Groups[0].Resources)
		}
		return time.Since(restarted) > 20*time.Second, fmt.Sprint(err)
	})
}
