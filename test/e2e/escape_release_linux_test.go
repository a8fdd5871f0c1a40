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

	"hacluster/internal/manage/api"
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
	t.Parallel()
	f := newEscapeFixture(t, "test")
	refused := func(tables, cause string) {
		t.Helper()
		err := f.applyWithTables(tables)
		t.Log(err)
		if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "cluster.toml:") {
			t.Errorf("apply returned %v, want a refusal with the line and %q", err, cause)
		}
	}
	f.runScript(Nodes[1], "systemctl start job")
	refused(jobGroup, "session-")
	if nodes := f.jobNodes(); len(nodes) != 1 {
		t.Errorf("the running service was not left alone: it runs on %v", nodes)
	}
	refused(boxGroup, "docker")
	f.must(f.applyWithTables(boxGroup + "exclusive = false\n"))
	refused(boxGroup, "docker")
}

func TestSystemdManualStartOnStandbyRaisesCriticalAlert(t *testing.T) {
	t.Parallel()
	f := newEscapeFixture(t, "tomcat")
	standby := OtherMember(f.readyOwner(f.ctx, t))

	var raised, resolved atomic.Bool
	var listener net.Listener
	f.must(f.Lab.Client().Do(func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(f.Lab.Client().Addr(0).String(), "9000"))
		return err
	}))
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		var m struct {
			Severity, Text string
			Subject        struct{ Node string }
			Resolved       bool
		}
		if json.NewDecoder(req.Body).Decode(&m) == nil && m.Subject.Node == standby {
			t.Log(m.Text)
			resolved.CompareAndSwap(false, raised.Load() && m.Resolved)
			raised.CompareAndSwap(false, m.Severity == "critical")
		}
	})}
	go server.Serve(listener)
	defer server.Close()
	f.must(f.applyWithTables(fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n",
		listener.Addr())))

	f.runScript(standby, "CATALINA_BASE=/var/lib/tomcat10 CATALINA_PID=/tmp/manual.pid /usr/share/tomcat10/bin/startup.sh")
	f.eventually("a critical notification arrives", func() (bool, string) { return raised.Load(), "none" })
	t.Log(f.runScript(standby, "hactl status || true"))
	st, err := f.Status(f.ctx)
	f.must(err)
	g := st.Groups[0]
	if st.Health != api.HealthDegraded || g.HasReadyStandby() || len(g.Blocked) != 1 {
		t.Errorf("health %s, standbys %+v, blocked on %v", st.Health, g.Standbys, g.Blocked)
	}
	if g.Owner != OtherMember(standby) || g.State != api.GroupOnline {
		t.Errorf("the owner was disturbed: %s on %s", g.State, g.Owner)
	}

	f.runScript(standby, "kill $(cat /tmp/manual.pid)")
	f.mustBeReady()
	f.eventually("the alert is resolved", func() (bool, string) { return resolved.Load(), "no notification" })
}

// A start script hides that another daemon runs the service. The group must not start on a second node.
func TestSystemdUnkillableServiceBlocksItsGroup(t *testing.T) {
	t.Parallel()
	f := newEscapeFixture(t, "test")
	for _, node := range members {
		f.runScript(node, `echo 'systemd-run --unit=other testservice -listen :8099' >/srv/start.sh
			printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh /srv/start.sh\n' \
				>/etc/systemd/system/box.service
			systemctl daemon-reload`)
	}
	f.must(f.applyWithTables(boxGroup + `probe = [{ type = "tcp", port = 8099 }]` + "\n"))
	var g api.GroupStatus
	f.eventually("the group is blocked", func() (bool, string) {
		g = f.groupStatus("box")
		return len(g.Blocked) > 0, g.State
	})
	t.Log(f.runScript(g.Owner, "hactl status || true"))
	if g.Blocked[0] != g.Owner || f.runScript(OtherMember(g.Owner), "systemctl is-active other || true") == "active" {
		t.Errorf("the service was started on a second node: owner %s, blocked on %v", g.Owner, g.Blocked)
	}
}
