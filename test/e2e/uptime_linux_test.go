//go:build release

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Planned work and a power cut appear in the list of outages, and in the monitoring plugin of an unprivileged account.
func TestOutagesAreListedAndMonitored(t *testing.T) {
	t.Parallel()
	s := newTomcatSite(t, siteOptions{Cold: true})
	node := Nodes[0]
	expectPlugin := func(want string) {
		s.within(time.Minute, "the plugin prints "+want, func() (bool, string) {
			out := s.runScript(node, `text=$(runuser -u had-check sh /usr/local/bin/check_had) && echo "0 $text" || echo "$? $text"`)
			return strings.HasPrefix(out, want), out
		})
	}
	expectOutage := func(count int, planned bool) {
		s.within(2*time.Minute, fmt.Sprintf("outage %d has ended", count), func() (bool, string) {
			st, err := s.Status(s.ctx)
			if err != nil {
				return false, err.Error()
			}
			u := MainGroup(st).Uptime
			return u != nil && u.Count == count && u.Outages[0].Planned == planned && !u.Outages[0].IsOngoing(), fmt.Sprintf("%+v", u)
		})
	}

	s.must(s.System(node).CopyIn("../../examples/monitoring/check_had", "/usr/local/bin/check_had"))
	s.runScript(node, "useradd --system had-check")
	expectPlugin("3 UNKNOWN")
	s.runScript(node, "usermod -aG had-view had-check")
	expectPlugin("0 Cluster " + Group + " is HEALTHY. Group " + Group + " serves users on tomcat1, and tomcat2 is ready to take over.")

	s.runScript(node, "hactl resource restart tomcat --yes")
	expectOutage(1, true)
	s.runScript(node, "hactl group offline "+Group+" --yes --wait")
	expectPlugin("1 Cluster " + Group + " is DEGRADED")
	s.runScript(node, "hactl group online "+Group+" --wait")
	expectOutage(2, true)
	s.runScript(node, "hactl switchover --to tomcat2 --wait")
	expectOutage(3, true)
	if titles := s.notificationTitles(); titles != "" {
		t.Errorf("planned work was notified:\n%s", titles)
	}

	s.must(s.Lab.Node("tomcat2").PowerCut())
	expectPlugin("2 Cluster " + Group + ": group " + Group + " ")
	expectOutage(4, false)
	t.Log(s.runScript(node, "hactl group show "+Group))
}
