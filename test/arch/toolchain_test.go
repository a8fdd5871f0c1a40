package arch

import (
	"go/version"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
)

// releaseGoFile contains the version of Go that builds the releases.
const releaseGoFile = "scripts/go-version.txt"

// readReleaseGo returns the version in releaseGoFile as the name of a toolchain, such as go1.27.5.
func readReleaseGo(t *testing.T) string {
	t.Helper()
	return "go" + strings.TrimSpace(readFile(t, releaseGoFile))
}

func readModule(t *testing.T, name string) *modfile.File {
	t.Helper()
	file, err := modfile.Parse(name, []byte(readFile(t, name)), nil)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// The scan reports the vulnerabilities of the standard library with which it runs, so it is only valid for packages that
// the same Go has built.
func TestWorkflowsScanAndPackageWithTheSameGo(t *testing.T) {
	t.Chdir("../..")
	workflows, err := filepath.Glob(".github/workflows/*.yml")
	if err != nil {
		t.Fatal(err)
	}
	jobHeading := regexp.MustCompile(`(?m)^  [\w-]+:$`)
	goSetting := regexp.MustCompile(`(?m)\b(go-version(-file)?|GOTOOLCHAIN)[:=] *\S+`)
	want := []string{"go-version-file: " + releaseGoFile}

	for _, command := range []string{"./scripts/package", "govulncheck ./"} {
		found := false
		for _, workflow := range workflows {
			for _, job := range jobHeading.Split(readFile(t, workflow), -1) {
				if !strings.Contains(job, command) {
					continue
				}
				found = true
				if got := goSetting.FindAllString(job, -1); !slices.Equal(got, want) {
					t.Errorf("%s: the job that runs %q selects Go with %q, want %q", workflow, command, got, want)
				}
			}
		}
		if !found {
			t.Errorf("no workflow runs %q", command)
		}
	}
}

// The action setup-go turns off the download of toolchains, so the version that it installs must suit every module.
func TestReleaseGoBuildsAllModules(t *testing.T) {
	t.Chdir("../..")
	release := readReleaseGo(t)
	if !version.IsValid(release) || release == version.Lang(release) {
		t.Fatalf("%s selects %q, want one patch release", releaseGoFile, release)
	}
	for _, name := range []string{"go.mod", "scripts/linux/go.mod", "scripts/windows/go.mod"} {
		if needed := "go" + readModule(t, name).Go.Version; version.Compare(release, needed) < 0 {
			t.Errorf("%s needs %s, but %s selects %s", name, needed, releaseGoFile, release)
		}
	}
}

// If go.mod names a later patch release, an earlier Go downloads that release before it runs the demo or the tests.
func TestModuleAcceptsEveryPatchReleaseOfGo(t *testing.T) {
	file := readModule(t, "../../go.mod")
	if needed := "go" + file.Go.Version; needed != version.Lang(needed)+".0" {
		t.Errorf("go.mod needs %s, want the first patch release", needed)
	}
	if file.Toolchain != nil {
		t.Errorf("go.mod selects the toolchain %s. Change %s instead", file.Toolchain.Name, releaseGoFile)
	}
}
