//go:build release

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

// These tests check that the cluster kills only a Tomcat that cannot recover by itself.

const (
	// flagBackendURL holds a URL that each page of a databaseApp requests without a timeout.
	flagBackendURL siteFlag = "backend-url"
	// flagLockTime holds the milliseconds for which each page sleeps while it holds a monitor.
	flagLockTime siteFlag = "lock-ms"

	// beyondHungTimeout is long enough to show that the default hung_timeout has no effect.
	beyondHungTimeout = 70 * time.Second
)

// newWaitingSite returns a cold site whose application starts at once. Its database is not in external_dependencies.
func newWaitingSite(t *testing.T, groupTOML string) *databaseSite {
	s := newDatabaseSite(t, siteOptions{Cold: true, GroupTOML: groupTOML, Prepare: func(s *tomcatSite) {
		war, err := buildWAR("DatabaseApp", fmt.Sprintf(defaultPoolContext, "", ""))
		s.must(err)
		for _, node := range members {
			s.installWAR(node, "ROOT", war)
		}
	}})
	s.waitAvailableOn(members[0], oneStart)
	return s
}

// occupyAllThreads sends twice as many requests as Tomcat has threads. They wait until the test ends.
func (s *tomcatSite) occupyAllThreads() {
	client := http.Client{Transport: s.transportTo(s.VIP.Addr().String())}
	var requests sync.WaitGroup
	s.t.Cleanup(requests.Wait)
	for range 400 {
		request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, fmt.Sprintf("http://%s:%d/", s.VIP.Addr(), Port), nil)
		s.must(err)
		requests.Go(func() {
			if resp, err := client.Do(request); err == nil {
				resp.Body.Close()
			}
		})
	}
}

// expectLoginSurvives runs an outage, which must cost neither a start nor a session.
func (s *databaseSite) expectLoginSurvives(outage func()) {
	s.t.Helper()
	session, starts := s.logIn(), s.countStarts()
	outage()
	s.waitAvailableOn(members[0], 2*time.Minute)
	if s.countStarts() != starts {
		s.t.Fatal("Tomcat was restarted or moved")
	}
	s.expectSession(session)
	s.waitAvailability(cluster.Up)
}

func (s *tomcatSite) waitAvailability(want cluster.Availability) {
	s.t.Helper()
	s.waitGroup("the group is "+string(want), func(_ api.Status, g api.GroupStatus) bool { return g.Availability == want })
}

// expectAvailabilityFor checks that the status of the group does not change for a time.
func (s *tomcatSite) expectAvailabilityFor(want cluster.Availability, d time.Duration) {
	s.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		st, err := s.Status(s.ctx)
		s.must(err)
		if g, _ := st.FindGroup(Group); g.Availability != want {
			s.t.Fatalf("the group is %s, want %s", g.Availability, want)
		}
	}
}

func TestTomcatThatWaitsKeepsItsLogins(t *testing.T) {
	t.Parallel()
	s := newWaitingSite(t, "")
	defer s.runCommand(members[0], "hactl", "events")

	// All threads wait for a web service.
	var listener net.Listener
	s.must(s.Lab.Client().Do(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(s.Lab.Client().Addr(0).String(), "0"))
		return err
	}))
	resumed := make(chan struct{})
	backend := http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-resumed:
		case <-r.Context().Done():
		}
	})}
	go backend.Serve(listener)
	defer backend.Close()

	s.expectLoginSurvives(func() {
		s.setFlagValue(flagBackendURL, "http://"+listener.Addr().String())
		s.occupyAllThreads()
		time.Sleep(beyondHungTimeout)
		s.expectWhy("is running, but does not respond", "waiting for a network response in DatabaseApp.doGet", "its service is restarted",
			"the server is probably "+listener.Addr().String(), "hactl resource restart")
		close(resumed)
		s.clearFlag(flagBackendURL, members...)
	})
}

func TestQueueThatServesNobodyIsAnOutage(t *testing.T) {
	t.Parallel()
	s := newWaitingSite(t, "")
	defer s.runCommand(members[0], "hactl", "events")

	s.expectLoginSurvives(func() {
		began := time.Now()
		s.setFlagValue(flagLockTime, 15_000)
		s.occupyAllThreads()
		s.waitAvailability(cluster.Impaired)
		s.expectAvailabilityFor(cluster.Impaired, time.Until(began.Add(2*time.Minute)))

		s.waitAvailability(cluster.Down)
		t.Logf("RESULT the group is down after %s", time.Since(began).Round(time.Second))
		s.expectAvailabilityFor(cluster.Down, 45*time.Second)
		s.expectWhy("waiting for a lock in DatabaseApp.sleepUnderLock", "the lock is held by thread")
		s.clearFlag(flagLockTime, members...)
	})
}

