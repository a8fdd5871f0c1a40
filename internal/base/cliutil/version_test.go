package cliutil

import (
	"runtime/debug"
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
		"a checkout is its commit":                  {"", commit("false"), "318224d"},
		"a changed checkout says so":                {"", commit("true"), "318224d+"},
		"a checkout with a tag is that release":     {"", tagged("v1.2.3-rc.1"), "v1.2.3-rc.1"},
		"a changed one is not":                      {"", tagged("v1.2.3+dirty"), "318224d"},
		"go install of a release":                   {"", &debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}}, "v1.2.3"},
		"nothing is known without version control":  {"", &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, "dev"},
		"nothing is known without a build's record": {"", nil, "dev"},
	} {
		if got := version(c.linked, c.info); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
