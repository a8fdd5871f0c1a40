package main

import (
	"context"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/backup"
)

func sampleBackup() backup.Backup {
	return backup.Backup{Cluster: "idm", ClusterID: "c1", Created: noon, HadVersion: "v2.0.0", ConfigVersion: 7,
		Config: `name = "idm"
[[notify]]
name = "ops"
type = "command"
command = ["/bin/true"]
secrets = { password = "/nonexistent/mail" }
[[group]]
name = "web"
resource = [{ name = "vip", type = "address", address = "10.0.0.5/24" }]
`,
		Offline: []cluster.OfflineItem{{Group: "web"}},
		Witness: cluster.WitnessLocation{URL: "https://s3.example.com/w", Region: "north"},
		Nodes: map[string]backup.Node{
			"first":  {Role: cluster.RoleMember, Addresses: []string{"127.0.0.1:1"}},
			"second": {Role: cluster.RoleMember},
			"w":      {Role: cluster.RoleWitness}}}
}

// newBackupFixture serves a cluster with the given name and ID, whose backup is sampleBackup.
func newBackupFixture(t *testing.T, w api.Backend, name, id string) *fixture {
	return &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1",
		View: func() api.View { return api.View{State: cluster.State{Cluster: name, ID: id}} },
		Backup: func(context.Context, string) (api.BackupResponse, error) {
			return api.BackupResponse{Backup: sampleBackup()}, nil
		}})}
}