func TestStuckTomcatIsRestartedInPlace(t *testing.T) {
	t.Parallel()
	s := newWaitingSite(t, "")
	defer s.runCommand(members[0], "hactl", "events")

	starts, began := s.countStarts(), time.Now()
	s.setFlagValue(flagLockTime, time.Hour.Milliseconds())
	s.occupyAllThreads()
	s.waitAvailability(cluster.Down)
	s.clearFlag(flagLockTime, members...)
	s.within(beyondFailingTimeout, "Tomcat is restarted", func() (bool, string) { return s.countStarts() > starts, "" })

	took := time.Since(began).Round(time.Second)
	if t.Logf("RESULT stuck threads: restarted after %s", took); took < 5*time.Minute {
		t.Error("Tomcat did not get failing_timeout")
	}
	s.waitAvailableOn(members[0], oneStart)
}

func TestLateResponsesWithAFreeThreadAreOnlySlow(t *testing.T) {
	t.Parallel()
	const failingTimeout = 40 * time.Second
	s := newWaitingSite(t, fmt.Sprintf("failing_timeout = %q", failingTimeout))
	defer s.runCommand(members[0], "hactl", "events")

	s.expectLoginSurvives(func() {
		s.delayPages(17 * time.Second)
		s.waitAvailability(cluster.Impaired)
		s.expectAvailabilityFor(cluster.Impaired, failingTimeout+15*time.Second)
		s.expectWhy("responds slowly", "get the correct response")
		s.clearFlag(flagPageDelay, members...)
	})
}

// In its mode "sequential", the driver of MariaDB sleeps between its attempts, so no thread talks to the server.
func TestDriverThatSleepsWaitsForListedDatabase(t *testing.T) {
	t.Parallel()
	const (
		driverJar      = "/usr/share/java/mariadb-java-client.jar"
		failingTimeout = 40 * time.Second
		context        = `<Context>
  <Parameter name="start-ms" value="0"/>
  <Resource name="jdbc/app" type="javax.sql.DataSource" driverClassName="org.mariadb.jdbc.Driver"
    url="jdbc:mariadb:sequential://db1:3306/mysql" username="root" password="" validationQuery="select 1"/>
</Context>`
	)
	_, noServer := exec.LookPath("mariadb-install-db")
	if _, noDriver := os.Stat(driverJar); noServer != nil || noDriver != nil {
		t.Skip("needs Debian's packages mariadb-server and libmariadb-java")
	}

	data := t.TempDir()
	options := []string{"--no-defaults", "--user=root", "--datadir=" + data, "--innodb-log-file-size=8M", "--innodb-use-native-aio=0"}
	if out, err := exec.Command("mariadb-install-db", options...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var database *lab.Proc
	startDatabase := func(s *tomcatSite) {
		var err error
		database, err = s.Lab.Client().Start(lab.ProcOptions{Name: "mariadb",
			Args: slices.Concat([]string{"mariadbd"}, options, []string{"--skip-grant-tables", "--skip-name-resolve", "--socket=" + data + "/socket"})})
		s.must(err)
	}

	s := &databaseSite{tomcatSite: newTomcatSite(t, siteOptions{Cold: true, ResourceTOML: `external_dependencies = ["db1:3306"]`,
		GroupTOML: fmt.Sprintf("failing_timeout = %q", failingTimeout), Prepare: func(s *tomcatSite) {
			startDatabase(s)
			war, err := buildWAR("DatabaseApp", context)
			s.must(err)
			for _, node := range members {
				s.runScript(node, fmt.Sprintf("echo %s db1 >>/etc/hosts", s.Lab.Client().Addr(0)))
				s.must(s.System(node).CopyIn(driverJar, "/var/lib/tomcat10/lib/mariadb.jar"))
				s.installWAR(node, "ROOT", war)
			}
		}})}
	s.waitAvailableOn(members[0], oneStart)
	defer s.runCommand(members[0], "hactl", "events")

	s.expectLoginSurvives(func() {
		s.must(database.Stop(time.Minute))
		s.occupyAllThreads()
		time.Sleep(2 * failingTimeout)
		s.expectWhy("db1:3306 is unreachable from all members", "is not restarted or moved before")
		startDatabase(s.tomcatSite)
	})
}
