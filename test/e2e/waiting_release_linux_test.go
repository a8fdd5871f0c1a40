//go:build release

package e2e

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
)

var (
	waitingStartFlag = flag.Duration("waiting.start", 35*time.Second, "by how much TestClientsWaitForAColdStart delays each start")
	waitingUsersFlag = flag.Int("waiting.users", 1000, "the number of users in TestClientsWaitForAColdStart")
)

// waitForWaitingClients returns when the status shows connections that wait.
func (s *shopSite) waitForWaitingClients() {
	s.t.Helper()
	s.within(shopWaitLimit, "connections wait", func() (bool, string) {
		st, err := s.Status(s.ctx)
		_, isWaiting := MainGroup(st).FindNote(catalog.NoteConnectionsWaiting)
		return err == nil && isWaiting, fmt.Sprint(MainGroup(st).Notes, err)
	})
}

// startInBackground runs a command on a node. wait returns when the command has succeeded.
func (s *shopSite) startInBackground(node, command string) (wait func()) {
	var out strings.Builder
	cmd := s.System(node).Exec(s.ctx, "sh", "-c", command)
	cmd.Stdout, cmd.Stderr = &out, &out
	s.must(cmd.Start())
	return func() {
		s.t.Helper()
		err := cmd.Wait()
		s.t.Logf("%s\n%s", command, &out)
		s.must(err)
	}
}

// requestInBackground sends one request to the virtual IP. The status is 0 if there is no response.
func (s *shopSite) requestInBackground(path string) <-chan int {
	status := make(chan int, 1)
	go func() { status <- s.getWithin(shopWaitLimit, path).Status }()
	return status
}

// Chromium orders over HTTPS behind Apache. The other users send one order after the other, and wait for up to a minute.
func TestClientsWaitForAColdStart(t *testing.T) {
	skipWithoutChromium(t)
	t.Parallel()
	for name, options := range map[string]shopOptions{"Tomcat": {}, "Apache": {Apache: true, Prepare: enableHTTP2}} {
		t.Run(name, func(t *testing.T) {
			s := newOrderSite(t, options)
			ledger, page := s.startLedger(), s.orderURL("http", Port)
			if s.Apache {
				page = s.secureOrderURL()
				s.startChromiumBuyers(ledger)
			}
			t.Cleanup(ledger.StartBuyers(page, 4))

			for _, command := range []string{"hactl switchover --yes --wait", "hactl resource restart tomcat --yes", s.deployCommand(2)} {
				report := s.expectOrdersStoredOnce(ledger, func() {
					s.setFlag(flagHoldStart, members...)
					wait := s.startInBackground(members[0], command)
					s.waitForWaitingClients()
					began := time.Now()

					var crowd []<-chan int
					for range *waitingUsersFlag {
						crowd = append(crowd, s.visitInBackground())
					}
					clock.Sleep(s.ctx, *waitingStartFlag-time.Since(began))
					s.run(members[0], "hactl status || true")
					s.clearFlag(flagHoldStart, members...)

					began, failed := time.Now(), 0
					for _, status := range crowd {
						if <-status != http.StatusOK {
							failed++
						}
					}
					t.Logf("FIGURE %s, %s: %d of %d users failed, the last was answered %s after the application could start",
						name, command, failed, len(crowd), time.Since(began).Round(100*time.Millisecond))
					if failed > 0 {
						t.Errorf("%s: %d users have seen an error", command, failed)
					}
					wait()
				})
				if report.Failed > 0 {
					t.Errorf("%s: %s", command, report)
				}
			}
		})
	}
}

// visitInBackground requests the shop's page as a new user who waits for 2 minutes, but like Windows gives up connecting after
// 21 s. The status is 0 if there is no response.
func (s *shopSite) visitInBackground() <-chan int {
	status := make(chan int, 1)
	dial := func(_ context.Context, network, hostPort string) (conn net.Conn, err error) {
		_, port, _ := net.SplitHostPort(hostPort)
		err = s.Lab.Client().Do(func() (err error) {
			conn, err = net.DialTimeout(network, net.JoinHostPort(s.VIP.Addr().String(), port), 21*time.Second)
			return err
		})
		return conn, err
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	go func() {
		response, err := (&http.Client{Transport: transport, Timeout: 2 * time.Minute}).Get(s.url())
		if err != nil {
			s.t.Log(err)
			status <- 0
			return
		}
		response.Body.Close()
		status <- response.StatusCode
	}()
	return status
}

// The witness is a page that only the node itself may see, behind the valve that also protects Tomcat's Manager.
func TestWaitingClientsAreNeverLocal(t *testing.T) {
	t.Parallel()
	const addPrivatePage = `mkdir -p /var/lib/tomcat10/webapps/private/META-INF && cd /var/lib/tomcat10/webapps/private
		echo secret >index.html
		printf '%s\n' '<Context><Valve className="org.apache.catalina.valves.RemoteAddrValve" allow="127\..*|::1|0:0:0:0:0:0:0:1|VIP"/></Context>' \
			>META-INF/context.xml`
	s := newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		for _, node := range members {
			s.runScript(node, strings.Replace(addPrivatePage, "VIP", s.VIP.Addr().String(), 1))
		}
	}})
	s.run(s.owner(), fmt.Sprintf("curl -sSf http://%s:8080/private/", s.VIP.Addr()))

	// expectWaiting lets two clients wait for a start, and calls meanwhile while they do.
	expectWaiting := func(what string, begin, meanwhile func()) {
		s.setFlag(flagHoldStart, members...)
		begin()
		s.within(shopWaitLimit, what+": the port is held", func() (bool, string) {
			rules, err := s.try(s.owner(), "nft list map inet had-hold held4 && ! nft list table inet had-finish")
			return err == nil && strings.Contains(rules, ". 8080"), rules
		})
		public, private := s.requestInBackground(s.Layout.URLPath), s.requestInBackground("/private/")
		s.waitForWaitingClients()
		meanwhile()
		s.clearFlag(flagHoldStart, members...)
		if public, private := <-public, <-private; public != http.StatusOK || private != http.StatusForbidden {
			t.Errorf("%s: the statuses are %d for the shop and %d for the private page", what, public, private)
		}
		s.waitStandbyReady()
		s.within(shopWaitLimit, what+": nothing is left", func() (bool, string) {
			tables := s.run(s.owner(), "nft list tables")
			return !strings.Contains(tables, "had-hold") && len(s.findProcesses(s.owner(), "had-hold")) == 0, tables
		})
	}

	expectWaiting("a switchover with a restart of the agent and a flush", func() { s.run(s.owner(), "hactl switchover --yes") }, func() {
		s.run(s.owner(), "nft flush ruleset && until nft list map inet had-hold held4 | grep -q 8080; do sleep 0.1; done && systemctl restart had")
		s.waitForWaitingClients()
	})
	expectWaiting("a crash", func() { s.run(s.owner(), "systemctl kill -s KILL "+s.Layout.Unit) }, func() {})
	s.run(s.owner(), "hactl events --long | tail -30")

	// A stop by hand holds nothing, and clients are refused as on a single server.
	s.run(s.owner(), "systemctl stop "+s.Layout.Unit)
	s.waitGroupDown()
	if tables := s.run(s.owner(), "nft list tables"); strings.Contains(tables, "had-hold") {
		t.Error("connections are held after a stop by hand")
	}
}
