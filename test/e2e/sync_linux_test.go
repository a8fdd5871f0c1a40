//go:build integration

package e2e

import (
	"strings"
	"testing"
)

// refuseSync runs hactl sync on tomcat1. The command must fail, and print the given texts.
func (s *shopSite) refuseSync(arguments string, texts ...string) {
	s.t.Helper()
	out, err := s.try(members[0], "hactl sync --yes "+arguments)
	for _, text := range texts {
		if err == nil || !strings.Contains(out, text) {
			s.t.Errorf("the sync was not refused with %q", text)
		}
	}
}

// expectSameOutput runs a command on both members.
func (s *shopSite) expectSameOutput(command string) {
	s.t.Helper()
	if s.run(members[0], command) != s.run(members[1], command) {
		s.t.Errorf("the members differ in %s", command)
	}
}

func TestSyncKeepsNewerFilesAndPerNodeValues(t *testing.T) {
	t.Parallel()
	const serverXML = "/etc/tomcat10/server.xml"
	s := newShopSite(t, shopOptions{Hot: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.run(node, `sed -i 's/<Engine name="Catalina" defaultHost="localhost">/<Engine name="Catalina" defaultHost="localhost" jvmRoute="`+
				node+`">/' `+serverXML)
		}
	}})
	owner, standby := members[0], members[1]
	s.run(owner, "hactl sync --yes")

	// Each member has a newer file.
	s.editSetting(standby, 2)
	s.refuseSync("", "--from "+standby)
	s.run(owner, "echo a=1 >/etc/tomcat10/added.properties; hactl sync --yes")
	s.run(standby, "grep shop.setting=2 "+s.Layout.Settings+" && test -e /etc/tomcat10/added.properties")

	const edit = `sed -i 's/connectionTimeout="20000"/connectionTimeout="30000"/' ` + serverXML
	s.run(owner, edit)
	s.refuseSync("--from "+owner+" "+serverXML, "per-node values", "connectionTimeout")
	s.run(standby, "grep 'jvmRoute=\""+standby+"' "+serverXML+" && "+edit)

	// The owner has not restarted with this setting, which keeps Tomcat from starting.
	s.run(owner, "echo JAVA_OPTS=-XX:Broken >>/etc/default/tomcat10")
	s.refuseSync("/etc/default/tomcat10", "previous files")
	s.run(standby, "! grep Broken /etc/default/tomcat10")
	s.run(owner, "sed -i /Broken/d /etc/default/tomcat10")

	s.waitStandbyReady()
	s.run(owner, "hactl sync --yes --from "+standby)
	s.expectView(shopView{Classes: 1, JSP: 1, Setting: 2})
	s.expectSameOutput("cksum " + s.Layout.Settings)
}
