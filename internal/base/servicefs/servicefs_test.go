package servicefs

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/fstest"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func TestGlobAgreesWithStandardLibrary(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, fstest.MapFS{"a.war": {}, "a/WEB-INF/web.xml": {}, "b/index.html": {}}))
	for _, pattern := range []string{"*.war", "*/WEB-INF/web.xml", "*/*", "a.war", "missing", "missing/*"} {
		want, _ := filepath.Glob(filepath.Join(dir, pattern))
		if got, err := (FS{}).Within(dir).Glob(filepath.Join(dir, pattern)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v, want %q", pattern, got, err, want)
		}
	}
}

func TestDirectoriesAreTheBoundaryWithoutAUser(t *testing.T) {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, fstest.MapFS{"tomcat/a": {}, "tomcat2/a": {}}))
	files := FS{}.Within("", filepath.Join(dir, "tomcat"))
	for name, want := range map[string]error{"/tomcat/a": nil, "/tomcat2/a": ErrOutside, "/tomcat/../tomcat2/a": ErrOutside} {
		if err := files.CheckInclude(dir + name); !errors.Is(err, want) {
			t.Errorf("including %s: got %v, want %v", name, err, want)
		}
		if _, err := files.ReadFile(dir+name, 1); runtime.GOOS == "windows" && !errors.Is(err, want) {
			t.Errorf("reading %s: got %v, want %v", name, err, want)
		}
	}
}
