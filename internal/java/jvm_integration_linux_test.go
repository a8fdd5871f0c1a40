//go:build integration

package java

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// The user of a JVM can point its /tmp at a directory that only root can write to.
func TestAttachFileRespectsUserPermissions(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root could make one")
	}
	process, other := t.TempDir(), t.TempDir()
	root := filepath.Join(process, "root")
	if err := errors.Join(os.Chown(process, 1, 1), os.Mkdir(root, 0o755),
		os.Symlink(other, filepath.Join(root, "tmp"))); err != nil {
		t.Fatal(err)
	}
	for mode, want := range map[os.FileMode]int{0o755: 0, 0o777: 1} {
		if err := os.Chmod(other, mode); err != nil {
			t.Fatal(err)
		}
		remove, err := (&JVM{namespacePID: "7", root: root}).createAttachFile()
		made, _ := os.ReadDir(other)
		remove()
		if left, _ := os.ReadDir(other); len(made) != want || len(left) != 0 || (err == nil) != (want == 1) {
			t.Errorf("mode %o: made %v, left %v, %v", mode, made, left, err)
		}
	}
}