func (m machine) write(t *testing.T, name, content string) (path string) {
	t.Helper()
	if err := os.WriteFile(m.path(name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	return m.path(name)
}

func encodeBackup(t *testing.T, b backup.Backup) string {
	t.Helper()
	data, err := backup.Encode(b)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestBackupReplacesOnlyItsPredecessor(t *testing.T) {
	d := newBackupFixture(t, healthyBackend(), "idm", "c1")
	want := encodeBackup(t, sampleBackup())
	older, foreign := sampleBackup(), sampleBackup()
	older.ConfigVersion, foreign.Cluster = 6, "shop"
	for existing, isReplaced := range map[string]bool{"": true, encodeBackup(t, older): true, want[:100]: true,
		encodeBackup(t, foreign): false, sampleBackup().Config: false} {
		m := machine{t.TempDir()}
		file := m.write(t, "backup", existing)
		expected := m.snapshot(t)
		if isReplaced {
			expected["backup"] = keyFileMode + want
		}
		code := d.hactl(testContext(t), "backup", file)
		if diff := cmp.Diff(expected, m.snapshot(t)); diff != "" || (code == exitOK) != isReplaced {
			t.Errorf("exit code %d: %s%s", code, d.Err, diff)
		}
		if isReplaced && !strings.Contains(d.Out.String(), "/nonexistent/mail") {
			t.Errorf("the secret file is not mentioned: %s", d.Out)
		}
	}
}

func TestStaleBackupNeverReplacesNewerBackup(t *testing.T) {
	d := &fixture{sock: apitest.Serve(t, healthyBackend(), api.Options{Node: "n1",
		Backup: func(context.Context, string) (api.BackupResponse, error) {
			return api.BackupResponse{Backup: sampleBackup(), Stale: true}, nil
		}})}
	for name, c := range map[string]struct {
		change     func(existing *backup.Backup)
		isReplaced bool
	}{
		"same content":          {func(b *backup.Backup) { b.HadVersion = "v1.9.0" }, true},
		"older configuration":   {func(b *backup.Backup) { b.ConfigVersion-- }, true},
		"newer configuration":   {func(b *backup.Backup) { b.ConfigVersion++ }, false},
		"other offline groups":  {func(b *backup.Backup) { b.Offline = nil }, false},
		"of a restored cluster": {func(b *backup.Backup) { b.ClusterID, b.ConfigVersion = "c2", 1 }, false},
	} {
		existing := sampleBackup()
		existing.Created = noon.Add(-time.Hour)
		c.change(&existing)
		m := machine{t.TempDir()}
		file := m.write(t, "backup", encodeBackup(t, existing))
		before := m.snapshot(t)
		code := d.hactl(testContext(t), "backup", file)
		if isReplaced := !cmp.Equal(before, m.snapshot(t)); isReplaced != c.isReplaced || (code == exitOK) != c.isReplaced {
			t.Errorf("%s: replaced is %v, exit code %d: %s", name, isReplaced, code, d.Err)
		}
	}
}

// freshRestoreArgs returns a command line for a machine that is not a node.
func (m machine) freshRestoreArgs(file string, more ...string) []string {
	return append([]string{"restore", file, "--dir", m.path("etc"), "--data-dir", m.path("data"), "--socket", m.path("had.sock")},
		more...)
}

func TestRefusedRestoreCreatesNoCluster(t *testing.T) {
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	content := encodeBackup(t, sampleBackup())
	valid := m.write(t, "valid", content)
	renamed := m.write(t, "renamed.toml", strings.Replace(sampleBackup().Config, `"web"`, `"www"`, 1))
	cases := map[string][]string{
		"is damaged: line":      m.freshRestoreArgs(m.write(t, "truncated", content[:200]), "--yes"),
		"hactl config apply":    m.freshRestoreArgs(renamed, "--yes"),
		"offline in the backup": m.freshRestoreArgs(valid, "--yes", "--cluster-toml", renamed),
		"w is a witness":        m.freshRestoreArgs(valid, "--yes", "--name", "w"),
		"--address":             m.freshRestoreArgs(valid, "--yes", "--name", "second"),
		"ask for confirmation":  m.freshRestoreArgs(valid),
		"witness set https://s3.example.com/w --region north": m.freshRestoreArgs(valid, "--dry-run"),
		"/nonexistent/mail is mis":                            m.freshRestoreArgs(valid, "--dry-run"),
	}
	before := m.snapshot(t)
	for want, args := range cases {
		d.hactl(testContext(t), args...)
		if diff := cmp.Diff(before, m.snapshot(t)); diff != "" || !strings.Contains(d.Err.String(), want) {
			t.Errorf("%v: want %q, got: %s%s", args, want, d.Err, diff)
		}
	}
}

func TestRestoreCreatesClusterOnlyOnce(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "windows" {
		t.Skip("this system cannot be a node")
	}
	m, d := machine{t.TempDir()}, newFixtureWithoutAgent()
	args := m.freshRestoreArgs(m.write(t, "backup", encodeBackup(t, sampleBackup())), "--yes")
	if code := d.hactl(testContext(t), args...); code != exitFailed || !strings.Contains(d.Err.String(), "had install --now") {
		t.Fatalf("without an agent: exit code %d: %s", code, d.Err)
	}
	n, err := config.LoadNode(m.path("etc/had.toml"))
	if err != nil || n.Name != "first" || cmp.Diff([]string{"127.0.0.1"}, n.Addresses) != "" {
		t.Fatalf("the node did not get the name and the address from the backup: %+v, %v", n, err)
	}
	before := m.snapshot(t)
	code := d.hactl(testContext(t), args...)
	if diff := cmp.Diff(before, m.snapshot(t)); code != exitUnreachable || diff != "" {
		t.Errorf("with a stopped agent: exit code %d: %s%s", code, d.Err, diff)
	}
}

func TestRestoreIntoRunningClusterNeedsConfirmationAndSameName(t *testing.T) {
	file := machine{t.TempDir()}.write(t, "backup", encodeBackup(t, sampleBackup()))
	for _, c := range []struct {
		cluster, flag string
		isRestored    bool
	}{{"idm", "--yes", true}, {"idm", "--wait", false}, {"idm", "--dry-run", false}, {"shop", "--yes", false}} {
		w := healthyBackend()
		w.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
			return api.Reply{Changes: []string{"a change"}, Version: 9}, nil
		}
		d := newBackupFixture(t, w, c.cluster, "c1")
		d.hactl(testContext(t), "restore", file, c.flag)
		isRestored := false
		for _, req := range w.Writes() {
			isRestored = isRestored || !req.Info().DryRun
		}
		if isRestored != c.isRestored {
			t.Errorf("%+v: %s%s", c, d.Out, d.Err)
		}
	}
}

func TestRestoreRefusesSecondClusterWithSameName(t *testing.T) {
	peer, m := startFirstNode(t), machine{t.TempDir()}
	b := sampleBackup()
	b.Nodes["second"] = backup.Node{Role: cluster.RoleMember, Addresses: []string{peer.addr}}
	ofOtherName := m.write(t, "other", encodeBackup(t, b))
	b.Cluster, b.Config = "prod", strings.Replace(b.Config, `"idm"`, `"prod"`, 1)
	file := m.write(t, "backup", encodeBackup(t, b))

	before, d := m.snapshot(t), newFixtureWithoutAgent()
	code := d.hactl(testContext(t), m.freshRestoreArgs(file, "--yes")...)
	if !cmp.Equal(before, m.snapshot(t)) || code != exitFailed || !strings.Contains(d.Err.String(), "hactl join") {
		t.Errorf("on a fresh machine: exit code %d: %s", code, d.Err)
	}

	for _, c := range []struct {
		file, name, id string
		wantCode       int
	}{
		{file, "prod", "c2", exitFailed},
		{file, "prod", b.ClusterID, exitFailed},
		{file, "prod", peer.cred.Identity.ClusterID, exitOK},
		{ofOtherName, "idm", "c2", exitOK},
	} {
		var views atomic.Int32
		d := &fixture{sock: apitest.Serve(t, healthyBackend(), api.Options{Node: "n1", View: func() api.View {
			if views.Add(1) <= 2 {
				return api.View{} // The first election is not over yet.
			}
			return api.View{State: cluster.State{Cluster: c.name, ID: c.id}}
		}})}
		if code := d.hactl(testContext(t), "restore", c.file, "--yes"); code != c.wantCode {
			t.Errorf("%+v: exit code %d: %s", c, code, d.Err)
		}
	}
}
