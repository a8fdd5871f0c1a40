package secret

import (
	"os"
	"path/filepath"
	"testing"
)

// Linux and Windows nodes share one cluster.toml, and C:\etc would be readable by every user.
func TestReadMapsEtcHadToProgramData(t *testing.T) {
	dir := filepath.Join(os.Getenv("ProgramData"), "had", "test-of-secret")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.WriteFile(filepath.Join(dir, "mail"), []byte("pass\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/etc/had/test-of-secret/mail", filepath.Join(dir, "mail")} {
		if got, err := Read(path); got != "pass" || err != nil {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
}
