package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/urfave/cli/v2"
)

// cmdlets maps the functions of the PowerShell module HaCluster to hactl commands.
var cmdlets = []struct {
	name, verb string
	instead    map[string]string // Switches that select another command.
}{
	{name: "Get-HaCluster", verb: "status"},
	{name: "Test-HaCluster", verb: "validate"},
	{name: "Get-HaGroup", verb: "group list"},
	{name: "Show-HaGroup", verb: "group show"},
	{name: "Move-HaGroup", verb: "group move"},
	{name: "Undo-HaGroupMove", verb: "group cancel"},
	{name: "Start-HaGroup", verb: "group online"},
	{name: "Stop-HaGroup", verb: "group offline"},
	{name: "Get-HaNode", verb: "node list"},
	{name: "Suspend-HaNode", verb: "node pause", instead: map[string]string{"Drain": "node drain"}},
	{name: "Resume-HaNode", verb: "node resume"},
	{name: "Remove-HaNode", verb: "node remove"},
	{name: "Get-HaResource", verb: "resource list"},
	{name: "Start-HaResource", verb: "resource online"},
	{name: "Stop-HaResource", verb: "resource offline"},
	{name: "Enable-HaMaintenance", verb: "maintenance on"},
	{name: "Disable-HaMaintenance", verb: "maintenance off"},
	{name: "Get-HaReason", verb: "why"},
	{name: "Get-HaEvent", verb: "events"},
	{name: "Get-HaBalancer", verb: "balancer status"},
	{name: "Get-HaTiming", verb: "timing"},
	{name: "Get-HaDrift", verb: "config drift"},
	{name: "Get-HaUpgrade", verb: "cluster upgrade-status"},
	{name: "Test-HaConfiguration", verb: "config check"},
	{name: "Set-HaConfiguration", verb: "config apply"},
}

// notInModule lists the commands that set up or test a machine, prompt, write a file, print no JSON or need
// Linux.
var notInModule = []string{"config show", "config export", "config history", "config diff", "config rollback",
	"support-bundle", "switchover", "init", "protect", "token", "join", "cluster force-quorum", "cluster rotate-keys", "node rejoin",
	"node fence", "resource fail", "simulate", "config plan", "config render mod_jk", "config render mod_proxy",
	"config render server.xml", "notify test", "balancer drain", "balancer disable", "balancer activate",
	"rolling run", "rolling end", "resource agents",
	"user add", "user list", "user remove", "user passwd", "console", "version", "completion", "help"}

const moduleHead = `# The module HaCluster: the commands of hactl as PowerShell functions. They return objects.
# Written by ` + "`go test ./cmd/hactl -rewrite`" + ` from the table of commands: do not edit it.

# Invoke-Hactl runs hactl with the options that were given, and returns its answer as objects. The exit code is in
# $LASTEXITCODE.
function Invoke-Hactl([string[]] $Command, [System.Collections.IDictionary] $Given, [hashtable] $Options) {
    $words = @($Command)
    foreach ($name in $Options.Keys) {
        if (-not $Given.ContainsKey($name)) { continue }
        $value = $Given[$name]
        if ($value -is [System.Management.Automation.SwitchParameter]) {
            if ($value) { $words += $Options[$name] }
        } else {
            $words += "$($Options[$name])=$value"
        }
    }
    # With 'Stop' PowerShell 5.1 ends at the first line on stderr.
    $lines = @(& { $ErrorActionPreference = 'Continue'; & hactl --output json @words 2>&1 })
    $text = ($lines | Where-Object { $_ -is [string] }) -join [Environment]::NewLine
    # Some commands print several documents. Each begins in the first column.
    foreach ($document in $text -split '(?m)^(?=[\[{])' | Where-Object { $_.Trim() }) {
        $answer = $document | ConvertFrom-Json
        $answer
    }
    $refused = $false
    foreach ($line in $lines | Where-Object { $_ -isnot [string] } | ForEach-Object { "$_" }) {
        if ($line.StartsWith('{"error":')) {
            $refused, $refusal = $true, ($line | ConvertFrom-Json).error
            Write-Error "$($refusal.message). $($refusal.hint)" -TargetObject $refusal
        } else {
            Write-Verbose $line
        }
    }
    if (-not $refused -and -not $text.Trim() -and $LASTEXITCODE -ne 0) {
        Write-Error "hactl $words ended with exit code $LASTEXITCODE. $lines"
    }
}
`

// generateModule returns the source of the PowerShell functions.
func generateModule(t *testing.T) string {
	t.Helper()
	b := strings.Builder{}
	b.WriteString(moduleHead)
	var names []string
	for _, f := range cmdlets {
		names = append(names, "'"+f.name+"'")
		verb := commandAt(t, f.verb)
		flags, words := verb.Flags, "@('"+strings.ReplaceAll(f.verb, " ", "', '")+"')"
		choice := ""
		for name, other := range f.instead {
			for _, flag := range commandAt(t, other).Flags {
				if !slices.ContainsFunc(flags, func(f cli.Flag) bool { return f.Names()[0] == flag.Names()[0] }) {
					flags = append(slices.Clone(flags), flag)
				}
			}
			choice = fmt.Sprintf("        if ($%s) { $command = @('%s') }\n", name, strings.ReplaceAll(other, " ", "', '"))
		}
		writeFunction(&b, f.name, verb, flags, words, choice, f.instead)
	}
	fmt.Fprintf(&b, "\nExport-ModuleMember -Function @(\n    %s\n)\n", strings.Join(names, "\n    "))
	return b.String()
}

