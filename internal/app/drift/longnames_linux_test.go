package drift

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"hacluster/internal/app/installation"
)

func TestLongKeyIsAbbreviated(t *testing.T) {
	key := strings.Repeat("k", 500_000)
	all := compareEntries(Difference{}, []Entry{{Key: key, Sum: "1"}}, []Entry{{Key: key, Sum: "2"}}, nil)
	if size := len(all[0].Key); size > maxReportedLength {
		t.Errorf("the key has %d bytes", size)
	}
}

func TestDirectoryWithLongPathIsSkipped(t *testing.T) {
	root, deep := t.TempDir(), strings.Repeat(strings.Repeat("d", 200)+"/", 15)+"a.jsp"
	if err := os.CopyFS(root, fstest.MapFS{"a.jsp": {}, deep: {}}); err != nil {
		t.Fatal(err)
	}
	r, found := reader{crowded: map[string]bool{}}, map[string]fs.FileInfo{}
	out := &reading{Inventory: Inventory{Skipped: map[string]bool{}}}
	r.listProgramFiles(out, installation.Installation{}, installation.Application{Source: root}, found, nil)
	if len(found) != 1 || found[filepath.Join(root, "a.jsp")] == nil || len(out.Skipped) != 1 {
		t.Errorf("found %d files, and skipped %d directories", len(found), len(out.Skipped))
	}
}
