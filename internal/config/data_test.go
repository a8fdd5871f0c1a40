package config

import (
	"strings"
	"testing"
)

// withGroupKeys returns a cluster.toml whose second group has the given lines.
func withGroupKeys(lines string) string {
	return `name = "idm"
[[group]]
name = "other"
resource = [{ name = "a", type = "systemd", unit = "a.service" }]
[[group]]
name = "web" # The shop.
` + lines + `[[group.resource]]
name = "b"
type = "systemd"
unit = "b.service"
`
}

func TestInvalidDataDirectories(t *testing.T) {
	for lines, want := range map[string]string{
		`shared_data = ["uploads"]`:                  "absolute path",
		`shared_data = ["/a\nb"]`:                    "absolute path",
		`local_data = ["/srv/.."]`:                   "root directory",
		"shared_data = ['/a']\nlocal_data = ['/a/']": "already listed in shared_data",
	} {
		if _, err := ParseCluster("", []byte(withGroupKeys(lines+"\n")), Environment{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", lines, err, want)
		}
	}
}

func TestDeclareDataKeepsTextAndRestartsNothing(t *testing.T) {
	const added = "shared_data = [\"/new\"]\n"
	for before, after := range map[string]string{
		"":                                     added,
		added:                                  added,
		"shared_data = []\n":                   added,
		"shared_data = [\n '/a', # Why.\n]\n":  "shared_data = [\n '/a', \"/new\", # Why.\n]\n",
		"local_data = ['/new/']\n":             added + "local_data = []\n",
		"local_data = ['/a', '/new'] # Why.\n": added + "local_data = ['/a'] # Why.\n",
		"local_data = ['/new', '/a']\n":        added + "local_data = ['/a']\n",
	} {
		for _, lineEnd := range []string{"\n", "\r\n"} {
			file := func(lines string) string { return strings.ReplaceAll(withGroupKeys(lines), "\n", lineEnd) }
			got, err := DeclareData(file(before), "web", "/new", SharedData)
			if err != nil || got != file(after) {
				t.Fatalf("%q: %v\n%s", before, err, got)
			}
			old, next := mustParse(t, file(before)), mustParse(t, got)
			if len(RequiredRestarts(old, next)) > 0 || (len(Diff(old, next)) == 0) != (before == after) {
				t.Errorf("%q: restarts %v, changes %q", before, RequiredRestarts(old, next), Diff(old, next))
			}
		}
	}
}

func FuzzDeclareData(f *testing.F) {
	f.Add(withGroupKeys("local_data = ['/a']\n"), `/a "b"`)
	f.Add("name = 'idm'\ngroup = [{name = 'web', resource = [{name = 'a', type = 'systemd', unit = 'a.service'}]}]", "/a")
	f.Fuzz(func(t *testing.T, text, dir string) {
		edited, err := DeclareData(text, "web", dir, SharedData)
		if err != nil {
			return
		}
		old, _ := ParseCluster("", []byte(text), Environment{AlreadyApplied: true})
		next, _ := ParseCluster("", []byte(edited), Environment{AlreadyApplied: true})
		for _, change := range Diff(old, next) {
			if !strings.HasPrefix(change, "group web: shared_data") && !strings.HasPrefix(change, "group web: local_data") &&
				!strings.HasPrefix(change, "group web: mirror") {
				t.Errorf("unexpected change: %s", change)
			}
		}
	})
}
