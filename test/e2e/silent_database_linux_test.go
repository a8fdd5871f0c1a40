//go:build release

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

const (
	// flagLeak makes each request of a databaseApp take a connection that it never returns.
	flagLeak siteFlag = "leak"
	// flagDeadlock makes the requests of a databaseApp take two locks in a random order.
	flagDeadlock siteFlag = "deadlock"

	silentFailingTimeout = 80 * time.Second

	// defaultPoolContext uses Tomcat's default pool, in which a thread waits without limit.
	defaultPoolContext = `<Context>
  <Parameter name="start-ms" value="0"/>
  <Resource name="jdbc/app" type="javax.sql.DataSource" driverClassName="org.postgresql.Driver"
    url="jdbc:postgresql://` + databaseEndpoint + `/postgres%s" username="postgres" password="" validationQuery="select 1" %s/>
</Context>`
)

// busySite is a cold databaseSite with enough requests to occupy all threads of Tomcat within 10 seconds. For comparison,
// the machine of the witness runs the same application as a single server, which the cluster does not manage.
type busySite struct{ *databaseSite }

func newBusySite(t *testing.T, urlParameters, poolAttributes string) busySite {
	s := busySite{newDatabaseSite(t, siteOptions{Cold: true, ResourceTOML: namedDatabase,
		GroupTOML: fmt.Sprintf("failing_timeout = %q", silentFailingTimeout),
		Prepare: func(s *tomcatSite) {
			s.must(s.configureTomcat("witness"))
			war, err := buildWAR("DatabaseApp", fmt.Sprintf(defaultPoolContext, urlParameters, poolAttributes))
			s.must(err)
			for _, node := range Nodes {
				s.installWAR(node, "ROOT", war)
			}
			s.must(s.System("witness").CopyIn(jdbcDriverJar, "/var/lib/tomcat10/lib/postgresql.jar"))
			s.runScript("witness", fmt.Sprintf("echo %s db1 >>/etc/hosts; systemctl restart %s", s.Lab.Client().Addr(0), TomcatUnit))
		}})}
	s.waitForSingleServer()
	s.startLoad(func() { s.get("/") })
	s.startLoad(func() { s.getFromSingleServer("/") })
	return s
}

// startLoad begins 20 requests per second, until stop is called or the test ends.
func (s *tomcatSite) startLoad(request func()) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var requests sync.WaitGroup
	requests.Go(func() {
		for clock.Sleep(ctx, 50*time.Millisecond) {
			requests.Go(request)
		}
	})
	stop = func() { cancel(); requests.Wait() }
	s.t.Cleanup(stop)
	return stop
}

func (s busySite) getFromSingleServer(path string, cookies ...*http.Cookie) siteResponse {
	return s.getFromAddress(s.Lab.Node("witness").Addr(0), 3*time.Second, path, cookies...)
}

func (s busySite) waitForSingleServer() {
	s.t.Helper()
	s.within(3*time.Minute, "the single server is available", func() (bool, string) {
		r := s.getFromSingleServer("/health")
		return r.Status == http.StatusOK, fmt.Sprintf("%+v", r)
	})
}

// signalDatabase sends a signal to the processes of this site's PostgreSQL whose title contains a text.
func (s *databaseSite) signalDatabase(signal syscall.Signal, title string) {
	all, err := procfs.AllProcs()
	s.must(err)
	for _, p := range all {
		dir, _ := p.Cwd()
		args, _ := p.CmdLine()
		if dir == s.postgresData && strings.Contains(strings.Join(args, " "), title) {
			_ = syscall.Kill(p.PID, signal) // A backend may have exited.
		}
	}
}

// expectSessionsSurvive runs an outage, after which neither the pair nor the single server may have lost a session.
func (s busySite) expectSessionsSurvive(begin, end func(), lasts time.Duration, cause string) {
	s.t.Helper()
	session, singleSession, starts := s.logIn(), s.getFromSingleServer("/login").Cookies, s.countStarts()
	begin()
	time.Sleep(lasts)
	why := s.runScript("tomcat1", "hactl why "+Group)
	end()

	s.t.Log(why)
	if !strings.Contains(unwrapLines(why), cause) {
		s.t.Errorf("hactl why does not say %q", cause)
	}
	if s.countStarts() != starts {
		s.t.Fatal("Tomcat was restarted")
	}
	s.waitForSingleServer()
	s.waitAvailableOn("tomcat1", 2*time.Minute)
	s.expectSession(session)
	if r := s.getFromSingleServer("/session", singleSession...); r.Status != http.StatusOK {
		s.t.Errorf("the single server has lost its session: %+v", r)
	}
	s.mustBeReady()
}

func (s *databaseSite) freezeDatabase() { s.signalDatabase(syscall.SIGSTOP, "") }
func (s *databaseSite) thawDatabase()   { s.signalDatabase(syscall.SIGCONT, "") }

// waitForRestart waits until Tomcat has been started again on some member.
func (s busySite) waitForRestart(limit time.Duration, after string) {
	s.t.Helper()
	starts := s.countStarts()
	s.within(limit, "Tomcat is restarted after "+after, func() (bool, string) { return s.countStarts() > starts, "" })
}

func TestSilentDatabaseCostsNoSession(t *testing.T) {
	t.Parallel()
	s := newBusySite(t, "", "")
	defer s.runCommand("tomcat1", "hactl", "events")
	s.expectSessionsSurvive(s.freezeDatabase, s.thawDatabase, time.Minute, "is waiting for the database at "+databaseEndpoint)

	block := func() {
		for _, node := range Nodes {
			s.blockDatabase(node)
		}
	}
	unblock := func() { s.must(s.Lab.Client().Command(s.ctx, "nft", "delete table inet db").Run()) }
	s.expectSessionsSurvive(block, unblock, silentFailingTimeout+15*time.Second, databaseEndpoint+" is unreachable from all members")

	cutOwnerOffDatabase(s.databaseSite)
}

// These are the settings of docs/setup/topologies.md.
func TestSilentDatabaseWithRecommendedTimeouts(t *testing.T) {
	t.Parallel()
	s := newBusySite(t, "?connectTimeout=5&amp;socketTimeout=20&amp;tcpKeepAlive=true", `maxWaitMillis="2000"`)
	s.expectSessionsSurvive(s.freezeDatabase, s.thawDatabase, time.Minute, "")

	// The service replaces dead connections by itself.
	s.expectSessionsSurvive(func() { s.signalDatabase(syscall.SIGSTOP, "postgres postgres") }, func() {}, 10*time.Second, "")
}

func TestHangsThatNeedRestart(t *testing.T) {
	t.Parallel()
	s := newBusySite(t, "", `initialSize="8"`)
	defer s.runCommand("tomcat1", "hactl", "events")

	// As after a failover of the database, the existing connections are dead, and new ones work.
	s.signalDatabase(syscall.SIGSTOP, "postgres postgres")
	s.waitForRestart(silentFailingTimeout+time.Minute, "dead connections")
	s.waitAvailable(oneStart)
	if r := s.getFromSingleServer("/health"); r.Status == http.StatusOK {
		t.Error("the single server has recovered, so the restart was not needed")
	}

	for _, flag := range []siteFlag{flagLeak, flagDeadlock} {
		owner := s.waitAvailable(oneStart)
		s.waitAvailability(cluster.Up) // Until a probe has passed, the limit of the start applies.
		s.setFlag(flag, owner)
		s.waitForRestart(silentFailingTimeout-5*time.Second, "a "+string(flag))
		s.clearFlag(flag, owner)
	}
	s.waitAvailable(oneStart)
}
