//go:build release

package e2e

import (
	"regexp"
	"testing"
)

func TestSyncNamesTheCommandsForSessionReplication(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{Hot: true})
	owner, standby := members[0], members[1]
	s.run(owner, "hactl config drift; hactl config render replication --write /etc/tomcat10")

	// The sync copies the key, and leaves server.xml.
	out, err := s.try(owner, "hactl sync --yes")
	commands := regexp.MustCompile("`(hactl\\s+(?:config\\s+render|resource\\s+restart)[^`]*)`").FindAllStringSubmatch(out, -1)
	if err == nil || len(commands) != 2 {
		t.Fatalf("the sync does not name the two commands: %s", out)
	}
	s.run(standby, commands[0][1])
	s.run(standby, commands[1][1]+" --yes")

	s.waitStandbyReady()
	s.run(owner, "hactl config drift")
}
