package drift

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/base/servicefs"
)

func TestFileInRestrictedDirectoryIsPrivate(t *testing.T) {
	dir := worldReadableDir(t)
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(os.MkdirAll(at("closed/open"), 0o755), os.Chmod(at("closed"), 0o750),
		os.WriteFile(at("closed/open/key"), []byte("x"), 0o644), os.WriteFile(at("text"), []byte("x"), 0o644),
		os.Chmod(at("text"), 0o644), os.Symlink("closed/open/key", at("link")), os.Symlink("text", at("alias")),
		os.Symlink("/proc/self/maps", at("memory"))); err != nil {
		t.Fatal(err)
	}
	if _, _, err := readText(servicefs.FS{}, at("memory")); err == nil {
		t.Error("a file in /proc was read")
	}
	for name, want := range map[string]bool{"closed/open/key": true, "link": true, "text": false,
		"alias": false} {
		if _, private, err := readText(servicefs.FS{}, at(name)); err != nil || private != want {
			t.Errorf("%s is private: %v, %v", name, private, err)
		}
	}
}

func TestForeignLinkIsOmittedAndTheRestIsCompared(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	owner, standby := newPair(t, testFiles)
	standby.write(t, "webapps/link", "x")
	owner.write(t, "webapps/new.war", "PK\x00")
	link := filepath.Join(owner.dir, "webapps/link")
	if err := errors.Join(os.Symlink("/etc/shadow", link), os.Lchown(link, 54321, 54321)); err != nil {
		t.Fatal(err)
	}

	got := standby.detector.Compare(t.Context(), "idm", "n1")
	if len(got.Differences) != 1 || got.Differences[0].Kind != Missing || len(got.Omitted) != 1 || filepath.Base(got.Omitted[0].Path) != "link" {
		t.Errorf("unexpected result %+v", got)
	}
}
