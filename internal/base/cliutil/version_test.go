package cliutil

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersion(t *testing.T) {
	commit := func(modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20260301120000-318224d00000+dirty"},
			Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "318224d0000011112222"},
				{Key: "vcs.modified", Value: modified}}}
	}
	tagged := func(version string) *debug.BuildInfo {
		info := commit("false")
		info.Main.Version = version
		return info
	}
	for name, c := range map[string]struct {
		linked string
		info   *debug.BuildInfo
		want   string
	}{
		"the linker's word counts first":            {"v1.2.3", commit("false"), "v1.2.3"},
		"a checkout has its release and its commit": {"", commit("false"), release + "+318224d"},
		"a changed checkout says so":                {"", commit("true"), release + "+318224d.dirty"},
		"a checkout with a tag is that release":     {"", tagged("v1.2.3-rc.1"), "v1.2.3-rc.1"},
		"a changed one is not":                      {"", tagged("v1.2.3+dirty"), release + "+318224d"},
		"go install of a release":                   {"", &debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}}, "v1.2.3"},
		"a copy without version control":            {"", &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, release},
		"a program without a build's record":        {"", nil, release},
	} {
		if got := version(c.linked, c.info); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReleaseIsTheLatestOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	_, latest, _ := strings.Cut(string(changelog), "\n## ")
	if latest, _, _ = strings.Cut(latest, " "); err != nil || "v"+latest != release {
		t.Errorf("release is %s, but the changelog begins with %.20q (%v)", release, latest, err)
	}
}
