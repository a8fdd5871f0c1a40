package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
)

// completionScripts holds the script for each shell. They all delegate to `hactl __complete`.
var completionScripts = map[string]string{
	"bash": `# hactl completion for bash: source <(hactl completion bash)
_hactl() {
  local IFS=$'\n'
  COMPREPLY=($(hactl __complete -- "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null))
}
complete -o default -F _hactl hactl
`,
	"zsh": `#compdef hactl
# hactl completion for zsh: source <(hactl completion zsh)
_hactl() {
  local -a found
  found=("${(@f)$(hactl __complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)}")
  if [[ -n "${found[1]}" ]]; then compadd -a found; else _files; fi
}
# When zsh loads this file from fpath, the file is the body of the function.
if [[ "$funcstack[1]" = _hactl ]]; then _hactl; else compdef _hactl hactl; fi
`,
	"fish": `# hactl completion for fish: hactl completion fish | source
function __hactl
  set -l words (commandline -opc) (commandline -ct)
  hactl __complete -- $words[2..-1] 2>/dev/null
end
complete -c hactl -a '(__hactl)'
`,
	"powershell": `# hactl completion for PowerShell: hactl completion powershell | Out-String | Invoke-Expression
Register-ArgumentCompleter -Native -CommandName hactl -ScriptBlock {
  param($word, $line, $cursor)
  $words = @($line.CommandElements | Where-Object { $_.Extent.StartOffset -lt $cursor } | ForEach-Object { "$_" })
  if (-not $word) { $words += '""' } # Older versions of PowerShell drop empty arguments.
  hactl __complete -- @($words | Select-Object -Skip 1) 2>$null
}
`,
}

func completionCommand(e *env) *cli.Command {
	return &cli.Command{Name: "completion", Usage: "Print the completion script for a shell",
		ArgsUsage: "bash|zsh|fish|powershell",
		Description: "To turn on completion, add the line for your shell to its startup file:\n" +
			"  source <(hactl completion bash)\n" +
			"  source <(hactl completion zsh)\n" +
			"  hactl completion fish | source\n" +
			"  hactl completion powershell | Out-String | Invoke-Expression",
		UsageText: text.Local.Choose("hactl completion bash > /etc/bash_completion.d/hactl\n", "") +
			"hactl completion powershell | Out-String | Invoke-Expression",
		Action: withArg("shell (bash, zsh, fish or powershell)", func(c *cli.Context, shell string) error {
			script, ok := completionScripts[shell]
			if !ok {
				return usagef("use bash, zsh, fish or powershell", "completion is not available for the shell %q", shell)
			}
			e.printf("%s", script)
			return nil
		})}
}

// completeCmd implements the hidden `hactl __complete -- WORDS...`. It prints the completions of the last
// word, one per line.
type completeCmd struct {
	env   *env
	App   *cli.App
	Words []string
}

func completeCommand(e *env) *cli.Command {
	return &cli.Command{Name: "__complete", Hidden: true, Action: func(c *cli.Context) error {
		return (&completeCmd{env: e, App: e.newApp(), Words: c.Args().Slice()}).run(c.Context)
	}}
}

func (cmd *completeCmd) run(ctx context.Context) error {
	if len(cmd.Words) == 0 {
		return nil
	}
	partial := strings.Trim(cmd.Words[len(cmd.Words)-1], `"`)
	for _, w := range cmd.candidates(ctx, cmd.Words[:len(cmd.Words)-1], partial) {
		if strings.HasPrefix(w, partial) {
			cmd.env.printf("%s\n", sanitize(w))
		}
	}
	return nil
}

