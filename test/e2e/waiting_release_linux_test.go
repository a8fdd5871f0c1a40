//go:build release

package e2e

import (
	"context"
	"crypto/tls"
	"flag"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

var (
	waitingStartFlag = flag.Duration("waiting.start", 35*time.Second, "by how much TestClientsWaitForAColdStart delays each start")
	waitingUsersFlag = flag.Int("waiting.users", 1000, "the number of users in TestClientsWaitForAColdStart")
)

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
						crowd = append(crowd, s.requestInBackground(http.MethodGet, s.url()))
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

// requestInBackground sends a request to the virtual IP as a new user who waits for 2 minutes, but like Windows gives up
// connecting after 21 s. The status is 0 if there is no response.
func (s *shopSite) requestInBackground(method, url string) <-chan int {
	request, err := http.NewRequestWithContext(s.ctx, method, url, nil)
	s.must(err)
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
		response, err := (&http.Client{Transport: transport, Timeout: 2 * time.Minute}).Do(request)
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
