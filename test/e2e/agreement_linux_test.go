//go:build release

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
	"hacluster/test/lab"
)

// Each incident is staged in a new cluster with the default timing. The status, its JSON form, `hactl why`, the metrics
// and the notification must all describe it in the same way, and the receiver must get one alert and one resolution.
func TestAllOutputsAgreeOnIncident(t *testing.T) {
	onNodes := func(commands string, nodes ...string) func(*fixture) {
		return func(f *fixture) {
			for _, node := range nodes {
				f.runScript(node, commands)
			}
		}
	}
	signal := func(node string, send func(*lab.Node, int) error) func(*fixture) {
		return func(f *fixture) { f.must(f.signalService(node, send)) }
	}
	powerOff := func(nodes ...string) func(*fixture) {
		return func(f *fixture) {
			for _, node := range nodes {
				f.must(f.Lab.Node(node).PowerCut())
			}
		}
	}
	const dropIn = "/etc/systemd/system/tomcat10.service.d/20-license.conf"
	const breakStart = `printf '[Service]\nExecStart=\nExecStart=/bin/sh -c "echo the license has expired >&2; exit 1"\n' >` +
		dropIn + "; systemctl daemon-reload; systemctl kill --signal=KILL tomcat10 || true"
	const repairStart = "rm " + dropIn + "; systemctl daemon-reload"

	for _, c := range []struct {
		name          string
		cold          bool
		stage, repair func(*fixture)
		code          catalog.Code
		health        api.Health
		askOn         string
	}{
		{"paused owner", false,
			func(f *fixture) { f.must(f.Lab.Node("tomcat1").Pause()) },
			func(f *fixture) { f.must(f.Lab.Node("tomcat1").Resume()) },
			catalog.GroupFailedOver, api.HealthDegraded, "tomcat2"},
		{"lost quorum", false, powerOff("tomcat2", "witness"), powerOnNodes("tomcat2", "witness"),
			catalog.QuorumLost, api.HealthDown, "tomcat1"},
		{"failed start on the standby", false, onNodes(breakStart, "tomcat2"), onNodes(repairStart, "tomcat2"),
			catalog.StandbyFailed, api.HealthDegraded, "tomcat1"},
		{"hung service with a cold standby", true, signal("tomcat1", (*lab.Node).Freeze), signal("tomcat1", (*lab.Node).Thaw),
			catalog.GroupDown, api.HealthDown, "tomcat2"},
		{"hung service with a hot standby", false, signal("tomcat1", (*lab.Node).Freeze), signal("tomcat1", (*lab.Node).Thaw),
			catalog.GroupFailedOver, api.HealthDegraded, "tomcat2"},
		{"power failure of the owner", true, powerOff("tomcat1"), powerOnNodes("tomcat1"),
			catalog.GroupFailedOver, api.HealthDegraded, "tomcat2"},
		{"power failure of the witness", false, powerOff("witness"), powerOnNodes("witness"),
			catalog.NodeDown, api.HealthDegraded, "tomcat2"},
		{"database outage", false, onNodes("touch "+databaseDownFile, members...), onNodes("rm "+databaseDownFile, members...),
			catalog.GroupDown, api.HealthDown, "tomcat2"},
		{"manual stop", true, onNodes("systemctl stop tomcat10", "tomcat1"),
			onNodes("hactl resource online "+Group+"/tomcat", "tomcat1"),
			catalog.GroupDown, api.HealthDown, "tomcat2"},
		{"failed start on every node", true, onNodes(breakStart, "tomcat2", "tomcat1"),
			func(f *fixture) {
				onNodes(repairStart, members...)(f)
				f.hactlOnTomcat2("group", "online", Group)
				f.waitForStatus("the group is online", func(st api.Status) bool { return st.Groups[0].IsComplete() })
				// A repair that is made before the group leaves a node is not detected as a change.
				f.hactlOnTomcat2("group", "clear-failure", Group)
			},
			catalog.GroupDown, api.HealthDown, "tomcat2"},
		{"wrong probe", false,
			onNodes("hactl config show | sed 's/port = 8009/port = 8010/' >/root/c.toml && hactl apply --yes /root/c.toml", "tomcat2"),
			func(f *fixture) { f.hactlOnTomcat2("config", "rollback", "--yes") },
			catalog.ProbeNeverPassed, api.HealthDegraded, "tomcat2"},
		{"virtual IP used by another machine", false,
			func(f *fixture) { f.must(f.Lab.Client().AddAddr(f.VIP)) },
			func(f *fixture) { f.must(f.Lab.Client().DelAddr(f.VIP)) },
			catalog.VIPConflict, api.HealthDegraded, "tomcat2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newSystemdFixture(t, Options{Service: "test", Cold: c.cold, Metrics: true, SlowWaits: true})
			received := f.receiveNotifications()
			f.resetForIncident()

			c.stage(f)
			f.eventually("the alert has arrived", func() (bool, string) { return len(received()) > 0, "" })
			alert := received()[0]
			if alert.Code != c.code || alert.Resolved {
				t.Fatalf("got the alert %s, want %s:\n%s", alert.Code, c.code, alert.Text)
			}
			f.eventually("all outputs agree", func() (bool, string) {
				difference := f.findDisagreement(c.askOn, alert, c.health)
				return difference == "", difference
			})

			c.repair(f)
			f.eventually("the resolution has arrived", func() (bool, string) { return len(received()) > 1, "" })
			f.waitForStatus("the cluster is healthy", func(st api.Status) bool { return st.Health == api.HealthOK })
			f.eventually("the metrics no longer have the incident", func() (bool, string) { // They are cached briefly.
				return !strings.Contains(f.scrapeAll(), `had_incident{code="`+string(c.code)), ""
			})
			all := received()
			t.Logf("resolution:\n%s", all[1].Text)
			isResolution := all[1].Resolved && all[1].DedupKey == alert.DedupKey && strings.HasPrefix(all[1].Title, "[RESOLVED] ")
			if len(all) != 2 || !isResolution {
				t.Errorf("want one alert and its resolution, got %+v", all)
			}
		})
	}
}

