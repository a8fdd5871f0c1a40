package identity

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A virus scanner has the file open for the first 100 ms.
func TestSetAsideWaitsForFileInUse(t *testing.T) {
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, identityFileName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	time.AfterFunc(100*time.Millisecond, func() { f.Close() })
	if err := SetAside(dir, filepath.Join(dir, "old")); err != nil {
		t.Error(err)
	}
}
