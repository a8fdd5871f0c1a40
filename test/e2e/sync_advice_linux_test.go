//go:build release

package e2e

import (
	"strings"
	"testing"
)

func TestSyncAdviceLosesNothing(t *testing.T) {
	const only, defaults = "/etc/tomcat10/only.properties", "/etc/default/tomcat10"
	owner, standby := members[0], members[1]
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) { s.run(standby, "echo a=1 >"+only) }})
	expectNoCopyFrom := func(source string, commands ...string) {
		t.Helper()
		for _, command := range commands {
			out, _ := s.try(owner, command)
			if strings.Contains(strings.Join(strings.Fields(out), " "), "sync --from "+source) {
				t.Errorf("%s advises a copy from %s:\n%s", command, source, out)
			}
		}
	}

	// Only the standby has the file. The administrator may still remove it on purpose.
	expectNoCopyFrom(owner, "hactl config drift", "hactl switchover", "hactl status", "hactl sync --yes")
	s.run(owner, "hactl sync --yes --from "+owner+" "+only)
	s.run(standby, "test ! -e "+only)

	// Java rejects the new option, so the switchover is undone.
	s.run(standby, "echo JAVA_OPTS=-XX:+UseConcMarkSweepGC >>"+defaults)
	s.run(owner, "! hactl switchover --wait")
	s.waitView(s.viewOf(1))
	expectNoCopyFrom(standby, "hactl config drift", "hactl sync --yes", "hactl status", "hactl why")
	s.refuseSync("--from "+standby+" "+defaults, "hactl sync --from "+owner)
}
