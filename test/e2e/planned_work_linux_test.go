//go:build release

package e2e

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

const (
	protectedURL   = "https://app.example:8443/"
	httpsConnector = `<Connector port="8443" SSLEnabled="true"><SSLHostConfig>
  <Certificate certificateFile="conf/tls.crt" certificateKeyFile="conf/tls.key"/></SSLHostConfig></Connector>`
)

// protectedSite is a databaseSite with HTTPS that `hactl protect` has configured. A cold Tomcat saves its sessions, and
// hot Tomcats replicate them.
type protectedSite struct {
	*databaseSite
	app databaseApp // the latest upload
}

func newProtectedSite(t *testing.T, standby cluster.Standby, app databaseApp) *protectedSite {
	s := &protectedSite{databaseSite: findPostgres(t), app: app}
	s.tomcatSite = newEmptySite(t, siteOptions{Cold: standby == cluster.StandbyCold})
	s.installApplication(standby)
	s.protect(standby)
	return s
}

// installApplication sets up the database, the application, HTTPS and the session settings. It starts no Tomcat.
func (s *protectedSite) installApplication(standby cluster.Standby) {
	s.installDatabase()
	s.deploy(s.app, members...)

	certificate, key := s.newCertificate(30)
	for _, node := range members {
		server, manager := s.runScript(node, "cat /etc/tomcat10/server.xml"), `<Manager pathname="SESSIONS.ser"/>`
		if standby == cluster.StandbyHot {
			example, err := os.ReadFile("../../examples/tomcat-sessions/server-" + node + ".xml")
			s.must(err)
			server, manager = strings.NewReplacer("10.0.0.11", s.addr("tomcat1"), "10.0.0.12", s.addr("tomcat2"),
				"${session.key}", strings.Repeat("ab", 16)).Replace(string(example)), ""
		}
		const service = `<Service name="Catalina">`
		for name, content := range map[string]string{
			"server.xml":  strings.Replace(server, service, service+httpsConnector, 1),
			"context.xml": "<Context>" + manager + "</Context>\n",
			"tls.crt":     string(certificate),
			"tls.key":     string(key),
		} {
			s.must(s.System(node).WriteFile("/etc/tomcat10/"+name, []byte(content), 0o644))
		}
	}
}

// protect starts Tomcat on tomcat1 and runs `hactl protect` there.
func (s *protectedSite) protect(standby cluster.Standby, flags ...string) {
	s.runScript("tomcat1", "systemctl start "+TomcatUnit)
	single := s.newBrowser(s.addr("tomcat1"))
	s.within(4*time.Minute, "the single server works", func() (bool, string) {
		status, err := single.open("health")
		return status == http.StatusOK, fmt.Sprint(status, err)
	})

	receiver := fmt.Sprintf("name = %q\n[[notify]]\nname = 'ops'\ntype = 'webhook'\nurl = 'http://%s/'\n", Group, s.receiverAddr())
	s.must(s.System("tomcat1").WriteFile("/root/cluster.toml", []byte(receiver), 0o644))
	s.runScript("tomcat1", "hactl apply /root/cluster.toml")
	s.runCommand("tomcat1", append([]string{"hactl", "protect", TomcatUnit, "--address", s.VIP.String(), "--url", protectedURL,
		"--standby", string(standby), "--group", Group, "--yes"}, flags...)...)
	s.waitSettled()
}

// waitSettled waits until no planned work is left, and the group works and has a ready standby.
func (s *protectedSite) waitSettled() {
	s.t.Helper()
	s.within(8*time.Minute, "the cluster has settled", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && isSettled(st), fmt.Sprint(err)
	})
}

// writeNextVersion writes /root/ROOT.war on a node and returns its checksum.
func (s *protectedSite) writeNextVersion(node string, broken bool) string {
	s.app.StartTime += time.Millisecond
	s.app.Broken = broken
	war := s.buildApp(s.app)
	s.must(s.System(node).WriteFile("/root/ROOT.war", war, 0o644))
	return fmt.Sprintf("%x", sha256.Sum256(war))
}

// installedVersion returns the checksum of the WAR file. It must be the same on both members, and an unpacked directory
// must be complete.
func (s *protectedSite) installedVersion() string {
	s.t.Helper()
	const script = "cd " + siteAppDir + ` && sha256sum <ROOT.war && ! ls -A | grep had-deploy &&
		{ test ! -e ROOT || test "$(stat -c %Y ROOT/META-INF/war-tracker)" = "$(stat -c %Y ROOT.war)"; }`
	first, second := s.runScript("tomcat1", script), s.runScript("tomcat2", script)
	if first != second {
		s.t.Fatalf("the members have the versions %s and %s", first, second)
	}
	return strings.Fields(first)[0]
}

