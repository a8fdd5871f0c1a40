//go:build release

package wine

import (
	"flag"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/test/wincluster"
)

var keep = flag.Bool("keep", false, "keep the Tomcat cluster running for manual use, until the test is interrupted")

var (
	tomcatProcess = regexp.MustCompile(`Tomcat10\.exe"? +//RS`)
	linuxAdvice   = regexp.MustCompile(`systemctl|systemd|journalctl|sudo |setenv\.sh|/etc/|Use Linux|\.service`)
)

// An administrator protects a Tomcat that has its applications on another drive. Planned moves and a database outage must
// keep the users logged in, and the application must return after each fault.
func TestTomcatOnWindows(t *testing.T) {
	table := openDowntimeTable(t)
	s := newSite(t)
	if *keep {
		defer s.waitForInterrupt(t)
	}
	defer s.try(t, s.Witness, "events", "--since", "0", "--long")
	s.protect(t)
	s.passLinkCheck(t)

	for _, scenario := range []struct {
		name string
		run  func(t *testing.T, owner *wincluster.Node)
	}{
		{"switchover and back", s.testSwitchover},
		{"WAR only on the owner", s.testCopiedWAR},
		{"power cut", s.testPowerCut},
		{"crash", s.testCrash},
		{"hang", s.testHang},
		{"silent database", s.testSilentDatabase},
		{"database outage", s.testDatabaseOutage}, // Last, because it changes how the cluster treats the next fault.
	} {
		t.Run(scenario.name, func(t *testing.T) {
			owner := s.WaitReady(t)
			began := time.Now()
			scenario.run(t, owner)

			ended := time.Now()
			waitUntil(t, "the measuring client gets a response", func() bool { return wincluster.LongestGap(s.Client.Responses(), ended) > 0 })
			fmt.Fprintf(table, "%6.1f s  Tomcat: %s\n", wincluster.LongestGap(s.Client.Responses(), began).Seconds(), scenario.name)
		})
	}

	for _, command := range []string{"status", "why web", "validate", "config drift"} {
		out, _ := s.try(t, s.Members[0], strings.Fields(command)...) // The faults have left warnings.
		expectNoLinuxAdvice(t, out)
	}
	s.CheckSingleService(t)
	s.checkSingleVIP(t)
}

func (s *site) protect(t *testing.T) {
	first := s.Members[0]
	out := s.hactl(t, first, "protect", TomcatService, "--group", "web", "--address", s.VIP.String(), "--yes")
	expectNoLinuxAdvice(t, out)
	for _, want := range []string{s.database().String(), "does not search for data"} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("protect does not say %q", want)
		}
	}

	s.WaitReady(t)
	if page := s.logIn(t).get(t, "/"); !strings.Contains(page, first.Client.Responses()[0].Instance) {
		t.Error("protect has restarted Tomcat")
	}
}

// passLinkCheck allows the sessions to move. Until then, the cluster must say why they stay.
func (s *site) passLinkCheck(t *testing.T) {
	if out, _ := s.try(t, s.Members[0], "validate"); !strings.Contains(out, "link check") {
		t.Error("validate does not say that the sessions need the link check")
	}
	for _, n := range s.Members {
		recordLinkCheck(t, n)
	}
	waitUntil(t, "the cluster knows the result of the link check", func() bool {
		out, _ := s.Witness.Run(filepath.Join(s.Dir, "hactl.exe"), "-o", "json", "status")
		return strings.Contains(out, `"groups"`) && !strings.Contains(out, "sessions_need_selftest")
	})
}

func (s *site) switchOver(t *testing.T, from *wincluster.Node) {
	t.Helper()
	expectNoLinuxAdvice(t, s.hactl(t, from, "switchover", "--wait"))
	if s.WaitReady(t) == from {
		t.Fatal("the group has not moved")
	}
}

func (s *site) testSwitchover(t *testing.T, owner *wincluster.Node) {
	staying, leaving := s.logIn(t), s.logIn(t)
	s.switchOver(t, owner)
	staying.expectUser(t, "demo")
	leaving.expectUser(t, "demo")

	// The sessions that the first owner has saved are now out of date.
	leaving.get(t, "/logout")
	arriving := s.logIn(t)
	s.switchOver(t, s.otherMember(owner))
	staying.expectUser(t, "demo")
	arriving.expectUser(t, "demo")
	leaving.expectUser(t, "nobody")
}

