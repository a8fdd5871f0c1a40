//go:build integration

package agent

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/backup"
	"hacluster/internal/manage/lifecycle"
)

// readEarlierBackup reads a file that a cluster has written while it ran commit 56b052ec. A backup is the only way from one
// format of the data directory to the next, so these files must never be regenerated.
func readEarlierBackup(t *testing.T, name string) backup.Backup {
	t.Helper()
	content, err := os.ReadFile("../manage/backup/testdata/56b052ec/" + name)
	if err != nil {
		t.Fatal(err)
	}
	saved, err := backup.Decode(bytes.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	return saved
}

func TestBackupOfEarlierBuildIsRestored(t *testing.T) {
	t.Parallel()
	checkRestores(t, readEarlierBackup(t, "plain.backup"), "")
}

func TestBackupWithRemovedKeyIsRestoredAfterCorrection(t *testing.T) {
	t.Parallel()
	saved := readEarlierBackup(t, "fence-policy.backup")
	_, err := lifecycle.NewRestore(saved, "lab.backup", "")
	if err == nil {
		t.Fatal("the removed key was accepted")
	}
	wantRefusal(t, err, api.CodeInvalid, "lab.backup", "--cluster-toml")
	details := api.AsError(err).Details
	if len(details) != 1 || !strings.Contains(details[0], ":2: fence_policy") || !strings.Contains(details[0], "Delete the line") {
		t.Fatalf("the error does not say what to write: %q", details)
	}

	corrected := filepath.Join(t.TempDir(), "restored.toml")
	lines := slices.Delete(strings.Split(saved.Config, "\n"), 1, 2)
	if err := os.WriteFile(corrected, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	checkRestores(t, saved, corrected)
}

// checkRestores restores a backup into a new cluster. replacement is the value of --cluster-toml.
func checkRestores(t *testing.T, saved backup.Backup, replacement string) {
	t.Helper()
	c := startCluster(t, "tomcat1")
	node := c.leader()
	restore, err := lifecycle.NewRestore(saved, "lab.backup", replacement)
	node.must(err)
	node.must(restore.SetTarget(t.Context(), c.state()))
	c.mustWrite(api.RestoreRequest{Backup: restore.Backup})
	c.waitFor("the restored group is online", func() error {
		st, err := node.client.Status(t.Context())
		if state := webStatus(st).State; err == nil && state != api.GroupOnline {
			return fmt.Errorf("the group is %s", state)
		}
		return err
	})

	st := c.state()
	if diff := cmp.Diff([]cluster.OfflineItem{{Group: "batch"}}, st.OfflineItems()); diff != "" {
		t.Error(diff)
	}
	if anna := st.Users["anna"]; anna.Role != "operator" || anna.Password == "" || anna.Password != saved.Users["anna"].Password {
		t.Errorf("the restored user is %+v", anna)
	}
}