// A browser keeps its cookies and its connection.
type browser struct {
	http.Client
	certificateExpiry time.Time
}

func (s *protectedSite) newBrowser(addr string) *browser {
	const patience = 15 * time.Second
	dial := func(_ context.Context, network, _ string) (conn net.Conn, err error) {
		err = s.Lab.Client().Do(func() (err error) {
			conn, err = net.DialTimeout(network, net.JoinHostPort(addr, "8443"), patience)
			return err
		})
		return conn, err
	}
	jar, _ := cookiejar.New(nil)
	b := &browser{Client: http.Client{Jar: jar, Timeout: patience,
		Transport: &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}}
	s.t.Cleanup(b.CloseIdleConnections)
	return b
}

func (b *browser) open(page string) (status int, err error) {
	resp, err := b.Get(protectedURL + page)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	b.certificateExpiry = resp.TLS.PeerCertificates[0].NotAfter
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

// browseDuring lets each user request a page every 2 seconds while work runs, and once more afterwards. The Downtime of the
// result is that of the user who has lost the most.
func (s *protectedSite) browseDuring(users []*browser, work func()) (total userExperience) {
	const interval = 2 * time.Second
	ctx, cancel := context.WithCancel(s.ctx)
	var mu sync.Mutex
	var browsing sync.WaitGroup
	defer browsing.Wait()
	defer cancel()

	for i, user := range users {
		browsing.Go(func() {
			var downtime time.Duration
			clock.Sleep(ctx, interval*time.Duration(i)/time.Duration(len(users)))
			for isLast := false; !isLast; {
				isLast = ctx.Err() != nil
				began := time.Now()
				status, err := user.open("session")
				isLoggedOut := status == http.StatusUnauthorized
				if isLoggedOut {
					status, err = user.open("login")
				}
				clock.Sleep(ctx, interval)

				mu.Lock()
				total.Requests++
				if isLoggedOut {
					total.Logouts++
				}
				if err != nil || status != http.StatusOK {
					total.Failed++
					downtime += time.Since(began).Round(time.Second)
					total.Downtime = max(total.Downtime, downtime)
					if isLast || !s.options.Cold {
						s.t.Errorf("a request of %s has failed: status %d, %v", began.Format(time.TimeOnly), status, err)
					}
				}
				mu.Unlock()
			}
		})
	}
	work()
	s.waitSettled()
	cancel()
	browsing.Wait()
	return total
}

func forEachStandby(t *testing.T, test func(*testing.T, cluster.Standby)) {
	t.Parallel()
	for _, standby := range []cluster.Standby{cluster.StandbyCold, cluster.StandbyHot} {
		t.Run(string(standby), func(t *testing.T) {
			t.Parallel()
			test(t, standby)
		})
	}
}

// Planned work logs nobody out. With a hot standby, it also fails no request.
func TestPlannedWorkKeepsUsersLoggedIn(t *testing.T) {
	forEachStandby(t, func(t *testing.T, standby cluster.Standby) {
		s := newProtectedSite(t, standby, mainApp)
		users := make([]*browser, 50)
		for i := range users {
			users[i] = s.newBrowser(s.VIP.Addr().String())
			if status, err := users[i].open("login"); status != http.StatusOK {
				t.Fatalf("logging in: status %d, %v", status, err)
			}
		}

		for _, task := range []struct {
			name string
			work func()
		}{
			{"good deployment", s.deployGoodVersion},
			{"broken deployment", s.deployBrokenVersion},
			{"certificate renewal", s.renewCertificate},
			{"patch night", s.runPatchNight},
		} {
			got := s.browseDuring(users, task.work)
			t.Logf("FIGURE %s, %s: %+v", standby, task.name, got)
			if got.Logouts > 0 {
				t.Errorf("the %s has logged users out %d times", task.name, got.Logouts)
			}
		}
		s.runCommand("tomcat1", "hactl", "group", "show", Group)
		s.runCommand("tomcat1", "hactl", "events")
		t.Log("notifications:\n", s.notificationTitles())
	})
}

func (s *protectedSite) deployGoodVersion() {
	want := s.writeNextVersion("tomcat1", false)
	s.runCommand("tomcat1", "hactl", "deploy", "/root/ROOT.war", "--yes")
	if got := s.installedVersion(); got != want {
		s.t.Errorf("version %s is installed, want %s", got, want)
	}
	if alerts := s.notificationTitles(); alerts != "" {
		s.t.Errorf("unexpected notifications:\n%s", alerts)
	}
}

func (s *protectedSite) deployBrokenVersion() {
	want := s.installedVersion()
	s.writeNextVersion("tomcat1", true)
	out, err := s.Shell(s.ctx, "tomcat1", "hactl", "deploy", "/root/ROOT.war", "--yes")
	s.t.Log(out)
	if err == nil || !strings.Contains(unwrapLines(out), "IllegalStateException: a required property is missing") {
		s.t.Errorf("the command has not failed with the exception: %v", err)
	}
	if got := s.installedVersion(); got != want {
		s.t.Errorf("version %s is installed, want %s", got, want)
	}
	s.waitAlert(catalog.DeployFailed, time.Minute)
}

func (s *protectedSite) renewCertificate() {
	certificate, key := s.newCertificate(90)
	s.must(s.System("tomcat2").WriteFile("/root/tls.crt", certificate, 0o600))
	s.must(s.System("tomcat2").WriteFile("/root/tls.key", key, 0o600))
	s.runCommand("tomcat2", "hactl", "deploy", "/root/tls.crt", "/root/tls.key", "--to", "conf/", "--yes")

	visitor := s.newBrowser(s.VIP.Addr().String())
	if _, err := visitor.open(""); visitor.certificateExpiry.Before(time.Now().AddDate(0, 0, 80)) {
		s.t.Errorf("the served certificate expires on %s (%v)", visitor.certificateExpiry, err)
	}
}

// runPatchNight starts the command on both members as their timers would, on the owner first.
func (s *protectedSite) runPatchNight() {
	owner := s.owner()
	boots := map[string]int{}
	for _, node := range []string{owner, OtherMember(owner)} {
		boots[node] = s.System(node).Boots()
		s.runScript(node, "systemd-run hactl node patch --reboot -- touch /root/patched")
	}
	s.within(10*time.Minute, "both members have rebooted", func() (bool, string) {
		return s.System("tomcat1").Boots() > boots["tomcat1"] && s.System("tomcat2").Boots() > boots["tomcat2"], ""
	})
	s.waitSettled()

	for _, node := range members {
		s.runScript(node, "rm /root/patched")
	}
	if s.owner() == owner {
		s.t.Error("the group has moved twice")
	}
}

// A step of a cold standby can end before the test has seen it, and the power is then cut in the next one. The simulator
// cuts it after every single command, and package deploy after every change on disk.
func TestPowerCutsDuringDeployment(t *testing.T) {
	forEachStandby(t, func(t *testing.T, standby cluster.Standby) {
		s := newProtectedSite(t, standby, databaseApp{Name: "ROOT", StartTime: time.Second})
		for turn := range 2 {
			for _, step := range []cluster.RollingStep{cluster.RollingDraining, cluster.RollingInstalling, cluster.RollingResuming} {
				s.cutPowerDuringDeployment(s.owner(), turn, step)
				s.cutPowerDuringDeployment(OtherMember(s.owner()), turn, step)
			}
		}
	})
}

// cutPowerDuringDeployment runs hactl on the victim, so the cluster also loses its client.
func (s *protectedSite) cutPowerDuringDeployment(victim string, turn int, step cluster.RollingStep) {
	previous, next := s.installedVersion(), s.writeNextVersion(victim, false)
	s.runScript(victim, "systemd-run hactl deploy /root/ROOT.war --yes")
	seen := s.waitDeploymentStep(turn, step)
	s.must(s.Lab.Node(victim).PowerCut())
	s.t.Logf("cut the power of %s for step %q of turn %d, at %+v", victim, step, turn+1, seen)

	s.waitAvailable(3 * time.Minute)
	s.must(s.PowerOn(victim))
	s.waitSettled()
	s.waitVoters(len(Nodes))
	s.waitAvailable(time.Minute)

	// A power cut while Tomcat unpacks the file can make the new version fail.
	switch got := s.installedVersion(); got {
	case next:
	case previous:
		s.t.Log("the deployment was rolled back")
	default:
		s.t.Fatalf("the unknown version %s is installed", got)
	}
	s.runScript(victim, "hactl node resume "+victim) // This prevents a quarantine.
}

// waitDeploymentStep returns the turns as soon as one of them has reached or passed a step.
func (s *protectedSite) waitDeploymentStep(turn int, step cluster.RollingStep) (seen []cluster.RollingTurn) {
	client := api.NewSocketClient(s.socketPath("witness"))
	defer client.Close()
	for deadline := time.Now().Add(5 * time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		st, err := client.Status(s.ctx)
		if err != nil || st.Stale || st.Rolling == nil && seen == nil {
			continue
		}
		if st.Rolling == nil {
			return nil
		}
		seen = st.Rolling.Turns
		for later := (cluster.RollingTurn{Step: step}); later.Step != ""; later.Step = later.NextDeploymentStep() {
			if turn < len(seen) && seen[turn].Step == later.Step {
				return seen
			}
		}
	}
	s.t.Fatalf("the deployment has not reached step %q: %+v", step, seen)
	return nil
}
