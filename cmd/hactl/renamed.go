package main

import (
	"github.com/urfave/cli/v2"

	"hacluster/internal/cliutil"
)

// renamedCommands maps the top-level commands of version 1 that no longer exist to a hint with the new name.
var renamedCommands = map[string]string{
	"agent":   "use `hactl resource agents [AGENT]`",
	"bundle":  "use `hactl support-bundle`",
	"drift":   "use `hactl config drift`, or `hactl config drift --values` to see the values that differ",
	"keys":    "use `hactl cluster rotate-keys`",
	"plan":    "use `hactl config plan`",
	"quorum":  "use `hactl cluster force-quorum`",
	"render":  "use `hactl config render mod_jk`, `hactl config render mod_proxy` or `hactl config render server.xml`",
	"upgrade": "use `hactl cluster upgrade-status`",
}

// renamedFlagHint returns a hint that names the replacement for a flag of version 1, or "" if there is none. flags
// are the flags that the command accepts.
func renamedFlagHint(name string, flags []cli.Flag) string {
	accepts := func(name string) bool { return cliutil.FindFlag(flags, name) != nil }
	switch {
	case (name == "n" || name == "on") && accepts("node"):
		return "use --node NODE to select a node, or --server HOST to connect to another member"
	case (name == "n" || name == "node") && accepts("to"):
		return "use --to NODE to select the destination, or --server HOST to connect to another member"
	case name == "n" || name == "node":
		return "use --server HOST to connect to another member"
	case name == "kernel-lease" && accepts("lease-enforcement"):
		return "use --lease-enforcement"
	case name == "yes-i-know" && accepts("yes"):
		return "use --yes"
	case name == "although-behind" && accepts("force"):
		return "use --force"
	}
	return ""
}
