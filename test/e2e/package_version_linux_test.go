//go:build release

package e2e

import (
	"path"
	"strings"
	"testing"

	"golang.org/x/mod/semver"
)

// A source tree goes through several releases. Each version must follow the previous version for dpkg, rpm and hactl.
func TestPackageVersionsAreOrdered(t *testing.T) {
	needPrograms(t, "git", "dpkg", "rpm")
	dir := t.TempDir()
	runScript(t, `git init -q "$1/clone"; cp --parents scripts/version "$1/clone"`, dir)
	const functions = `cd "$1/clone"
		export GIT_CONFIG_GLOBAL=/dev/null
		entry() { printf '# Changelog\n\n## %s\n\n## 1.0.0 - 2019-01-01\n' "$1" >CHANGELOG.md; }
		commit() { git add .; GIT_COMMITTER_DATE=$1T12:00:00Z git -c user.name=a -c user.email=a@example.com commit -qm a --allow-empty; }
		archive() { git archive --prefix=archive/ HEAD | tar -xC ..; cd ../archive; }
	`

	previous := "1.0.0"
	for _, step := range []struct{ script, want string }{
		{"entry '2.0.0 - Unreleased'; commit 2020-01-01", "2.0.0-dev.20200101120000.g???????"},
		{"commit 2020-01-02; archive", "2.0.0-dev.20200102120000.archive"},
		{"commit 2020-01-03; git clone -q --depth 1 file://$PWD ../shallow; cd ../shallow", "2.0.0-dev.20200103120000.g???????"},
		{"touch new.go", "2.0.0-dev.*.dirty"},
		{"entry '2.0.0 - 2020-01-04'; commit 2020-01-04", "2.0.0"},
		{"echo correction >>CHANGELOG.md; commit 2020-01-05", "2.0.1-dev.20200105120000.g???????"},
		{"entry '2.0.1 - Unreleased'; commit 2020-01-06", "2.0.1-dev.20200106120000.g???????"},
		{"entry '2.0.1 - 2020-01-07'; commit 2020-01-07; archive", "2.0.1"},
		{"echo change >new.go", "2.0.2-dev.*.dirty"},
		{"entry '2.1.0 - 2020-01-08'; commit 2020-01-08; commit 2020-01-09; git tag v2.1.0", "2.1.0"},
	} {
		version := runScript(t, functions+step.script+"; scripts/version", dir)
		if matches, _ := path.Match(step.want, version); !matches {
			t.Fatalf("after %q, the version is %s, want %s", step.script, version, step.want)
		}

		if semver.Compare("v"+previous, "v"+version) >= 0 {
			t.Errorf("%s does not precede %s in Semantic Versioning", previous, version)
		}
		runScript(t, `set -x; dpkg --compare-versions "$1" lt "$2"; test "$(rpm --eval "%{lua:print(rpm.vercmp('$1', '$2'))}")" = -1`,
			packageVersion(previous), packageVersion(version))
		previous = version
	}
}

// packageVersion returns a version in the form that the deb and the RPM use.
func packageVersion(version string) string { return strings.Replace(version, "-", "~", 1) }
