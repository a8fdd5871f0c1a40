// This file owns the word by which a program names the version it was built from.

package cliutil

import (
	"cmp"
	"runtime/debug"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// Version is what the linker set, else the release that `go install` fetched or whose tag the checkout has, else the
// commit of the checkout, with a "+" where files had been changed since; else "dev". Only releases have an order.
func Version(linked string) string {
	info, _ := debug.ReadBuildInfo()
	return version(linked, info)
}

func version(linked string, info *debug.BuildInfo) string {
	if linked != "" || info == nil {
		return cmp.Or(linked, "dev")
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
