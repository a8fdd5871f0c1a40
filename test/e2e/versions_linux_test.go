//go:build release

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// An otherVersion is a Tomcat and a Java that the image of the nodes lacks.
type otherVersion struct {
	tomcat   string // The major version.
	suite    string // The Debian release that has this Tomcat.
	compiler string // The package of that release with the compiler for JSPs.
	java     string // The major version. scripts/test installs it from conda-forge.
	language string
	reloaded string // Part of the log message at the end of a reload.
}

// findJava returns the directory of a Java with a major version, or skips the test.
func findJava(t *testing.T, major string) string {
	java := filepath.Join(lab.CacheDir(), "openjdk-"+major)
	if _, err := os.Stat(java); err != nil {
		t.Skip("needs the Java that `./scripts/test release e2e` installs: ", err)
	}
	return java
}

// newVersionSite returns a cold shopSite in the upstream layout. Its root application is a databaseApp.
func newVersionSite(t *testing.T, v otherVersion) (*shopSite, *databaseSite) {
	java, database := findJava(t, v.java), findPostgres(t)
	name := "tomcat" + v.tomcat
	tomcat, err := lab.UnpackPackages(t.Context(), v.suite, name, name+"-common", "lib"+name+"-java", v.compiler)
	if err != nil {
		t.Fatal(err)
	}
	var target javaTarget
	if v.tomcat == "9" {
		target.JavaxJars = tomcat + "/usr/share/tomcat9/lib/*.jar"
	}

	const home = "/opt/tomcat/apache-tomcat-0/"
	install := func(s *shopSite) {
		database.tomcatSite = s.tomcatSite
		database.installDatabase()
		war, err := target.buildWAR("DatabaseApp", fmt.Sprintf(defaultPoolContext, "", ""))
		s.must(err)

		for _, node := range members {
			s.copyDirectory(node, java, "/opt/java")
			s.copyDirectory(node, tomcat, "/root/tomcat")
			s.runScript(node, fmt.Sprintf("sh %s other_version %s %s", layoutScript, v.tomcat, v.language))
			s.must(s.System(node).CopyIn(jdbcDriverJar, home+"lib/postgresql.jar"))
			s.must(s.System(node).WriteFile(home+"webapps/ROOT.war", war, 0o644))
		}
	}
	return newShopSite(t, shopOptions{Layout: layoutUpstream, Target: target, Prepare: install}), database
}

func (s *shopSite) copyDirectory(node, from, to string) {
	s.t.Helper()
	if out, err := exec.CommandContext(s.ctx, "cp", "-a", from, s.hostPath(node, to)).CombinedOutput(); err != nil {
		s.t.Fatalf("copying %s to %s: %v: %s", from, node, err, out)
	}
}

func TestOtherTomcatAndJavaVersions(t *testing.T) {
	t.Parallel()
	for _, v := range []otherVersion{
		{tomcat: "9", suite: "bullseye", compiler: "libeclipse-jdt-core-java",
			java: "8", language: "fr", reloaded: "Le rechargement de ce contexte est terminé"},
		{tomcat: "11", suite: "trixie", compiler: "libeclipse-jdt-core-compiler-batch-java",
			java: "25", language: "ja", reloaded: "リロードが完了しました"},
	} {
		t.Run(fmt.Sprintf("tomcat%s-java%s-%s", v.tomcat, v.java, v.language), func(t *testing.T) {
			s, database := newVersionSite(t, v)
			const serverLog = " /opt/tomcat/latest/logs/catalina.*.log"
			s.expectView(s.viewOf(1))
			s.run(members[0], fmt.Sprintf(`grep -E 'Apache Tomcat/%s\.'`, v.tomcat)+serverLog)
			s.run(members[0], fmt.Sprintf(`grep -E 'JVM.* (1\.)?%s\.0'`, v.java)+serverLog)

			session := s.get("/shop/login").Cookies
			expectLoggedIn := func(after string) {
				t.Helper()
				if r := s.getWithin(shopWaitLimit, "/shop/session", session...); r.Status != http.StatusOK {
					t.Fatalf("the user was logged out by %s: %+v", after, r)
				}
			}

			s.run(members[0], "hactl switchover --wait --yes")
			s.expectView(s.viewOf(1))
			if s.owner() != members[1] {
				t.Fatal("the group has not moved")
			}
			expectLoggedIn("the switchover")
			s.waitStandbyReady()

			s.run(members[0], s.deployCommand(2))
			s.expectEverywhere(2)
			s.run(members[0], "hactl deploy --rollback --yes")
			s.expectEverywhere(1)
			expectLoggedIn("the deployment or its rollback")

			// Neither of the following outages is a reason for a restart.
			owner, starts := s.owner(), s.serviceStarts(members...)
			expectRecovery := func(after string) {
				t.Helper()
				s.expectView(s.viewOf(1))
				s.waitStandbyReady()
				expectLoggedIn(after)
				if s.serviceStarts(members...) != starts {
					t.Fatalf("%s has caused a move or a restart", after)
				}
			}

			// The requests occupy all threads. Only a thread dump tells that from a hang.
			stopLoad := s.startLoad(func() { s.get("/") })
			database.freezeDatabase()
			s.waitExplanation("is waiting for the database")
			stopLoad()
			database.thawDatabase()
			expectRecovery("the frozen database")

			// Tomcat holds the requests for the shop during its reload, so they also occupy all threads.
			stopLoad = s.startLoad(func() { s.get("/shop/") })
			s.setFlag(flagHoldStart, owner)
			s.run(owner, "touch /opt/tomcat/latest/webapps/shop/WEB-INF/web.xml")
			s.waitGroupDown()
			s.waitExplanation("The application shop has not worked since Tomcat began to redeploy it")
			stopLoad()
			s.clearFlag(flagHoldStart, owner)
			expectRecovery("the reload")
			s.run(owner, "grep '"+v.reloaded+"'"+serverLog)

			// If the end of the reload was missed, the next failover would be postponed.
			client := api.NewSocketClient(s.socketPath(owner))
			defer client.Close()
			s.within(time.Minute, "the owner no longer reports the reload", func() (bool, string) {
				view, err := client.View(s.ctx)
				tomcat, exists := view.Nodes[owner].Report.Groups[Group].Resources[s.Layout.Unit]
				return exists && tomcat.Redeploying == "", fmt.Sprintf("%+v, %v", tomcat, err)
			})
		})
	}
}

// waitExplanation waits until the output of hactl why contains a phrase.
func (s *shopSite) waitExplanation(phrase string) {
	s.t.Helper()
	s.within(shopWaitLimit, fmt.Sprintf("hactl why says %q", phrase), func() (bool, string) {
		why, _ := s.Hactl(s.ctx, members[0], "why", Group)
		return strings.Contains(unwrapLines(why), phrase), why
	})
}
