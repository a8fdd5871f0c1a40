//go:build integration

package agent

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/api"
	"hacluster/internal/backup"
	"hacluster/internal/cluster"
	"hacluster/internal/lifecycle"
)

// A backup is the only way from one format of the data directory to the next. A cluster that ran commit 56b052ec has
// written this file, so it must never be regenerated.
func TestBackupOfEarlierBuildIsRestored(t *testing.T) {
	t.Parallel()
	const file = "../backup/testdata/56b052ec/plain.backup"
	c := startCluster(t, "tomcat1")
	node := c.leader()
	content, err := os.ReadFile(file)
	node.must(err)
	saved, err := backup.Decode(bytes.NewReader(content))
	node.must(err)

	restore, err := lifecycle.NewRestore(saved, file, "")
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
