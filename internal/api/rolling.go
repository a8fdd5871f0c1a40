package api

import (
	"strings"

	"hacluster/internal/cluster"
)

// DescribeTurn says how far the node is whose turn it is in a rolling run.
func DescribeTurn(t cluster.Turn) string {
	switch t.Step {
	case cluster.Waits:
		return t.Node + " is next"
	case cluster.Free:
		return t.Node + " is free for the command"
	case cluster.Runs:
		return "the command runs for " + t.Node
	case cluster.Ran:
		return "the command for " + t.Node + " has ended"
	case cluster.Failed:
		return t.Node + " has failed"
	}
	return t.Node + " is " + string(t.Step)
}

// shellSafe characters mean themselves in a shell; {node} is replaced before.
const shellSafe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=:,./@%{}"

// QuoteCommand is a command as one would type it: an argument that a shell would change is in quotes.
func QuoteCommand(command []string) string {
	out := make([]string, len(command))
	for i, arg := range command {
		if out[i] = arg; arg == "" || strings.Trim(arg, shellSafe) != "" {
			out[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
	}
	return strings.Join(out, " ")
}
