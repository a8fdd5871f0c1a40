//go:build integration

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/manage/api"
)

const jobGroup = `
[[group]]
name = "job"
[[group.resource]]
name = "job"
type = "systemd"
unit = "job"
probe = [{ type = "process", pid_file = "/tmp/job.pid" }]
`

// newEscapeFixture starts a cold-standby cluster with the units of testdata/escape, whose processes escape from their cgroup.
func newEscapeFixture(t *testing.T, service string) *fixture {
	f := newSystemdFixture(t, Options{Service: service, Cold: true})
	for _, node := range members {
		for _, unit := range []string{"job.service", "box.service"} {
			f.must(f.System(node).CopyIn("testdata/escape/"+unit, "/etc/systemd/system/"+unit))
		}
		f.runScript(node, "systemctl daemon-reload && systemctl is-active systemd-logind")
	}
	return f
}

// applyWithTables applies the example's configuration with additional TOML tables.
func (f *fixture) applyWithTables(tables string) error {
	text, err := f.systemdConfig()
	f.must(err)
	f.must(f.System(Nodes[0]).WriteFile("/root/cluster.toml", []byte(text+tables), 0o644))
	_, err = f.Hactl(f.ctx, Nodes[0], "apply", "/root/cluster.toml")
	return err
}

func (f *fixture) groupStatus(name string) api.GroupStatus {
	st, _ := f.Status(f.ctx) // Callers poll.
	g, _ := st.FindGroup(name)
	return g
}

// jobNodes returns the members on which the process of job.service runs.
func (f *fixture) jobNodes() []string {
	return slices.DeleteFunc(slices.Clone(members), func(node string) bool {
		return f.runScript(node, "pgrep -fx 'sleep 100000' || true") == ""
	})
}

// A unit that calls su fails to start, with the cause and the remedy, and leaves no process behind (S2).
func TestSystemdUnitWithSuFailsToStart(t *testing.T) {
	t.Parallel()
	f := newEscapeFixture(t, "test")
	// Without ExecStop=, only had can stop the process.
	for _, node := range members {
		f.runScript(node, "sed -i /^ExecStop/d /etc/systemd/system/job.service && systemctl daemon-reload")
	}
	f.must(f.applyWithTables(jobGroup))
	f.eventually("the group has failed", func() (bool, string) {
		g := f.groupStatus("job")
		return g.BackingOff, fmt.Sprintf("%s on %s", g.State, g.Owner)
	})
	why := f.runScript(Nodes[0], "hactl why job || true")
	t.Log(why)
	if !strings.Contains(why, "session-") || !strings.Contains(why, "User=") {
		t.Error("hactl why lacks the cause or the remedy")
	}
	f.runScript(Nodes[0], "hactl group offline job --wait --yes")
	if nodes := f.jobNodes(); len(nodes) > 0 {
		t.Errorf("the service still runs on %v", nodes)
	}
}
