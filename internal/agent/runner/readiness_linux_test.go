package runner

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/base/fsutil"
	"hacluster/resources"
)

// apacheUnit is a stopped unit that starts Apache with the ServerRoot root.
type apacheUnit struct {
	*fakeDriver
	root string
}

func (u apacheUnit) CheckStart(context.Context) (resources.StartCheck, error) {
	return resources.StartCheck{Command: []string{"/usr/sbin/apachectl", "-d", u.root, "start"}}, nil
}

// A node on which the start has failed is ready again when the fingerprint changes.
func TestRepairOfApacheChangesTheFingerprint(t *testing.T) {
	root := t.TempDir()
	site := filepath.Join(root, "shop.conf")
	write(t, filepath.Join(root, "apache2.conf"), "IncludeOptional sh*.conf\n")
	write(t, site, "NoSuchDirective on\n")

	r := &Runner{ctx: t.Context(), cfg: Config{Resource: service(), Driver: apacheUnit{newFakeDriver(), root}}}
	seen := map[string]bool{}
	for _, change := range []func(){func() {}, func() { write(t, site, "ServerName shop\n") }, func() { os.Remove(site) }} {
		change()
		check, err := r.runStartCheck(fsutil.NewHangGuard())
		if err != nil || seen[check.fingerprint] {
			t.Fatalf("after %d changes: %+v, %v", len(seen), check, err)
		}
		seen[check.fingerprint] = true
	}
}
