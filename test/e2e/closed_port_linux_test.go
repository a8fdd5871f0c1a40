//go:build release

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// setFirewall replaces the firewall of a node with one rule for incoming packets.
func (s *tomcatSite) setFirewall(node, rule string) {
	s.t.Helper()
	s.runScript(node, `nft 'add table inet hostfw; add chain inet hostfw input { type filter hook input priority 10; }; `+
		`flush chain inet hostfw input; add rule inet hostfw input iifname != "lo" `+rule+`'`)
}

// waitVerifiedOn waits until the owner knows that the checks pass, so that it can repeat them after a move.
func (s *shopSite) waitVerifiedOn(node string) {
	s.t.Helper()
	const untilOwnerKnows = 4 * time.Second // Since is rounded down, and each of two nodes looks once per second.
	s.waitGroup("the group is verified on "+node, func(_ api.Status, g api.GroupStatus) bool {
		return g.Owner == node && g.Verification.State == cluster.Verified && time.Since(g.Verification.Since) > untilOwnerKnows
	})
}

func TestPlannedMoveToClosedPort(t *testing.T) {
	t.Parallel()
	const (
		reject      = "reject with icmpx admin-prohibited"
		switchover  = "hactl switchover " + Group + " --wait --yes"
		portWarning = "firewall of tomcat2"
		notVerified = "was not verified"
	)
	for name, c := range map[string]struct {
		options shopOptions
		verdict string
		moves   []string
	}{
		"cold pair": {shopOptions{NoWitness: true}, reject, []string{switchover, "hactl node patch --owner-delay 0s -- true"}},
		"hot":       {shopOptions{Hot: true}, "drop", []string{switchover}},
		"hot pair":  {shopOptions{Hot: true, NoWitness: true}, reject, []string{"hactl node drain tomcat1 --wait --yes", "deploy"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			closed := fmt.Sprintf("tcp dport %d %s", Port, c.verdict)
			c.options.Prepare = func(s *shopSite) { s.setFirewall("tomcat2", closed) }
			s := newShopSite(t, c.options)
			s.waitVerifiedOn("tomcat1")
			expect := func(out, text string, want bool) {
				t.Helper()
				if strings.Contains(strings.Join(strings.Fields(out), " "), text) != want {
					t.Errorf("the output contains %q: %t", text, !want)
				}
			}
			expect(s.protectOutput, portWarning, true)
			out, _ := s.try("tomcat2", "hactl validate")
			expect(out, portWarning, true)

			for _, command := range c.moves {
				if command == "deploy" {
					command = "hactl deploy --yes " + s.writeVersion("tomcat1", 2)
				}
				_, err := s.try("tomcat1", command)
				if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 1 {
					t.Fatalf("nobody is served on tomcat2, but the result is %v", err)
				}
				s.waitVerifiedOn("tomcat1")
				s.expectView(s.viewOf(1))
				if command == switchover && !c.options.Hot {
					refusal, _ := s.try("tomcat1", command)
					expect(refusal, "hactl group clear-failure "+Group+" --node tomcat2", true)
				}
				_, _ = s.try("tomcat1", "hactl rolling end; hactl group clear-failure "+Group)
				s.waitStandbyReady()
			}

			// The firewall now admits the clients, but not the other nodes.
			nodes := s.addr("tomcat1")
			if !c.options.NoWitness {
				nodes += ", " + s.addr("witness")
			}
			s.setFirewall("tomcat2", "ip saddr { "+nodes+" } "+closed)
			browsing, stop := context.WithCancel(s.ctx)
			var client sync.WaitGroup
			defer client.Wait()
			defer stop()
			client.Go(func() {
				// Like a load balancer, the client keeps its connection.
				browser := http.Client{Timeout: 2 * time.Second, Transport: s.transportTo(s.VIP.Addr().String())}
				defer browser.CloseIdleConnections()
				for clock.Sleep(browsing, 200*time.Millisecond) {
					if resp, err := browser.Get(s.url()); err == nil {
						_, _ = io.Copy(io.Discard, resp.Body)
						resp.Body.Close()
					}
				}
			})
			expect(s.run("tomcat1", switchover), notVerified, true)
			s.waitGroup("the move is final", func(_ api.Status, g api.GroupStatus) bool { return g.Owner == "tomcat2" && g.TrialFrom == "" })

			// Without a witness, an open connection would delay the checks until the command has returned.
			stop()
			client.Wait()
			s.runScript("tomcat2", "nft delete table inet hostfw")
			s.waitVerifiedOn("tomcat2")
			s.waitStandbyReady()
			expect(s.run("tomcat1", switchover), notVerified, false)
			out, _ = s.try("tomcat1", "hactl validate")
			expect(out, portWarning, false)
		})
	}
}

func TestJoinNamesBlockedPorts(t *testing.T) {
	t.Parallel()
	f := newSystemdFixture(t, Options{OnlyBoot: true, Cold: true})
	f.copyPackagedFiles()
	f.runScript("tomcat2", "nft -f - <<EOF\n"+firewallRules+"EOF")
	joins := joinCommandPattern.FindAllStringSubmatch(f.runCommand("tomcat1", "hactl", "init", "--cluster", "idm", "--address", f.addr("tomcat1")), -1)
	for i, node := range []string{"tomcat2", "witness"} {
		out := f.runScript(node, joins[i][1]+" 2>&1")
		t.Log(out)
		if namesPort := strings.Contains(out, f.addr(node)+":7400"); namesPort != (node == "tomcat2") {
			t.Errorf("the output on %s names the port: %t", node, namesPort)
		}
	}
}
