package servicefs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

func isWine() bool {
	return windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil
}

func TestNothingChangesWithoutTheSelftest(t *testing.T) {
	original := selftestValue
	selftestValue = "links-test"
	defer func() {
		must(t, SaveSelftest(false))
		selftestValue = original
	}()
	dir := t.TempDir()
	files, name := FS{}.Within(dir), filepath.Join(dir, `a b\c\file`)
	expectRefusal := func(when string) {
		for _, err := range []error{files.WriteNew(name+"2", strings.NewReader("")), files.Remove(name)} {
			if !errors.Is(err, ErrNeedsSelftest) {
				t.Errorf("%s: got %v", when, err)
			}
		}
	}

	expectRefusal("before the test")
	must(t, SaveSelftest(true), files.WriteNew(name, strings.NewReader("text")), SaveSelftest(false))
	expectRefusal("after a failed test")

	key, err := registry.OpenKey(registry.LOCAL_MACHINE, selftestKey, registry.SET_VALUE)
	must(t, err, key.SetStringValue(selftestValue, "6.3.9600"), key.Close())
	expectRefusal("after an upgrade of Windows")

	must(t, SaveSelftest(true), files.Remove(name))
	if _, err := files.Stat(name); !IsMissing(err) {
		t.Errorf("after the removal: %v", err)
	}
}

func TestHardLinkIsNeitherReadNorWritten(t *testing.T) {
	dir, secret := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	files, link := FS{}.Within(dir), filepath.Join(dir, "link")
	must(t, os.WriteFile(secret, []byte("secret"), 0o600), os.Link(secret, link))

	if _, err := files.ReadFile(link, 1); !IsDenied(err) {
		t.Errorf("reading: %v", err)
	}
	if err := files.writeNew(link, strings.NewReader("changed")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("writing: %v", err)
	}

	// The service removes the link between the two steps of Open.
	file, err := files.open(opRead, link)
	must(t, err, files.remove(link))
	if checkReadable(file) == nil {
		t.Error("a removed link can be read")
	}
	must(t, file.Close())
	if got, err := os.ReadFile(secret); string(got) != "secret" {
		t.Errorf("the target has %q, %v", got, err)
	}
}

func TestOnlyFilesOnDrivesAreOpened(t *testing.T) {
	for dir, name := range map[string]string{`\\.\pipe\`: "a", `\\localhost\c$\`: "a", `C:\`: "a:stream", `C:\a\`: "NUL"} {
		if _, err := (FS{}).Within(dir).Open(dir + name); !IsDenied(err) {
			t.Errorf("%s: got %v", dir+name, err)
		}
	}
	if entries, err := (FS{}).Within(`C:\`).ReadDir(`C:\`); len(entries) == 0 {
		t.Errorf("the root of a drive has no entries: %v", err)
	}
}

func TestProbePassesOnlyWithRealLinks(t *testing.T) {
	var want error
	if isWine() {
		want = ErrCannotProbe
	}
	if err := ProbeLinks(t.TempDir()); !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

func TestServiceDirectoryCannotBecomeAJunction(t *testing.T) {
	if isWine() {
		t.Skip("wine has no junctions")
	}
	dir, outside := t.TempDir(), t.TempDir()
	must(t, os.MkdirAll(filepath.Join(outside, "inner"), 0o700), createJunction(outside, dir))

	for _, boundary := range []string{dir, filepath.Join(dir, "inner")} {
		files := FS{}.Within(boundary)
		if _, err := files.ReadDir(boundary); !errors.Is(err, errLink) {
			t.Errorf("listing %s: %v", boundary, err)
		}
		if err := files.writeNew(filepath.Join(boundary, "new"), strings.NewReader("")); !errors.Is(err, errLink) {
			t.Errorf("writing in %s: %v", boundary, err)
		}
	}
}

func TestNewFilesAreForTheServiceAndAdministrators(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, `shop\SESSIONS.ser`)
	must(t, FS{}.Within(dir).CreatingFor(User{Name: `NT Authority\LocalService`}).writeNew(name, strings.NewReader("")))
	if isWine() {
		t.Skip("wine does not store permissions")
	}

	readPermissions := func(path string) string {
		sd, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
		must(t, err)
		return strings.TrimLeft(sd.String(), "D:PAI")
	}
	if got := readPermissions(name); got != "(A;;FA;;;SY)(A;;FA;;;BA)(A;;FA;;;LS)" {
		t.Errorf("the file has the permissions %s", got)
	}
	if got := readPermissions(filepath.Dir(name)); !strings.Contains(got, "(A;OICI;FA;;;LS)") {
		t.Errorf("the directory has the permissions %s", got)
	}
}
