//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// In these incidents, the probes pass although a service has logged errors. A restart would only add downtime.

// expectNoRestartAdvice returns the commands that an output of hactl why recommends.
func (s *shopSite) expectNoRestartAdvice(why string) []string {
	s.t.Helper()
	commands := findAdvice(printedCommand, why)
	if slices.ContainsFunc(commands, func(command string) bool { return strings.HasPrefix(command, "hactl resource restart") }) {
		s.t.Errorf("hactl why advises %q", commands)
	}
	return commands
}

// The new version breaks a page that no probe requests.
func TestWhyAdvisesTheRollbackOfABrokenPage(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true, Apache: true})
	const newError = "the table of the new version is missing"
	s.run(members[0], "hactl deploy --yes "+s.writeVersion(members[0], 2, func(files map[string]string) {
		files["page.jsp"] = fmt.Sprintf(`<%% if (request != null) throw new IllegalStateException(%q); %%>`, newError)
	}))
	s.waitHealthy()
	if _, err := s.viewAt(s.VIP.Addr().String()); err == nil {
		t.Fatal("the page works")
	}
	commands := s.expectNoRestartAdvice(s.waitExcerpt(members[0], "latest errors", newError))
	if len(commands) != 1 {
		t.Fatalf("hactl why advises %q, want one command", commands)
	}
	s.run(members[0], commands[0]+" --yes")
	s.expectView(s.viewOf(1))
	s.waitHealthy()
	if out := s.run(members[0], "hactl why"); strings.Contains(out, newError) {
		t.Error("the repaired error is still shown")
	}
}

// The standby's Apache has briefly lost its Tomcat. Soon afterwards, the owner loses its power.
func TestWhyAdvisesNoRestartAfterAFailover(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true, Apache: true})
	owner, standby := members[0], members[1]
	s.run(standby, "nft 'add table inet closed; add chain inet closed out { type filter hook output priority 0; }; "+
		"add rule inet closed out meta skuid www-data tcp dport 8080 reject with tcp reset'")
	s.within(shopWaitLimit, "Apache has logged an error", func() (bool, string) {
		_, err := s.viewAt(s.addr(standby))
		return s.runScript(standby, "grep -rh proxy:error /var/log/apache2; true") != "", fmt.Sprint(err)
	})
	s.run(standby, "nft delete table inet closed")
	s.waitHealthy()

	s.must(s.Lab.Node(owner).PowerCut())
	s.waitView(s.viewOf(1))
	s.expectNoRestartAdvice(s.run(standby, "hactl why"))

	s.must(s.PowerOn(owner))
	s.waitStandbyReady()
	s.expectNoRestartAdvice(s.run(standby, "hactl why"))
	s.expectView(s.viewOf(1))
}