// receiveNotifications adds a webhook on the client machine to the configuration. The returned function lists the
// messages that have arrived. It omits repetitions of a message, which a change of leader may cause.
func (f *fixture) receiveNotifications() func() []notify.Message {
	f.t.Helper()
	var mu sync.Mutex
	var received []notify.Message
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		var m notify.Message
		if err := json.NewDecoder(req.Body).Decode(&m); err != nil {
			f.t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		if !slices.ContainsFunc(received, func(o notify.Message) bool { return m.Event != 0 && o.Event == m.Event }) {
			received = append(received, m)
		}
	})}
	addr := net.JoinHostPort(f.Lab.Client().Addr(0).String(), "9000")
	var listener net.Listener
	f.must(f.Lab.Client().Do(func() (err error) {
		listener, err = net.Listen("tcp", addr)
		return err
	}))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	f.t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})

	config, err := f.systemdConfig()
	f.must(err)
	f.applyOnTomcat2(config + fmt.Sprintf("\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n", addr))
	f.mustBeReady()
	return func() []notify.Message {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(received)
	}
}

// scrapeAll returns the metrics of all nodes that respond.
func (f *fixture) scrapeAll() string {
	var all strings.Builder
	for _, node := range Nodes {
		out, _ := f.Lab.Client().Command(f.ctx, "curl", "-s", "-m", "1", "http://"+f.addr(node)+":"+metricsPort+"/metrics").Output()
		all.Write(out)
	}
	return all.String()
}

// findDisagreement compares the outputs on a node with an alert. It returns the first difference, or logs the outputs
// and returns "".
func (f *fixture) findDisagreement(node string, alert notify.Message, health api.Health) string {
	// The exit code of `hactl status` is not 0 during an incident.
	encoded, _ := f.hactlOn(f.ctx, node, "status", "-o", "json")
	status, _ := f.hactlOn(f.ctx, node, "status")
	why, _ := f.hactlOn(f.ctx, node, "why", Group)
	var st api.Status
	if err := json.Unmarshal([]byte(encoded), &st); err != nil {
		return err.Error()
	}
	in, found := st.FindIncident(alert.Code)
	switch {
	case !found || st.Health != health:
		return "the status lacks the incident or has another health:\n" + status
	case in.ID != alert.ID || in.Severity != alert.Severity || in.Subject != alert.Subject:
		return fmt.Sprintf("the status has %+v, but the alert has %+v", in, alert.Description)
	}
	prefix := fmt.Sprintf("[%s] %s: ", strings.ToUpper(string(in.Severity)), st.Cluster)
	if !strings.HasPrefix(alert.Title, prefix) || !strings.HasSuffix(alert.Title, alert.Summary) {
		return fmt.Sprintf("the title of the alert is %q, want %q and %q", alert.Title, prefix, alert.Summary)
	}
	for _, output := range []string{status, why} {
		answer, _, _ := strings.Cut(output, "\n")
		if isDown := strings.Contains(answer, "DOWN"); isDown != (health == api.HealthDown) {
			return "the first line does not say whether users are served:\n" + output
		}
		if !strings.Contains(output, string(in.Code)) {
			return fmt.Sprintf("%q is missing from:\n%s", in.Code, output)
		}
	}
	metrics := f.scrapeAll()
	for _, in := range st.Incidents {
		sample := fmt.Sprintf("had_incident{code=%q,group=%q,name=%q,node=%q,resource=%q,severity=%q} 1", in.Code,
			in.Subject.Group, in.Subject.Name, in.Subject.Node, in.Subject.Resource, in.Severity)
		if !strings.Contains(metrics, sample) {
			return "the metrics lack " + sample
		}
	}
	if n := strings.Count(metrics, "\nhad_incident{"); n != len(st.Incidents) {
		return fmt.Sprintf("the metrics have %d incidents, but the status has %d", n, len(st.Incidents))
	}
	f.t.Logf("alert:\n%s\n$ hactl status\n%s\n$ hactl why %s\n%s", alert.Text, status, Group, why)
	return ""
}
