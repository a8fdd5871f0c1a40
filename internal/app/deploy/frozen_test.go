//go:build linux

package deploy

import (
	"testing"

	"hacluster/test/frozen"
)

// After a package upgrade, an older agent can start a newer program for a job.
func TestFrozenFormats(t *testing.T) {
	frozen.JSON[manifest](t, "deploy-manifest")
	frozen.JSON[Job](t, "deploy-job")
	frozen.JSON[SyncRecord](t, "deploy-sync-record")
}
