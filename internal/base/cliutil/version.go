package cliutil

import (
	"cmp"
	"runtime/debug"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// Version returns the version of the program. It uses the first of these that is available: the value set by
// the linker, the module's release version, the Git commit (followed by "+" if the checkout was modified),
// and "dev". Only release versions can be compared.
func Version(linkerVersion string) string {
	info, _ := debug.ReadBuildInfo()
	return version(linkerVersion, info)
}

func version(linkerVersion string, info *debug.BuildInfo) string {
	if linkerVersion != "" || info == nil {
		return cmp.Or(linkerVersion, "dev")
	}
	if v := info.Main.Version; semver.IsValid(v) && semver.Build(v) == "" && !module.IsPseudoVersion(v) {
		return v
	}
	setting := map[string]string{}
	for _, s := range info.Settings {
		setting[s.Key] = s.Value
	}
	if commit := setting["vcs.revision"]; commit != "" {
		commit = commit[:min(len(commit), 7)]
		if setting["vcs.modified"] == "true" {
			commit += "+"
		}
		return commit
	}
	if info.Main.Version == "(devel)" {
		return "dev"
	}
	return cmp.Or(info.Main.Version, "dev")
}