// testCopiedWAR tests guarantee L6.
func (s *site) testCopiedWAR(t *testing.T, owner *wincluster.Node) {
	user := s.logIn(t)
	s.copyWAR(t, owner, "second")
	waitUntil(t, "Tomcat has deployed the WAR", func() bool { return user.get(t, "/version.txt") == "second" })
	instance := user.get(t, "/")

	out, err := s.try(t, owner, "switchover", "--wait")
	if err == nil || !strings.Contains(out, shopWAR) {
		t.Errorf("want a refusal that names %s", shopWAR)
	}
	expectNoLinuxAdvice(t, out)
	if user.get(t, "/") != instance {
		t.Error("the application has not kept running on the owner")
	}

	for _, command := range [][]string{{"sync", "--yes"}, {"deploy", "--yes", shopWAR}} {
		if out, err := s.try(t, owner, command...); err == nil || !strings.Contains(out, "rolling run") {
			t.Errorf("want hactl %s to refuse, and to point to rolling run", command[0])
		}
	}

	// The remedy is to copy the file.
	s.copyWAR(t, s.otherMember(owner), "second")
	s.switchOver(t, owner)
	if version := user.get(t, "/version.txt"); version != "second" {
		t.Errorf("users get the %s version after the switchover", version)
	}
}

func (s *site) testPowerCut(t *testing.T, standby *wincluster.Node) {
	// The member that takes over has once saved the session of a user who has logged out since.
	user := s.logIn(t)
	s.switchOver(t, standby)
	user.get(t, "/logout")

	owner := s.otherMember(standby)
	must(t, owner.PowerCut())
	defer func() { must(t, owner.Boot()) }()
	user.expectUser(t, "nobody")
}

func (s *site) testDatabaseOutage(t *testing.T, owner *wincluster.Node) {
	// If the cluster did not know the database, it would move the group after this time. The default is 5 minutes.
	const failingTimeout = 30 * time.Second
	file := filepath.Join(t.TempDir(), "cluster.toml")
	must(t, os.WriteFile(file, []byte(s.hactl(t, owner, "config", "show")), 0o644))
	replaceInFile(t, file, "[[group]]", fmt.Sprintf("[[group]]\nfailing_timeout = %q", failingTimeout))
	s.hactl(t, owner, "config", "apply", file)

	user := s.logIn(t)
	instance := user.get(t, "/")
	s.stopDatabase()
	time.Sleep(2 * failingTimeout) // This is the length of the outage.
	if out, _ := s.try(t, owner, "status"); !strings.Contains(out, s.database().String()) {
		t.Error("the status does not name the database")
	}

	s.startDatabase(t)
	user.expectUser(t, "demo")
	if user.get(t, "/") != instance {
		t.Error("Tomcat was restarted")
	}
}

// Requests that wait for the database occupy all 200 threads, so Tomcat responds to nothing for longer than hung_timeout.
func (s *site) testSilentDatabase(t *testing.T, owner *wincluster.Node) {
	user, client := s.logIn(t), s.lab.Client()
	instance := user.get(t, "/")
	drop := fmt.Sprintf("table ip outage { chain input { type filter hook input priority 0; tcp dport %d drop; }; }", databasePort)
	must(t, client.Command(t.Context(), "nft", drop).Run())
	for range 210 {
		must(t, client.Do(func() error {
			conn, err := net.Dial("tcp", netip.AddrPortFrom(s.VIP.Addr(), 8080).String())
			if err == nil {
				t.Cleanup(func() { conn.Close() })
				_, err = fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
			}
			return err
		}))
	}

	time.Sleep(90 * time.Second) // This is the length of the outage.
	must(t, client.Command(t.Context(), "nft", "delete table ip outage").Run())
	user.expectUser(t, "demo")
	if user.get(t, "/") != instance {
		t.Error("Tomcat was restarted")
	}
	waitUntil(t, "the last outage is explained by the wait", func() bool {
		out, _ := s.try(t, owner, "why", "web")
		return strings.Contains(out, "is waiting for the database")
	})
}

func (s *site) testCrash(t *testing.T, owner *wincluster.Node) {
	user := s.logIn(t)
	must(t, wincluster.WithProcess(owner, tomcatProcess, owner.Kill))
	user.expectUser(t, "nobody") // A single server loses its sessions too.
}

func (s *site) testHang(t *testing.T, _ *wincluster.Node) {
	user := s.logIn(t)
	instance := user.get(t, "/hang")
	if user.get(t, "/") == instance {
		t.Error("the application did not hang")
	}
}

func (s *site) waitForInterrupt(t *testing.T) {
	for _, n := range s.Members {
		t.Logf("%s: %s/run %s/hactl.exe status; drive C: is %s", n.Name, machineOf(n).dir, s.Dir, machineOf(n).Path("C:"))
	}
	t.Logf("waiting until process %d is interrupted", os.Getpid())
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	<-ctx.Done()
}

func expectNoLinuxAdvice(t *testing.T, output string) {
	t.Helper()
	if advice := linuxAdvice.FindString(output); advice != "" {
		t.Errorf("the output contains advice for Linux: %q", advice)
	}
}
