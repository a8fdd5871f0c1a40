//go:build release

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

const (
	databaseEndpoint = "db1:5432"
	jdbcDriverJar    = "/usr/share/java/postgresql.jar"

	// flagHealthPageFails makes /health of a databaseApp respond with status 503, while its other pages work.
	flagHealthPageFails siteFlag = "health-page-fails"
	// flagPageDelay holds the milliseconds that each page takes.
	flagPageDelay siteFlag = "page-delay-ms"
)

// A databaseApp is one WAR file of testdata/site/DatabaseApp.java. Each of its pages queries the database and responds
// with "node=NAME". The page /login creates a session, and /session responds with status 401 without one. The page
// /report takes 10 seconds. A POST to a page is an order for a lab.Ledger, and /upload?number=N&size=BYTES checks its upload.
type databaseApp struct {
	Name      string // The name of the WAR file, without the extension.
	StartTime time.Duration
	// MigrationTime is added to the first start on any member. A site can be migrated only once.
	MigrationTime time.Duration
	Broken        bool // The deployment fails immediately.
}

// mainApp is the application that the users of a databaseSite log in to.
var mainApp = databaseApp{Name: "ROOT", StartTime: 40 * time.Second}

// databaseSite is a tomcatSite that runs mainApp in a resource of type tomcat, with PostgreSQL at databaseEndpoint.
// PostgreSQL is the host's installation, and runs on the client machine.
type databaseSite struct {
	*tomcatSite
	postgresPrograms string
	postgresData     string
}