// candidates returns the words that can follow before. When it returns none, the shell offers files.
func (cmd *completeCmd) candidates(ctx context.Context, before []string, partial string) []string {
	commands := cmd.App.Commands
	var (
		path    string     // The command so far, such as "group move".
		flags   []cli.Flag // The flags of that command.
		pending cli.Flag   // The flag whose value comes next.
		given   int        // The number of positional arguments.
	)
	for _, w := range before {
		if pending != nil {
			cmd.applyGlobalFlag(pending, w)
			pending = nil
			continue
		}
		if strings.HasPrefix(w, "-") {
			name, value, hasValue := strings.Cut(strings.TrimLeft(w, "-"), "=")
			f := cliutil.FindFlag(append(slices.Clone(flags), cmd.App.Flags...), name)
			switch {
			case f != nil && hasValue:
				cmd.applyGlobalFlag(f, value)
			case f != nil && takesValue(f):
				pending = f
			}
			continue
		}
		if sub := findCommand(commands, w); sub != nil && given == 0 {
			commands, flags = sub.Subcommands, sub.VisibleFlags()
			path = strings.TrimSpace(path + " " + sub.Name)
		} else {
			given++
		}
	}
	switch {
	case path == "user add" && pending != nil && pending.Names()[0] == "role":
		return []string{"viewer", "operator", "admin"}
	case pending != nil:
		return cmd.flagValues(ctx, pending)
	case strings.HasPrefix(partial, "-"):
		var names []string
		for _, f := range slices.Concat(flags, cmd.App.VisibleFlags()) {
			names = append(names, "--"+f.Names()[0])
		}
		return names
	case len(commands) > 0:
		return visibleCommandNames(commands)
	case (path == "group move" || path == "switchover") && given == 1:
		return cmd.nodeNames(ctx)
	case given > 0:
		return nil
	case path == "completion":
		return []string{"bash", "zsh", "fish", "powershell"}
	case strings.HasPrefix(path, "group "), path == "why", path == "switchover":
		return cmd.groupNames(ctx)
	case strings.HasPrefix(path, "node "), strings.HasPrefix(path, "balancer "):
		return cmd.nodeNames(ctx)
	case strings.HasPrefix(path, "resource ") && path != "resource agents":
		return cmd.resourceNames(ctx)
	}
	return nil
}

// applyGlobalFlag applies a flag from the incomplete line, so that names are completed by the agent that the
// line addresses.
func (cmd *completeCmd) applyGlobalFlag(flag cli.Flag, value string) {
	if !slices.Contains(cmd.App.Flags, flag) { // A command's flag may shadow a global flag.
		return
	}
	switch flag.Names()[0] {
	case "socket":
		cmd.env.Socket = value
	case "server":
		cmd.env.Remote = value
	case "cert":
		cmd.env.Cert = value
	case "config":
		cmd.env.Config = value
	case "instance":
		cmd.env.Config = config.InstanceFile(value)
	}
}

// flagValues returns the possible values of a flag.
func (cmd *completeCmd) flagValues(ctx context.Context, flag cli.Flag) []string {
	switch flag.Names()[0] {
	case "output":
		return []string{"table", "wide", "json"}
	case "profile":
		return []string{"fast", "lan", "standard"}
	case "role":
		return []string{"member", "witness"}
	case "failback":
		return []string{failbackImmediate, failbackPolicy}
	case "resource":
		return cmd.resourceNames(ctx)
	case "group":
		return cmd.groupNames(ctx)
	case "to", "node", "rejoin":
		return cmd.nodeNames(ctx)
	}
	return nil
}

// quickStatus returns the status, or an empty one on any error. Its timeout is short because the shell is
// waiting.
func (cmd *completeCmd) quickStatus(ctx context.Context) api.Status {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return api.Status{}
	}
	return st
}

func (cmd *completeCmd) groupNames(ctx context.Context) (names []string) {
	for _, g := range cmd.quickStatus(ctx).Groups {
		names = append(names, g.Name)
	}
	return names
}

func (cmd *completeCmd) resourceNames(ctx context.Context) (names []string) {
	for _, r := range cmd.quickStatus(ctx).AllResources() {
		names = append(names, r.Name)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (cmd *completeCmd) nodeNames(ctx context.Context) (names []string) {
	for _, n := range cmd.quickStatus(ctx).Nodes {
		names = append(names, n.Name)
	}
	return names
}
