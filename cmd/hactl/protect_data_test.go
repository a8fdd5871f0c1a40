package main

import (
	"context"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/appdata"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/manage/protect"
)

func TestProtectAsksAboutData(t *testing.T) {
	const uploads, thumbs = "/srv/uploads", "/var/lib/tomcat10/webapps/idm/thumbs"
	for _, c := range []struct {
		input, flags  string
		shared, local string
		undeclared    string
		isCanceled    bool
	}{
		{input: "shared\nlocal\nyes", shared: uploads, local: thumbs},
		{input: "yes\n\nLocal\nshared\nlater\nyes", local: uploads, undeclared: thumbs},
		{input: "later\nyes", flags: "--shared-data /srv/", shared: "/srv", undeclared: thumbs},
		{flags: "--yes --local-data /srv --local-data /var/lib", local: "/srv /var/lib"},
		{input: "local", flags: "--yes", undeclared: uploads + " " + thumbs},
		{input: "shared\nlocal\nno", isCanceled: true},
		{input: "yes", isCanceled: true},
	} {
		backend := newProtectBackend()
		d := newFixture(t, backend)
		code := runProtect(t, d, c.input, strings.Fields("forum --address 10.0.0.5/24 "+c.flags)...)
		committed := committedConfigs(backend)
		if (code != exitOK) != c.isCanceled || (len(committed) == 0) != c.isCanceled {
			t.Fatalf("%+v: exit code %d, applied %v\n%s", c, code, committed, d.Err)
		}
		if c.isCanceled {
			continue
		}

		parsed, err := config.ParseCluster("", []byte(committed[0].Config), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		if g := parsed.Groups[1]; !slices.Equal(g.SharedData, strings.Fields(c.shared)) || !slices.Equal(g.LocalData, strings.Fields(c.local)) {
			t.Errorf("%+v: shared %q, local %q", c, g.SharedData, g.LocalData)
		}
		_, warning, _ := strings.Cut(d.Err.String(), "warning: ")
		for _, dir := range []string{uploads, thumbs} {
			if strings.Contains(warning, dir) != strings.Contains(c.undeclared, dir) {
				t.Errorf("%+v:\n%s", c, d.Err)
			}
		}
	}
}

func TestProtectProposesTheMirror(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("directories are mirrored only on Linux")
	}
	dir := t.TempDir()
	logs := filepath.Join(dir, "logs")
	if err := errors.Join(os.Mkdir(logs, 0o755), os.WriteFile(filepath.Join(dir, "a.png"), make([]byte, 3<<20), 0o644)); err != nil {
		t.Fatal(err)
	}
	inspect := func(_ context.Context, units []string, _ *url.URL) (protect.Machine, error) {
		machine, err := inspectTestService(t, units[0])
		machine.SearchData = func(context.Context, []appdata.Service, []string) appdata.Result {
			return appdata.Result{Directories: []appdata.Directory{{Path: dir, Example: "a.png"}}}
		}
		return machine, err
	}

	for _, c := range []struct {
		input, flags    string
		isProposed      bool
		mirrored, local string
	}{
		{input: "mirrored\nyes\nyes", isProposed: true, mirrored: dir, local: logs},
		{input: "mirrored\nno\nyes", isProposed: true, mirrored: dir},
		{input: "later\nyes", isProposed: true},
		{input: "mirrored\nlater\nyes", flags: "--standby hot"},
		{flags: "--yes"},
		{flags: "--yes --mirrored-data " + dir, mirrored: dir},
	} {
		backend := newProtectBackend()
		d := newFixture(t, backend)
		if code := runProtectWith(t, d, inspect, c.input, strings.Fields("forum --address 10.0.0.5/24 "+c.flags)...); code != exitOK {
			t.Fatalf("%+v: exit code %d\n%s", c, code, d.Err)
		}

		parsed, err := config.ParseCluster("", []byte(committedConfigs(backend)[0].Config), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		if g := parsed.Groups[1]; !slices.Equal(g.MirroredData, strings.Fields(c.mirrored)) || !slices.Equal(g.LocalData, strings.Fields(c.local)) {
			t.Errorf("%+v: mirrored %q, local %q", c, g.MirroredData, g.LocalData)
		}
		if hasSize := strings.Contains(d.Err.String(), text.FormatSize(3<<20)); hasSize != c.isProposed {
			t.Errorf("%+v: the size belongs to the proposal of a mirror:\n%s", c, d.Err)
		}
	}
}

func TestDataDirectoryMayContainAComma(t *testing.T) {
	const dir = "/srv/scans,/2027"
	for _, command := range []string{"group data web --shared", "group data web --local", "protect tomcat10 -a 10.0.0.5/24 --yes --mirrored-data"} {
		backend := newProtectBackend()
		d := newFixture(t, backend)
		if args := append(strings.Fields(command), dir); args[0] == "protect" {
			runProtect(t, d, "", args[1:]...)
		} else {
			d.env().run(testContext(t), args)
		}
		if committed := committedConfigs(backend); len(committed) != 1 || !strings.Contains(committed[0].Config, `_data = ["`+dir+`"]`) {
			t.Errorf("%s has applied %v\n%s", command, committed, d.Err)
		}
	}
}

func TestProtectKeepsEarlierAnswers(t *testing.T) {
	backend := newProtectBackend()
	d := newFixture(t, backend)
	if code := d.env().run(testContext(t), strings.Fields("group data web --shared /srv/a --local /srv/b/")); code != exitOK {
		t.Fatal(d.Err)
	}
	answered := committedConfigs(backend)[0].Config
	if !strings.Contains(answered, `shared_data = ["/srv/a"]`) || !strings.Contains(answered, `local_data = ["/srv/b"]`) {
		t.Fatal(answered)
	}

	// The first service is already protected, and the second gets a new group.
	backend = newProtectBackend()
	backend.ConfigText = answered
	d = newFixture(t, backend)
	for _, unit := range []string{"apache2", "tomcat10"} {
		runProtect(t, d, "", unit, "--address", "10.0.0.5/24", "--yes")
	}
	if committed := committedConfigs(backend); len(committed) != 1 || !strings.HasPrefix(committed[0].Config, answered) {
		t.Errorf("applied %v", committed)
	}
}

func TestProtectSaysThatItHasNotSearched(t *testing.T) {
	if row := summarizeData(protect.Group{}); !strings.Contains(row, "does not search") {
		t.Error(row)
	}
}
