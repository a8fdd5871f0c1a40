package config

import (
	"strings"
	"testing"

	"hacluster/internal/app/drift"
)

func TestExcludeFileAffectsExactlyThatFile(t *testing.T) {
	const lastGroup = "\n# The last group.\n[[group]]\nname = 'last'\nresource = [{ name = 'c', type = 'systemd', unit = 'c.service' }]\n"
	for _, tables := range []string{"", "[[group.files]]\nexclude = ['work']\n", "[[group.files]]\npaths = ['/conf']\n[[group.files]]\npaths = ['/a']\n"} {
		for _, before := range []string{withGroupKeys(tables), withGroupKeys(tables) + lastGroup} {
			for _, path := range []string{"/conf/id", "/conf/*", "/conf/?", "/conf/[a-z]", `/conf/\b`, "/conf/\"]\n\a${b}"} {
				after, err := ExcludeFile(before, "web", path)
				if err != nil {
					t.Fatalf("%q: %v", path, err)
				}
				old, next := mustParse(t, before), mustParse(t, after)
				files := next.Groups[1].Files
				if !drift.IsExcluded(files, path) || files[0].Selects(path) || drift.IsExcluded(files, "/conf/b") || drift.IsExcluded(files, "/b"+path) {
					t.Errorf("%q gives:\n%s", path, after)
				}
				if len(RequiredRestarts(old, next)) > 0 || strings.HasSuffix(before, lastGroup) != strings.HasSuffix(after, lastGroup) {
					t.Errorf("%q changes more:\n%s", path, after)
				}
				if again, err := ExcludeFile(after, "web", path); again != after {
					t.Errorf("%q is added twice: %v", path, err)
				}
			}
		}
	}

	if _, err := ExcludeFile(withGroupKeys("[[group.files]]\npaths = ['/conf/id']\n"), "web", "/conf/id"); err == nil {
		t.Error("an exception without an effect was accepted")
	}
}
