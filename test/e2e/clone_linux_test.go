//go:build release

package e2e

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// cloneMachine is the host name of the copy.
const cloneMachine = "testvm"

// bootClone copies the files of a running node to the spare machine, and starts had there.
func (s *shopSite) bootClone(node string) {
	s.t.Helper()
	image, err := s.System(node).Exec(s.ctx, "sh", "-c", "tar c --warning=none -C / etc/had var/lib/had etc/systemd/system "+
		"etc/group etc/tomcat10 etc/default/tomcat10 var/lib/tomcat10 srv usr/local/bin; test $? -le 1").Output()
	s.must(err)
	s.systems[cloneMachine], err = s.Lab.Node(cloneMachine).BootSystemd(s.ctx, s.baseImage)
	s.must(err)
	unpack := s.System(cloneMachine).Exec(s.ctx, "tar", "x", "-C", "/")
	unpack.Stdin = bytes.NewReader(image)
	s.must(unpack.Run())
	s.run(cloneMachine, "systemctl daemon-reload && systemctl start --no-block had")
}

// expectCloneIdle checks that the copy has not started Tomcat since it booted, and does not have the virtual IP.
func (s *shopSite) expectCloneIdle() {
	s.t.Helper()
	if started := s.run(cloneMachine, "systemctl show --value -p ExecMainPID "+TomcatUnit); strings.TrimSpace(started) != "0" {
		s.t.Error("the copy has started Tomcat")
	}
	if strings.Contains(s.run(cloneMachine, "ip -o addr"), s.VIP.String()) {
		s.t.Error("the copy has the virtual IP")
	}
}

// An administrator clones the owner for a test, with another host name and address. Later the owner loses power.
func TestCloneOfOwnerNeverServes(t *testing.T) {
	for name, noWitness := range map[string]bool{"witness": false, "two-nodes": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShopSite(t, shopOptions{NoWitness: noWitness, SpareMachine: cloneMachine})
			owner, standby := members[0], members[1]
			s.bootClone(owner)

			alert := s.waitAlert(catalog.DuplicateNode, time.Minute)
			t.Logf("alert: %+v", alert.Description)
			for _, machine := range []string{owner, cloneMachine} {
				if want := fmt.Sprintf("%s (%s)", machine, s.addr(machine)); !strings.Contains(fmt.Sprint(alert.Description), want) {
					t.Errorf("the alert does not name %s", want)
				}
			}
			s.expectView(s.viewOf(1))
			s.expectCloneIdle()

			// Without a witness, the standby cannot take over by itself.
			s.must(s.Lab.Node(owner).PowerCut())
			if !noWitness {
				s.expectView(s.viewOf(1))
				s.expectCloneIdle()
				if _, err := s.viewAt(s.addr(standby)); err != nil {
					t.Fatalf("the standby does not serve: %v", err)
				}
			}

			// The copy remembers, although the original is off.
			s.try(cloneMachine, "systemctl restart had")
			s.within(time.Minute, "had has stopped on the copy", func() (bool, string) {
				state, _ := s.Shell(s.ctx, cloneMachine, "systemctl", "is-active", AgentUnit)
				return state == "failed", state
			})
			s.expectCloneIdle()
			status, _ := s.try(cloneMachine, "hactl status")
			if status = unwrapLines(status); !strings.Contains(status, "Is this machine a copy") || !strings.Contains(status, "`had uninstall`") {
				t.Error("the status on the copy does not explain the situation")
			}
			if out := s.run(cloneMachine, "had uninstall"); strings.Contains(out, "hactl node remove") {
				t.Error("had uninstall on the copy advises removing the real node")
			}

			s.must(s.powerOnSystemdNode(s.ctx, owner))
			s.waitStandbyReady()
			s.expectView(s.viewOf(1))
		})
	}
}
