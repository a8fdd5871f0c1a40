package deployer

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/installation"
)

func TestArchiveIsIdentifiedByItsCurrentContent(t *testing.T) {
	dir := t.TempDir()
	war := filepath.Join(dir, "shop##1.war")
	in := installation.Installation{Applications: []installation.Application{
		{Source: war, Form: installation.FormWAR},
		{Source: filepath.Join(dir, "missing.war"), Form: installation.FormWAR},
	}}

	var found []archiveFile
	for _, content := range []string{"old", "repaired"} {
		if err := os.WriteFile(war, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		found = hashArchives(t.Context(), in)
		if len(found) != 1 || found[0].SHA256 != fmt.Sprintf("%x", sha256.Sum256([]byte(content))) {
			t.Fatalf("%s: got %+v", content, found)
		}
	}

	for change, want := range map[deploy.Change]bool{
		{Path: war}: true,
		{Path: filepath.Join(dir, "shop##2.war"), IsApplication: true}: true,
		{Path: filepath.Join(dir, "forum.war"), IsApplication: true}:   false,
	} {
		if got := found[0].isReplacedBy(change); got != want {
			t.Errorf("replaced by %+v: %t", change, got)
		}
	}
}
