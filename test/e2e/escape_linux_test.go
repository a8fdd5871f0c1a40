//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/api"
)

type escapeCluster struct{ fixture }

const jobGroup = `
[[group]]
name = "job"
[[group.resource]]
name = "job"
type = "systemd"
unit = "job"
probe = [{ type = "process", pid_file = "/tmp/job.pid" }]
`

func newEscapeFixture(t *testing.T, service string) *escapeCluster {
	cluster, ctx := startSystemdTestCluster(t, Options{Service: service, Cold: true})
	c := &escapeCluster{fixture{cluster, t, ctx}}
	for _, node := range Nodes[:2] {
		for _, unit := range []string{"job.service", "box.service"} {
			c.must(c.System(node).CopyIn("testdata/escape/"+unit, "/etc/systemd/system/"+unit))
		}
		c.runScript(node, "systemctl daemon-reload && systemctl is-active systemd-logind")
	}
	return c
}

func (c *escapeCluster) runScript(node, commands string) string {
	c.t.Helper()
	out, err := c.Shell(c.ctx, node, "sh", "-c", commands)
	c.must(err)
	return out
}

// applyWithTables applies the example's configuration with additional TOML tables.
func (c *escapeCluster) applyWithTables(tables string) error {
	text, err := c.systemdConfig()
	c.must(err)
	c.must(c.System(Nodes[0]).WriteFile("/root/cluster.toml", []byte(text+tables), 0o644))
	_, err = c.Hactl(c.ctx, Nodes[0], "apply", "/root/cluster.toml")
	return err
}

func (c *escapeCluster) groupStatus(name string) api.GroupStatus {
	st, _ := c.Status(c.ctx) // Callers poll.
	g, _ := st.FindGroup(name)
	return g
}

// jobNodes returns the members on which the process of job.service runs.
func (c *escapeCluster) jobNodes() []string {
	return slices.DeleteFunc(slices.Clone(Nodes[:2]), func(node string) bool {
		return c.runScript(node, "pgrep -fx 'sleep 100000' || true") == ""
	})
}

// A unit that calls su fails to start, with the cause and the remedy, and leaves no process behind (S2).
func TestSystemdUnitWithSuFailsToStart(t *testing.T) {
	beside(t)
	c := newEscapeFixture(t, "test")
	// Without ExecStop=, only had can stop the process.
	for _, node := range Nodes[:2] {
		c.runScript(node, "sed -i /^ExecStop/d /etc/systemd/system/job.service && systemctl daemon-reload")
	}
	c.must(c.applyWithTables(jobGroup))
	c.eventually("the group has failed", func() (bool, string) {
		g := c.groupStatus("job")
		return g.GaveUp, fmt.Sprintf("%s on %s", g.State, g.Owner)
	})
	why := c.runScript(Nodes[0], "hactl why job || true")
	t.Log(why)
	if !strings.Contains(why, "session-") || !strings.Contains(why, "User=") {
		t.Error("hactl why lacks the cause or the remedy")
	}
	c.runScript(Nodes[0], "hactl group offline job --wait")
	if nodes := c.jobNodes(); len(nodes) > 0 {
		t.Errorf("the service still runs on %v", nodes)
	}
}
