//go:build integration

package agent

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// startConsoleCluster starts the members a and b, each with a console, and the witness w.
func startConsoleCluster(t *testing.T) *testCluster {
	return startClusterWith(t, func(m *testNode) {
		if m.cfg.Role != cluster.RoleWitness {
			m.cfg.Console.Listen = []string{m.cfg.Addresses[0] + ":7403"}
		}
	}, "a", "b", "w")
}

func (m *testNode) consoleURL() string { return "https://" + m.cfg.Console.Listen[0] }

func (m *testNode) consoleLink() string {
	link, err := m.client.Console(m.c.t.Context())
	m.must(err)
	return link.URLs[0]
}

// A consoleSession is what a browser has after a sign-in, and what a thief would copy.
type consoleSession struct {
	cookie string
	Key    string
}

func (m *testNode) signIn() (s consoleSession) {
	_, token, _ := strings.Cut(m.consoleLink(), "#")
	_, body := s.call(m, "POST", "/session", token)
	m.must(json.Unmarshal([]byte(body), &s))
	return s
}

// call sends a request to the console of a member. The session keeps its first cookie.
func (s *consoleSession) call(m *testNode, method, path, body string) (status int, response string) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	m.c.waitFor("the console of "+m.name+" responds", func() error {
		req, err := http.NewRequest(method, m.consoleURL()+path, strings.NewReader(body))
		m.must(err)
		req.Header = http.Header{"Cookie": {s.cookie}, "Had-Key": {s.Key}}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if cookies := resp.Cookies(); s.cookie == "" && len(cookies) > 0 {
			s.cookie = cookies[0].Name + "=" + cookies[0].Value
		}
		text, err := io.ReadAll(resp.Body)
		status, response = resp.StatusCode, string(text)
		return err
	})
	return status, response
}

func (s *consoleSession) waitForStatus(m *testNode, want int) {
	m.c.t.Helper()
	m.c.waitFor(fmt.Sprint(m.name, " responds with ", want), func() error {
		if status, body := s.call(m, "GET", "/v1/version", ""); status != want {
			return fmt.Errorf("%d %s", status, body)
		}
		return nil
	})
}

func TestSignOutReachesEveryMemberAndSurvivesRestart(t *testing.T) {
	t.Parallel()
	c := startConsoleCluster(t)
	a, b := c.nodes["a"], c.nodes["b"]
	kept := a.signIn()

	// One of the two members is not the leader.
	var ended []consoleSession
	for _, m := range []*testNode{a, b} {
		s := a.signIn()
		s.waitForStatus(b, http.StatusOK)
		s.call(m, "DELETE", "/session", "")
		s.waitForStatus(c.nodes[otherMember(m.name)], http.StatusUnauthorized)
		ended = append(ended, s)
	}

	a.stop()
	a.start()
	kept.waitForStatus(a, http.StatusOK)
	for _, s := range ended {
		if status, _ := s.call(a, "GET", "/v1/version", ""); status != http.StatusUnauthorized {
			t.Errorf("after a restart of the agent: %d", status)
		}
	}

	b.stop()
	c.nodes["w"].stop()
	if _, body := kept.call(a, "DELETE", "/session", ""); !strings.Contains(body, "signed out only on a") {
		t.Errorf("without quorum: %s", body)
	}
	kept.waitForStatus(a, http.StatusUnauthorized)
}

// secretsConfig returns a configuration whose versions differ only in hidden values. An empty token is left out.
func (c *testCluster) secretsConfig(password, token string) string {
	text := c.webConfig("") + fmt.Sprintf("env = { DB_PASSWORD = %q }\n", password)
	if token != "" {
		text += fmt.Sprintf("[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://127.0.0.1:9/%s\"\nheader = { X-Team = %[1]q }\n", token)
	}
	return text
}

func TestConsoleAppliesSecretsOfLoadedVersion(t *testing.T) {
	t.Parallel()
	c := startConsoleCluster(t)
	a, good := c.nodes["a"], c.secretsConfig("correct", "first")
	s := a.signIn()
	c.mustWrite(api.ApplyRequest{Config: good})
	masked, _ := config.HideSecrets(good)
	request, err := json.Marshal(api.ApplyRequest{Config: masked})
	a.must(err)

	for _, bad := range []string{c.secretsConfig("typo", "first"), c.secretsConfig("correct", "typo"), c.secretsConfig("correct", "")} {
		c.mustWrite(api.ApplyRequest{Config: bad})
		c.waitFor("the rollback is applied", func() error {
			if _, body := s.call(a, "POST", "/config/1", string(request)); c.state().ConfigText != good {
				return fmt.Errorf("%s", body)
			}
			return nil
		})
	}
}

// hotConfig returns a group whose service runs on both members and writes its process ID to a file. The
// service exits with the test.
func (c *testCluster) hotConfig() string {
	return c.webConfig(`standby = "hot"`) + fmt.Sprintf(`[[group.resource]]
name = "hot"
type = "process"
run_on = "every-node"
command = ["/bin/sh", "-c", "echo $$ >%s/pid-$HAD_NODE; while [ -d %[1]s ]; do sleep 0.05; done"]
`, c.dir)
}

// killHotService applies hotConfig, and kills the service on the owner when the standby is ready. It returns the status of the
// group after the failover.
func (c *testCluster) killHotService() (g api.GroupStatus) {
	c.mustWrite(api.ApplyRequest{Config: c.hotConfig()})
	owner := c.waitOnline("", 0).node
	waitForGroup := func(what string, ok func() bool) {
		c.waitFor(what, func() error {
			st, err := c.nodes["a"].client.Status(c.t.Context())
			if g = webStatus(st); err != nil || !ok() {
				return fmt.Errorf("%+v (%v)", g, err)
			}
			return nil
		})
	}
	var pid int
	waitForGroup("the standby is ready", func() bool {
		text, _ := os.ReadFile(filepath.Join(c.dir, "pid-"+owner))
		fmt.Sscan(string(text), &pid)
		return pid > 0 && g.HasReadyStandby() && g.Uptime != nil
	})

	c.kill(pid)
	c.waitOnline(otherMember(owner), 0)
	waitForGroup("the outage is recorded", func() bool { return g.LastOutage != nil })
	return g
}

func TestFailoverToHotStandbyIsAnOutage(t *testing.T) {
	t.Parallel()
	g := startCluster(t, "a", "b", "w").killHotService()
	if u := g.Uptime; u.Count == 0 || u.Percent == 100 || u.Unplanned <= 0 || g.LastOutage.Downtime <= 0 {
		t.Errorf("the history is %+v, and the last outage is %+v", u, g.LastOutage)
	}
}

func TestEventsNameRequesterAndSubject(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	c.mustWrite(api.MaintenanceRequest{Group: "web"})
	c.mustWrite(api.PauseRequest{Node: "a"})

	events, err := c.nodes["a"].client.Events(t.Context(), 0)
	c.nodes["a"].must(err)
	var hasSubject, hasName bool
	for _, e := range events {
		hasSubject = hasSubject || e.Reason.Message.Code == catalog.MaintenanceStarted && e.Group == "web"
		hasName = hasName || e.Kind == string(cluster.CmdAdmin) && strings.Contains(e.Reason.Message.String(), "root on a")
	}
	if !hasSubject || !hasName {
		t.Errorf("maintenance mode has a subject: %v. The request has a name: %v", hasSubject, hasName)
	}
}
