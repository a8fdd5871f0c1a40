package cliutil

import (
	"cmp"
	"runtime/debug"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// release is the latest version in CHANGELOG.md, which this source code is or will become.
const release = "v2.4.0"

// Version returns the version of the program. It uses the first of these that is available: the value set by the linker, the
// module's release version, and the release of this source code. The latter is followed by the Git commit if that is known, as in
// v2.4.0+318224d, and by ".dirty" if the checkout was modified.
func Version(linkerVersion string) string {
	info, _ := debug.ReadBuildInfo()
	return version(linkerVersion, info)
}

func version(linkerVersion string, info *debug.BuildInfo) string {
	if linkerVersion != "" || info == nil {
		return cmp.Or(linkerVersion, release)
	}
	if v := info.Main.Version; semver.IsValid(v) && semver.Build(v) == "" && !module.IsPseudoVersion(v) {
		return v
	}
	setting := map[string]string{}
	for _, s := range info.Settings {
		setting[s.Key] = s.Value
	}
	commit := setting["vcs.revision"]
	if commit == "" {
		return release
	}
	commit = commit[:min(len(commit), 7)]
	if setting["vcs.modified"] == "true" {
		commit += ".dirty"
	}
	return release + "+" + commit
}
