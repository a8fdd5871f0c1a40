//go:build release

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"hacluster/internal/api"
)

const boxGroup = `
[[group]]
name = "box"
[[group.resource]]
name = "box"
type = "systemd"
unit = "box"
`

func TestSystemdApplyRefusesUncontainedUnits(t *testing.T) {
	beside(t)
	c := newEscapeFixture(t, "test")
	refused := func(tables, cause string) {
		t.Helper()
		err := c.applyWithTables(tables)
		t.Log(err)
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "cluster.toml:") {
			t.Errorf("apply returned %v, want a refusal with the line and %q", err, cause)
		}
	}
	c.runScript(Nodes[1], "systemctl start job")
	refused(jobGroup, "session-")
	if nodes := c.jobNodes(); len(nodes) != 1 {
		t.Errorf("the running service was not left alone: it runs on %v", nodes)
	}
	refused(boxGroup, "docker")
	c.must(c.applyWithTables(boxGroup + "exclusive = false\n"))
	refused(boxGroup, "docker")
}

func TestSystemdManualStartOnStandbyRaisesCriticalAlert(t *testing.T) {
	beside(t)
	c := newEscapeFixture(t, "tomcat")
	standby := OtherMember(c.readyOwner(c.ctx, t))

	var raised, resolved atomic.Bool
	var listener net.Listener
	c.must(c.Lab.Client().Do(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(c.Lab.Client().Addr(0).String(), "9000"))
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		var m struct {
			Severity, Node, Text string
			Over                 bool
		}
		if json.NewDecoder(req.Body).Decode(&m) == nil && m.Node == standby {
			t.Log(m.Text)
			resolved.CompareAndSwap(false, raised.Load() && m.Over)
			raised.CompareAndSwap(false, m.Severity == "critical")
		}
	})}
	go server.Serve(listener)
	defer server.Close()
	c.must(c.applyWithTables(fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n",
		listener.Addr())))

	c.runScript(standby, "CATALINA_BASE=/var/lib/tomcat10 CATALINA_PID=/tmp/manual.pid /usr/share/tomcat10/bin/startup.sh")
	c.eventually("a critical notification arrives", func() (bool, string) { return raised.Load(), "none" })
	t.Log(c.runScript(standby, "hactl status || true"))
	st, err := c.Status(c.ctx)
	c.must(err)
	g := st.Groups[0]
	if st.Health != api.HealthDegraded || g.HasReadyStandby() || len(g.Blocked) != 1 {
		t.Errorf("health %s, standbys %+v, blocked on %v", st.Health, g.Standbys, g.Blocked)
	}
	if g.Owner != OtherMember(standby) || g.State != api.GroupOnline {
		t.Errorf("the owner was disturbed: %s on %s", g.State, g.Owner)
	}

	c.runScript(standby, "kill $(cat /tmp/manual.pid)")
	c.must(c.WaitReady(c.ctx))
	c.eventually("the alert is resolved", func() (bool, string) { return resolved.Load(), "no notification" })
}

// A start script hides that another daemon runs the service. The group must not start on a second node.
func TestSystemdUnkillableServiceBlocksItsGroup(t *testing.T) {
	beside(t)
	c := newEscapeFixture(t, "test")
	for _, node := range Nodes[:2] {
		c.runScript(node, `echo 'systemd-run --unit=other testservice -listen :8099' >/srv/start.sh
			printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh /srv/start.sh\n' \
				>/etc/systemd/system/box.service
			systemctl daemon-reload`)
	}
	c.must(c.applyWithTables(boxGroup + `probe = [{ type = "tcp", port = 8099 }]` + "\n"))
	var g api.GroupStatus
	c.eventually("the group is blocked", func() (bool, string) {
		g = c.groupStatus("box")
		return len(g.Blocked) > 0, g.State
	})
	t.Log(c.runScript(g.Owner, "hactl status || true"))
	if g.Blocked[0] != g.Owner || c.runScript(OtherMember(g.Owner), "systemctl is-active other || true") == "active" {
		t.Errorf("the service was started on a second node: owner %s, blocked on %v", g.Owner, g.Blocked)
	}
}
