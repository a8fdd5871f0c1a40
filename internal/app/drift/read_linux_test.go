package drift

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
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
		if _, audience, err := readText(servicefs.FS{}, at(name)); err != nil || (audience != servicefs.Everyone) != want {
			t.Errorf("%s has the audience %v, %v", name, audience, err)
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

// In a properties file, each line of a key would be the name of a property.
func TestKeyThatIsNamedLikePropertiesIsNotShown(t *testing.T) {
	for content, mode := range map[string]os.FileMode{
		"-----BEGIN PRIVATE KEY-----\nSECRET\nSECRET==\n-----END PRIVATE KEY-----\n": 0o640,
		"SECRET": 0o640, "SECRET horse battery": 0o600,
	} {
		owner, standby := newPair(t, testFiles)
		owner.write(t, "conf/x.properties", content)
		standby.write(t, "conf/x.properties", "a=1")
		if err := os.Chmod(owner.path("conf/x.properties"), mode); err != nil {
			t.Fatal(err)
		}
		for _, got := range []Report{standby.detector.Compare(t.Context(), "idm", "n1"), owner.detector.Compare(t.Context(), "idm", "n2")} {
			if shown := fmt.Sprint(got); len(got.Differences) == 0 || strings.Contains(shown, "SECRET") || strings.Contains(shown, "horse") {
				t.Errorf("%q: %s", content, shown)
			}
		}
	}
}
