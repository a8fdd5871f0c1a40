//go:build release

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/backup"
)

// offlineGroupConfig has a group that leaves a file behind if it starts even briefly. It names a node that has not joined
// when the backup is restored.
const offlineGroupConfig = `
[[group]]
name = "batch"
preferred_owners = ["tomcat2"]

[[group.resource]]
name = "job"
type = "process"
command = ["/bin/sh", "-c", "touch /root/batch-started; exec sleep infinity"]
`

// restoreJoinCommand matches a command that hactl restore prints, and captures the node on which to run it.
var restoreJoinCommand = regexp.MustCompile(`hactl join .* --name (\S+)`)

// This test follows docs/operate/backup.md with the Debian package: it makes a backup, restores it into the running
// cluster, wipes all nodes, and restores it as a new cluster.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	bin, err := buildPrograms() // The package does not contain the test service.
	if err != nil {
		t.Fatal(err)
	}
	f := newSystemdFixture(t, Options{Timing: *timingFlag, Service: "test", Bin: bin, Package: buildPackage(t, ".", "2.0.0").file})
	const file = "/root/idm.backup"
	run := func(node, script string) string { return f.runCommand(node, "sh", "-ec", "cd /root; "+script) }
	refused := func(want, node, script string) {
		t.Helper()
		out, err := f.Shell(f.ctx, node, "sh", "-ec", "cd /root; "+script)
		t.Logf("%s: %s\n%s", node, script, out)
		if err == nil || !strings.Contains(unwrapLines(out), want) {
			t.Fatalf("got %v, want an error with %q", err, want)
		}
	}
	wipe := func(node string) { run(node, "systemctl stop had; rm -rf /etc/had /var/lib/had") }

	run("tomcat1", "printf %s "+shellQuote(offlineGroupConfig)+" >>cluster.toml; hactl apply cluster.toml --wait")
	run("tomcat1", "hactl group offline batch --yes --wait; hactl user add anna --role operator; "+
		"echo a-long-password | hactl user passwd anna; hactl user add ben; hactl backup "+file)
	run("tomcat2", "hactl backup "+file) // One of the two members is not the leader.
	refused("run the command on a member", "witness", "hactl backup "+file)
	original := f.readBackup("tomcat1", file)
	caBefore := run("tomcat1", "cat /etc/had/tls/ca.crt")

	// A restore into the running cluster undoes changes, but does not bring back a revoked certificate.
	run("tomcat1", "hactl group online batch --wait; hactl user remove ben --yes")
	since := time.Now()
	run("tomcat1", "hactl restore "+file+" --yes --wait")
	f.expectSameBackup(original, "tomcat1")
	asUser := func(name string) string {
		return fmt.Sprintf("hactl --cert %s.pem --server %s user list", name, f.addr("tomcat2"))
	}
	run("tomcat1", asUser("anna"))
	refused("rejected the client certificate", "tomcat1", asUser("ben"))
	if out := run("tomcat1", "hactl restore "+file); !strings.Contains(out, "no changes") {
		t.Errorf("a repeated restore changed something: %s", out)
	}
	for _, node := range members {
		run(node, "rm -f batch-started")
	}

	wipe("tomcat1")
	refused("tomcat2 responds at", "tomcat1", "hactl restore "+file+" --yes")
	f.expectNoSplitBrain(since)
	wipe("tomcat2")
	f.eventually("the last node makes a backup without quorum", func() (bool, string) {
		out, err := f.Shell(f.ctx, "witness", "hactl", "backup", file)
		return err == nil && strings.Contains(out, "no leader"), out
	})
	f.expectSameBackup(original, "witness")
	wipe("witness")

	// A machine that does not respond on the cluster port still has the virtual IP.
	stray := fmt.Sprintf("%s dev $(ip -o addr show to %s | awk '{print $2}')", f.VIP, f.addr("witness"))
	run("witness", "ip addr add "+stray)
	refused("is already in use", "tomcat1", "hactl restore "+file+" --yes")
	refused("nothing to back up", "tomcat1", "hactl backup "+file)
	run("witness", "ip addr del "+stray)
	wipe("tomcat1")

	since = time.Now()
	out := run("tomcat1", "hactl restore "+file+" --yes --wait")
	t.Logf("FIGURE the restored group is online on one node after %s", time.Since(since).Round(time.Millisecond))
	joins := restoreJoinCommand.FindAllStringSubmatch(out, -1)
	if len(joins) != 2 {
		t.Fatalf("got %d join commands, want 2", len(joins))
	}
	for _, join := range joins {
		run(join[1], join[0])
	}
	f.waitVoters(3)
	f.eventually("the group moves to the other member", func() (bool, string) {
		_, err := f.Hactl(f.ctx, "tomcat1", "switchover", f.mainGroupName(), "--to", "tomcat2", "--wait")
		return err == nil, fmt.Sprint(err)
	})
	f.expectNoSplitBrain(since)
	for _, e := range f.events("tomcat1") {
		if e.Group == "batch" && e.Kind == string(cluster.CmdAssign) {
			t.Errorf("the offline group got an owner: %+v", e)
		}
	}
	for _, node := range members {
		run(node, "test ! -e batch-started")
	}
	restored := f.expectSameBackup(original, "tomcat2")
	if restored.ClusterID == original.ClusterID || run("tomcat1", "cat /etc/had/tls/ca.crt") == caBefore {
		t.Error("the new cluster has the ID or the CA of the original cluster")
	}
	refused("hactl user renew", "tomcat1", asUser("anna"))
	run("tomcat1", "hactl user renew anna; "+asUser("anna"))
	f.expectSameBackup(original, "tomcat1") // The new certificate has changed neither the role nor the password.
}

func (f *fixture) readBackup(node, file string) backup.Backup {
	f.t.Helper()
	b, err := backup.Decode(strings.NewReader(f.runScript(node, "cat "+file)))
	f.must(err)
	return b
}

// expectSameBackup makes another backup on a node, checks that it has the same settings as want, and returns it.
func (f *fixture) expectSameBackup(want backup.Backup, node string) backup.Backup {
	f.t.Helper()
	// While the leadership moves away from the owner, hactl refuses to replace an earlier backup.
	f.eventually("the backup is written", func() (bool, string) {
		out, err := f.System(node).Exec(f.ctx, "hactl", "backup", "/root/latest.backup").CombinedOutput()
		return err == nil, string(out)
	})
	got := f.readBackup(node, "/root/latest.backup")
	want.ClusterID, want.Created, want.ConfigVersion = got.ClusterID, got.Created, got.ConfigVersion
	want.HadVersion = got.HadVersion
	if diff := cmp.Diff(want, got); diff != "" {
		f.t.Errorf("the cluster differs from its backup:\n%s", diff)
	}
	return got
}
