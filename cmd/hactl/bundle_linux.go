package main

import (
	"context"
	"os/exec"
)

// collectHostFiles returns diagnostics that the running agent cannot provide, such as the journal of previous
// agents and of the supervisor.
func (cmd *bundleCmd) collectHostFiles(ctx context.Context) map[string]string {
	texts := map[string]string{}
	for _, c := range []struct {
		file string
		args []string
	}{
		{"journal.txt", []string{"journalctl", "--unit=had*", "--lines=5000", "--no-pager", "--all",
			"--output=short-iso-precise"}},
		{"service.txt", []string{"systemctl", "list-units", "--all", "--no-pager", "had*"}},
		{"rules.txt", []string{"nft", "list", "table", "inet", "had"}},
		{"rules.txt", []string{"nft", "list", "table", "arp", "had"}},
	} {
		out, err := exec.CommandContext(ctx, c.args[0], c.args[1:]...).CombinedOutput()
		if err != nil && len(out) == 0 {
			out = []byte(err.Error() + "\n")
		}
		texts[c.file] += string(out)
	}
	return texts
}
