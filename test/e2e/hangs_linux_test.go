//go:build release

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// flagHeapLeak fills the heap of a databaseApp, so that each request causes several full collections.
const flagHeapLeak siteFlag = "heap-leak"

// A thread waits in this pool for 30 seconds, so the queue moves even if all connections have leaked.
const hikariContext = `<Context>
  <Parameter name="start-ms" value="0"/>
  <Resource name="jdbc/app" type="javax.sql.DataSource" factory="com.zaxxer.hikari.HikariJNDIFactory"
    driverClassName="org.postgresql.Driver" jdbcUrl="jdbc:postgresql://` + databaseEndpoint + `/postgres" dataSource.user="postgres"/>
</Context>`

// Under load, a hung Tomcat may look like a busy one. It must be restarted long before failing_timeout. The database is not
// in external_dependencies.
func TestHungTomcatIsRestartedUnderLoad(t *testing.T) {
	t.Parallel()
	jars := []string{"HikariCP.jar", "slf4j-api.jar"}
	if _, err := os.Stat("/usr/share/java/" + jars[0]); err != nil {
		t.Skip("needs Debian's package libhikaricp-java")
	}
	s := newDatabaseSite(t, siteOptions{Cold: true, ResourceTOML: "restart_threshold = 100", Prepare: func(s *tomcatSite) {
		war, err := buildWAR("DatabaseApp", hikariContext)
		s.must(err)
		for _, node := range members {
			s.installWAR(node, "ROOT", war)
			for _, jar := range jars {
				s.must(s.System(node).CopyIn("/usr/share/java/"+jar, "/var/lib/tomcat10/lib/"+jar))
			}
		}
	}})
	owner := s.waitAvailable(oneStart)
	s.startLoad(func() { s.get("/") })

	for _, c := range []struct {
		flag      siteFlag // The process is stopped by a signal if there is none.
		collector string
	}{{"", "Serial"}, {flagDeadlock, "Serial"}, {flagLeak, "Serial"}, {flagHeapLeak, "Serial"}, {flagHeapLeak, "Parallel"}, {flagHeapLeak, "G1"}} {
		s.runScript(owner, fmt.Sprintf(`sed -i 's/+Use[A-Za-z0-9]*GC/+Use%sGC/' /etc/default/tomcat10 && hactl resource restart tomcat --yes`,
			c.collector))
		s.waitAvailableOn(owner, oneStart)
		s.mustBeReady()

		starts, began := s.countStarts(), time.Now()
		if c.flag == "" {
			s.runScript(owner, "systemctl kill --signal=STOP "+TomcatUnit)
		} else {
			s.setFlag(c.flag, owner)
		}
		s.within(2*time.Minute, "Tomcat is restarted", func() (bool, string) { return s.countStarts() > starts, "" })
		t.Logf("RESULT %q with %s: restarted after %s", c.flag, c.collector, time.Since(began).Round(time.Second))
		if c.flag != "" {
			s.clearFlag(c.flag, owner)
		}
		s.waitAvailableOn(owner, oneStart)
	}
}

// A new version gets a long start, but one that fails to deploy does not use it.
func TestBrokenVersionIsRolledBackAtOnce(t *testing.T) {
	t.Parallel()
	s := newDatabaseSite(t, siteOptions{Cold: true})
	owner := s.waitAvailable(oneStart)
	s.mustBeReady()

	s.must(s.System(owner).WriteFile("/root/ROOT.war", s.buildApp(databaseApp{Broken: true}), 0o644))
	began := time.Now()
	if out := s.runScript(owner, "hactl deploy --yes /root/ROOT.war 2>&1; true"); !strings.Contains(unwrapLines(out), "all members have their previous files again") {
		t.Fatal(out)
	}
	s.waitAvailableOn(owner, oneStart)
	if t.Logf("RESULT a broken WAR file: rolled back after %s", time.Since(began).Round(time.Second)); time.Since(began) > 3*time.Minute {
		t.Error("the rollback has waited for pending_timeout")
	}
}