// findPostgres returns a databaseSite with an empty data directory. The caller sets its tomcatSite.
func findPostgres(t *testing.T) *databaseSite {
	t.Helper()
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if _, err := os.Stat(jdbcDriverJar); err != nil || len(servers) == 0 {
		t.Skip("needs Debian's packages postgresql and libpostgresql-jdbc-java")
	}

	// The user postgres cannot enter t.TempDir. The directory is removed after the lab has killed the server.
	data, err := os.MkdirTemp("", "had-postgres-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(data) })
	return &databaseSite{postgresPrograms: filepath.Dir(servers[0]), postgresData: data}
}

// newDatabaseSite starts a site with mainApp and the other applications, and waits as newTomcatSite does.
func newDatabaseSite(t *testing.T, o siteOptions, others ...databaseApp) *databaseSite {
	t.Helper()
	s := findPostgres(t)
	prepare := o.Prepare
	o.ResourceType = "tomcat"
	o.Prepare = func(site *tomcatSite) {
		s.tomcatSite = site
		s.installDatabase()
		for _, app := range append(others, mainApp) {
			s.deploy(app, members...)
		}
		if prepare != nil {
			prepare(site)
		}
	}
	newTomcatSite(t, o)
	return s
}

// installDatabase starts the database, and gives the members its name and its driver.
func (s *databaseSite) installDatabase() {
	s.t.Helper()
	s.createDatabase()
	s.startDatabase()
	for _, node := range members {
		s.runScript(node, fmt.Sprintf("echo %s db1 >>/etc/hosts", s.Lab.Client().Addr(0)))
		s.must(s.System(node).CopyIn(jdbcDriverJar, "/var/lib/tomcat10/lib/postgresql.jar"))
	}
}

func (s *databaseSite) createDatabase() {
	s.t.Helper()
	s.must(exec.Command("chown", "postgres", s.postgresData).Run())
	s.runPostgresProgram("initdb", "--no-sync", "--no-locale")
	for file, text := range map[string]string{
		"pg_hba.conf":     "host all all samenet trust\n",
		"postgresql.conf": "listen_addresses = '*'\nunix_socket_directories = ''\nfsync = off\ndynamic_shared_memory_type = mmap\n",
	} {
		s.must(os.WriteFile(filepath.Join(s.postgresData, file), []byte(text), 0o600))
	}
}

func (s *databaseSite) startDatabase() {
	s.t.Helper()
	s.runPostgresProgram("pg_ctl", "start", "--log", "server.log")
}

func (s *databaseSite) stopDatabase() {
	s.t.Helper()
	s.runPostgresProgram("pg_ctl", "stop")
}

// runPostgresProgram uses an IPC namespace, so that a killed server leaves no shared memory on the host.
func (s *databaseSite) runPostgresProgram(name string, args ...string) {
	s.t.Helper()
	command := []string{"--ipc", "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups",
		filepath.Join(s.postgresPrograms, name), "--pgdata", s.postgresData}
	cmd := s.Lab.Client().Command(s.ctx, "unshare", append(command, args...)...)
	cmd.Dir = s.postgresData
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}

// blockDatabase silently drops the packets from a node to the database. The pages then hang instead of failing.
func (s *databaseSite) blockDatabase(node string) {
	s.t.Helper()
	rules := fmt.Sprintf("add table inet db; add chain inet db input { type filter hook input priority 0; }; "+
		"add rule inet db input ip saddr %s tcp dport 5432 drop", s.addr(node))
	s.must(s.Lab.Client().Command(s.ctx, "nft", rules).Run())
}

const databaseAppContext = `<Context>
  <Parameter name="start-ms" value="%d"/>
  <Parameter name="migration-ms" value="%d"/>
  <Parameter name="broken" value="%t"/>
  <Resource name="jdbc/app" type="javax.sql.DataSource" factory="org.apache.tomcat.jdbc.pool.DataSourceFactory"
    driverClassName="org.postgresql.Driver" url="jdbc:postgresql://%s/postgres" username="postgres" password=""
    initialSize="2" minIdle="2" maxIdle="8" maxActive="8" testOnBorrow="true" validationQuery="select 1"/>
</Context>
`

func (s *databaseSite) buildApp(app databaseApp) []byte {
	s.t.Helper()
	settings := fmt.Sprintf(databaseAppContext, app.StartTime.Milliseconds(), app.MigrationTime.Milliseconds(), app.Broken, databaseEndpoint)
	war, err := buildWAR("DatabaseApp", settings)
	s.must(err)
	return war
}

// deploy installs or replaces an application. A running Tomcat deploys it within about 10 seconds.
func (s *databaseSite) deploy(app databaseApp, nodes ...string) {
	s.t.Helper()
	war := s.buildApp(app)
	for _, node := range nodes {
		s.installWAR(node, app.Name, war)
	}
}

// delayPages makes all pages respond late on both members.
func (s *databaseSite) delayPages(delay time.Duration) {
	s.t.Helper()
	s.setFlagValue(flagPageDelay, delay.Milliseconds())
}

// countStarts returns how often systemd has started Tomcat on both members together.
func (s *databaseSite) countStarts() (starts int) {
	s.t.Helper()
	for _, node := range members {
		starts += strings.Count(s.runScript(node, "journalctl --output=cat UNIT="+TomcatUnit), "Started ")
	}
	if starts == 0 {
		s.t.Fatal("the journal does not show the first start of Tomcat")
	}
	return starts
}

// userExperience is what a logged-in user got.
type userExperience struct {
	Requests, Failed int
	Logouts          int
	Downtime         time.Duration // from each failed request until the next request
}

// startUser logs in and requests a page every second. The user waits 15 seconds for a page, and logs in again after a
// logout. finish lets the user make one last request.
func (s *databaseSite) startUser() (finish func() userExperience) {
	const patience = 15 * time.Second
	session := s.logIn()
	var got userExperience
	requestPage := func() bool {
		r := s.getWithin(patience, "/session", session)
		if r.Status == http.StatusUnauthorized {
			r = s.getWithin(patience, "/login")
			if len(r.Cookies) == 1 {
				session = r.Cookies[0]
				got.Logouts++
			}
		}
		return r.Status == http.StatusOK
	}

	ctx, cancel := context.WithCancel(s.ctx)
	var user sync.WaitGroup
	user.Go(func() {
		for isLast := false; !isLast; {
			isLast = ctx.Err() != nil
			began := time.Now()
			succeeded := requestPage()
			clock.Sleep(ctx, time.Second)
			got.Requests++
			if !succeeded {
				got.Failed++
				got.Downtime += time.Since(began).Round(time.Millisecond)
			}
		}
	})

	finish = func() userExperience {
		cancel()
		user.Wait()
		return got
	}
	s.t.Cleanup(func() { finish() })
	return finish
}
