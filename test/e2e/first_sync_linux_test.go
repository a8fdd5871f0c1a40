//go:build integration

package e2e

import "strings"

// resetStandby undoes what the lab has configured, so that the standby has only the packages. A server that has always been
// alone has no jvmRoute.
func (s *shopSite) resetStandby() {
	s.runScript(members[0], `sed -i 's/ jvmRoute="[^"]*"//' /etc/tomcat10/server.xml`)
	s.runScript(members[1], `set -e; cd /usr/share/tomcat10; cp etc/server.xml /etc/tomcat10; cp default.template /etc/default/tomcat10
		cp ../tomcat10-root/default_root/index.html `+siteAppDir+`ROOT`)
}

// syncNewStandby runs the command that hactl protect has named, which must be enough.
func (s *shopSite) syncNewStandby() {
	s.t.Helper()
	if remedy := findRemedy(s.protectOutput); remedy != "hactl sync" {
		s.t.Errorf("hactl protect advises %q", remedy)
	}
	if out := s.run(members[0], "hactl sync --yes"); !strings.HasSuffix(strings.TrimSpace(out), "is complete") {
		s.t.Error("the first sync is not complete")
	}
	s.run(members[0], "hactl config drift")
}
