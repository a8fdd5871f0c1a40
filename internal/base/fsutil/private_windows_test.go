package fsutil

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows"
)

// Wine accepts permissions but does not store them, so this test needs a real Windows.
func TestFilesAreForAdministrators(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "had", "tls")
	if err := MakePrivateDir(folder); err != nil {
		t.Fatal(err)
	}
	key, inherits := filepath.Join(folder, "node.key"), filepath.Join(folder, "raft.db")
	if err := WritePrivateFile(key, []byte("secret")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(inherits, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{folder, key, inherits} {
		sd, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT,
			windows.OWNER_SECURITY_INFORMATION|windows.DACL_SECURITY_INFORMATION)
		if err != nil {
			t.Fatal(err)
		}
		text := sd.String()
		if !strings.HasPrefix(text, "O:BA") {
			t.Skip("needs a system that keeps access rights; this one says", text)
		}
		for _, ace := range strings.Split(text, "(")[1:] {
			if !strings.HasSuffix(ace, ";;;SY)") && !strings.HasSuffix(ace, ";;;BA)") {
				t.Errorf("%s: others may use it: %s", path, text)
			}
		}
	}
}

func TestWritePrivateFileWaitsForReader(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers.json")
	if err := WritePrivateFile(file, []byte("old")); err != nil {
		t.Fatal(err)
	}
	reader, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { reader.Close() })
	if err := WritePrivateFile(file, []byte("new")); err != nil {
		t.Error(err)
	}
}