func writeFunction(b *strings.Builder, name string, verb *cli.Command, flags []cli.Flag, words, choice string,
	instead map[string]string) {
	fmt.Fprintf(b, "\nfunction %s {\n    <#\n    .SYNOPSIS\n    %s\n", name, plainText(verb.Usage))
	var params, options []string
	if verb.ArgsUsage != "" {
		arg, must := strings.Fields(verb.ArgsUsage)[0], "Mandatory, " // Further arguments also exist as flags.
		if name, optional := strings.CutPrefix(arg, "["); optional {
			arg, must = strings.TrimSuffix(name, "]"), ""
		}
		arg = parameterName(strings.ToLower(arg))
		params = append(params, fmt.Sprintf("[Parameter(%sPosition = 0, ValueFromPipeline, "+
			"ValueFromPipelineByPropertyName)]\n        [Alias('Name')] [string] $%s", must, arg))
		if words += " + $" + arg; must == "" {
			words = strings.Replace(words, "$"+arg, fmt.Sprintf("@($%s | Where-Object { $_ })", arg), 1)
		}
		if choice != "" {
			choice = strings.Replace(choice, ") }", ") + $"+arg+" }", 1)
		}
	}
	for other := range instead {
		params = append(params, "[switch] $"+other)
	}
	try := ""
	for _, f := range flags {
		long, usage := f.Names()[0], plainText(f.(cli.DocGenerationFlag).GetUsage())
		param := parameterName(long)
		switch f.(type) {
		case *cli.BoolFlag:
			if long == "dry-run" { // It maps to -WhatIf.
				try = "SupportsShouldProcess"
				choice += "        if ($WhatIfPreference) { $command += '--dry-run' }\n" +
					"        elseif (-not $PSCmdlet.ShouldProcess(\"hactl $command\")) { return }\n"
				continue
			}
			if long == "follow" || long == "watch" {
				continue // These flags make the command run forever.
			}
			params = append(params, "[switch] $"+param)
		default:
			piped := ""
			if long == "node" && verb.ArgsUsage != "" { // Each result of Get-HaResource belongs to one node.
				piped = "[Parameter(ValueFromPipelineByPropertyName)] "
			}
			params = append(params, piped+"[string] $"+param)
		}
		fmt.Fprintf(b, "    .PARAMETER %s\n    %s\n", param, wrapTo(120, usage, 4, 4))
		options = append(options, fmt.Sprintf("%s = '--%s'", param, long))
	}
	params = append(params, "[string] $Timeout")
	options = append(options, "Timeout = '--timeout'")
	fmt.Fprintf(b, "    #>\n    [CmdletBinding(%s)]\n    param(\n        %s\n    )\n    process {\n"+
		"        $command = %s\n%s        Invoke-Hactl $command $PSBoundParameters @{\n            %s\n        }\n    }\n}\n",
		try, strings.Join(params, ",\n        "), words, choice, strings.Join(options, "\n            "))
}

// parameterName converts a flag name such as drain-timeout to DrainTimeout.
func parameterName(name string) string {
	var b strings.Builder
	for word := range strings.SplitSeq(name, "-") {
		b.WriteRune(unicode.ToUpper(rune(word[0])))
		b.WriteString(word[1:])
	}
	return b.String()
}

func plainText(s string) string { return strings.ReplaceAll(s, "`", "") }

func commandAt(t *testing.T, path string) *cli.Command {
	t.Helper()
	commands := newEnv(&buffer{}, &buffer{}).newApp().Commands
	var found *cli.Command
	for word := range strings.FieldsSeq(path) {
		i := slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == word })
		if i < 0 {
			t.Fatalf("there is no verb %q", path)
		}
		found, commands = commands[i], commands[i].Subcommands
	}
	return found
}

func TestPowerShellModuleMatchesCommands(t *testing.T) {
	var known []string
	for _, f := range cmdlets {
		known = append(known, f.verb)
		for _, verb := range f.instead {
			known = append(known, verb)
		}
	}
	var walk func(prefix string, all []*cli.Command)
	walk = func(prefix string, all []*cli.Command) {
		for _, c := range all {
			name := strings.TrimSpace(prefix + " " + c.Name)
			if len(c.Subcommands) > 0 {
				walk(name, c.Subcommands)
			} else if !c.Hidden && !slices.Contains(known, name) && !slices.Contains(notInModule, name) {
				t.Errorf("hactl %s has no function in the PowerShell module: name one in cmdlets, or add it to notInModule", name)
			}
		}
	}
	walk("", newEnv(&buffer{}, &buffer{}).newApp().Commands)
	file := filepath.Join("..", "..", "examples", "powershell", "HaCluster", "HaCluster.psm1")
	want := generateModule(t)
	if *rewrite {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is not up to date: go test ./cmd/hactl -rewrite (%v)", file, err)
	}
}
