package servicefs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyResolvedPathIsRootsAlone(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(dir, 0o755), os.Mkdir(dir+"/open", 0o755), os.Mkdir(dir+"/open/inner", 0o755), os.Chmod(dir+"/open", 0o775),
		os.WriteFile(dir+"/file", nil, 0o644), os.Symlink("file", dir+"/link"), os.Symlink("open/missing", dir+"/dangling"),
		os.Symlink("loop", dir+"/loop"), os.Symlink("/proc/self/fd/999", dir+"/descriptor")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"file": true, "link": true, "missing/file": true,
		"open": false, "open/inner": false, "open/missing": false, "dangling": false, "loop": false, "file/below": false, "descriptor/file": false,
	} {
		if got := IsRootsAlone(filepath.Join(dir, name)); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestPathOfThirdAccountIsOpenedAsThatAccount(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const daemon, nobody = 1, 65534
	dir := t.TempDir()
	create := func(name string, uid int) error {
		return errors.Join(os.WriteFile(dir+name, nil, 0o600), os.Chown(dir+name, uid, 0))
	}
	link := func(name, target string, uid int) error {
		return errors.Join(os.Symlink(target, dir+name), os.Lchown(dir+name, uid, 0))
	}
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755), os.Chown(dir, daemon, 0),
		create("/key", daemon), create("/key-of-root", 0), create("/secret", 0), os.Link(dir+"/secret", dir+"/second-name"),
		link("/to-root", "key-of-root", daemon), create("/of-nobody", nobody), link("/current", "key", daemon),
		os.Mkdir(dir+"/uploads", 0o755), os.Chown(dir+"/uploads", nobody, 0), link("/uploads/stolen", "../key", nobody),
		create("/uploads/secret", 0)); err != nil {
		t.Fatal(err)
	}

	files := ForConfiguredPaths(User{Name: "nobody"})
	for name, want := range map[string]error{"/key": nil, "/current": nil, "/key-of-root": nil, "/second-name": os.ErrPermission,
		"/to-root": os.ErrPermission, "/of-nobody": os.ErrPermission, "/uploads/stolen": os.ErrPermission, "/uploads/secret": os.ErrPermission} {
		if _, err := files.ReadFile(dir+name, 1); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
}

// The web server's account makes the link, and only the service can read its target.
func TestLinkThroughProcIsNotOpenedAsAnotherAccount(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const daemon, nobody = 1, 65534
	dir := t.TempDir()
	if err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755),
		os.WriteFile(dir+"/passwords", nil, 0o600), os.Chown(dir+"/passwords", nobody, 0),
		os.Mkdir(dir+"/html", 0o755), os.Chown(dir+"/html", daemon, 0),
		os.Symlink("/proc/sys/../.."+dir+"/passwords", dir+"/html/a.txt"), os.Lchown(dir+"/html/a.txt", daemon, 0)); err != nil {
		t.Fatal(err)
	}
	if _, err := ForConfiguredPaths(User{Name: "nobody"}).ReadFile(dir+"/html/a.txt", 1); !IsDenied(err) {
		t.Errorf("got %v", err)
	}
}
