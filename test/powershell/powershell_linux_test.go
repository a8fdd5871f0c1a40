//go:build release

package powershell

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// stubHactl records its arguments, separated by "|", and answers a few commands.
const stubHactl = `#!/bin/sh
if [ "$1" = --output ]; then shift 2; fi
(IFS='|'; printf '%s\n' "$*") >>"$CALLS"
case $* in
  status) printf '{"health": "%s", "nodes": [{"name": "n1"}, {"name": "n2"}]}\n' "${HEALTH:-healthy}"; exit "${STATUS:-0}" ;;
  "resource list") printf '[\n  {"name": "tomcat", "node": "n2"}\n]\n' ;;
  "maintenance list") echo '[{"reason": "Größe 日本"}]' ;;
  events) printf '{"seq": 1}\n{"seq": 2}\n' ;;
  "config check "*) test -e "$3" ;;
  "node drain n9") echo '{"error":{"message":"no node Größe"}}' >&2; exit 1 ;;
  "group move web --wait") printf '{\n  "moves": [\n    {"from": "n1", "to": "n2", "downtime_ns": 80000000}\n  ]\n}\n' ;;
  "group move shop --wait") echo '{"error":{"code":"rolled-back","served":true,"moves":[{"to":"n1"}]}}' >&2; exit 1 ;;
  "node patch "*) exit "${PATCH:-0}" ;;
esac
`

// runScript runs source as a script file with its own scope, as an administrator's script has. It returns the
// output and the lines that the stubs have recorded. $env:EXAMPLES is the directory of the examples.
func runScript(t *testing.T, source string) (output, calls string) {
	t.Helper()
	if _, err := exec.LookPath("pwsh"); err != nil {
		t.Skip("needs pwsh")
	}
	dir, examples := t.TempDir(), filepath.Join(repositoryRoot(t), "examples", "powershell")
	source = "$ErrorActionPreference = 'Stop'\n" + source
	for name, content := range map[string]string{"hactl": stubHactl, "test.ps1": source, "calls": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "pwsh", "-NoProfile", "-NonInteractive", "-Command", "& ./test.ps1; exit 0")
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "CALLS="+filepath.Join(dir, "calls"),
		"PSModulePath="+examples, "EXAMPLES="+examples, "POWERSHELL_TELEMETRY_OPTOUT=1", "NO_COLOR=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("pwsh: %v\n%s", err, out)
	}
	recorded, err := os.ReadFile(filepath.Join(dir, "calls"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out)), strings.TrimSpace(string(recorded))
}

func repositoryRoot(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return root
}

type scriptCase struct{ name, script, output, calls string }

func runCases(t *testing.T, prelude string, cases []scriptCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			output, calls := runScript(t, prelude+c.script)
			if output != c.output {
				t.Errorf("the script prints\n%s\nwant\n%s", output, c.output)
			}
			calls = strings.ReplaceAll(calls, repositoryRoot(t), "")
			if calls != c.calls {
				t.Errorf("the script calls\n%s\nwant\n%s", calls, c.calls)
			}
		})
	}
}

func TestModule(t *testing.T) {
	runCases(t, "Import-Module HaCluster\n", []scriptCase{
		{
			name: "objects and the pipeline",
			script: `Get-HaResource | Stop-HaResource -Confirm:$false
				Clear-HaGroupFailure web -Node n2
				(Get-HaEvent).seq -join ','`,
			output: "1,2",
			calls:  "resource|list\nresource|offline|tomcat|--yes|--node=n2\ngroup|clear-failure|web|--node=n2\nevents",
		},
		{
			name: "preview and confirmation",
			script: `Move-HaGroup web -To n2 -WhatIf
				try { Stop-HaGroup web } catch { 'prompts' }
				$ConfirmPreference = 'None'
				Stop-HaGroup web
				$WhatIfPreference = $true
				Move-HaGroup web`,
			output: "prompts",
			calls:  "group|move|web|--dry-run|--to=n2\ngroup|offline|web|--yes\ngroup|move|web|--dry-run",
		},
		{
			name: "errors and exit codes",
			script: `try { Suspend-HaNode n9 -Drain; 'continues' } catch { $_.TargetObject.message }
				Suspend-HaNode n9 -Drain -ErrorAction SilentlyContinue; $LASTEXITCODE
				$env:HEALTH, $env:STATUS = 'degraded', 2
				(Get-HaCluster).health; $LASTEXITCODE`,
			output: "no node Größe\n1\ndegraded\n2",
			calls:  "node|drain|n9\nnode|drain|n9\nstatus",
		},
		{
			name: "results of a move",
			script: `(Move-HaGroup web -Wait).moves | ForEach-Object { "$($_.from) $($_.to) $($_.downtime_ns)" }
				try { Move-HaGroup shop -Wait } catch {
					$failure = $_.TargetObject
					"$($_.FullyQualifiedErrorId -like 'rolled-back*') $($failure.code) $($failure.served) $($failure.moves.to)"
				}`,
			output: "n1 n2 80000000\nTrue rolled-back True n1",
			calls:  "group|move|web|--wait\ngroup|move|shop|--wait",
		},
		{
			name: "relative paths",
			script: `New-Item sub/cluster.toml -Force | Out-Null
				Set-Location sub
				Test-HaConfiguration cluster.toml`,
			calls: "config|check|cluster.toml",
		},
		{
			name: "argument passing of PowerShell 5.1",
			script: `$global:PSNativeCommandArgumentPassing = 'Legacy'
				foreach ($reason in 'install "Java 21" now', 'C:\my dir\', 'a\"b\\"', 'Größe $1 & %x%', '') {
					Enable-HaMaintenance -Reason $reason
				}`,
			calls: `maintenance|on|--reason=install "Java 21" now
maintenance|on|--reason=C:\my dir\
maintenance|on|--reason=a\"b\\"
maintenance|on|--reason=Größe $1 & %x%
maintenance|on|--reason=`,
		},
		{
			name: "OEM code page",
			script: `[Console]::OutputEncoding = [Text.Encoding]::GetEncoding(437)
				(Get-HaMaintenance).reason -ceq 'Größe 日本'`,
			output: "True",
			calls:  "maintenance|list",
		},
	})
}

func TestPatchScript(t *testing.T) {
	// One class stands in for all objects of Windows Update. The step that $env:FAIL names has the result "failed".
	const prelude = `
		class WindowsUpdate {
			$Online; $Updates
			[object] CreateUpdateSearcher() { return [WindowsUpdate]::new() }
			[object] CreateUpdateDownloader() { return [WindowsUpdate]::new() }
			[object] CreateUpdateInstaller() { return [WindowsUpdate]::new() }
			[object] Search($criteria) { return $this.Record('search', "online=$($this.Online)") }
			[object] Download() { return $this.Record('download', $this.Updates) }
			[object] Install() { return $this.Record('install', $this.Updates) }
			[object] Record($step, $detail) {
				Add-Content $env:CALLS "$step $detail"
				return @{ ResultCode = $step -eq $env:FAIL ? 4 : 2; Updates = $env:NONE ? @() : @('KB1') }
			}
		}
		function New-Object { [WindowsUpdate]::new() }
		function Patch { try { & $env:EXAMPLES/../patch-night/had-patch.ps1 @args; $LASTEXITCODE } catch { 'failed' } }
`
	const (
		searched   = "search online=True"
		downloaded = searched + "\ndownload KB1"
		patched    = downloaded + "\nnode|patch|--reboot|--owner-delay|30m|--start-within|4h|--ready-within|1h|--|" +
			"powershell|-NoProfile|-NonInteractive|-ExecutionPolicy|Bypass|-File|/examples/patch-night/had-patch.ps1|-Install"
		installed = "search online=False\ninstall KB1"
	)
	runCases(t, prelude, []scriptCase{
		{"no updates", "$env:NONE = 1; Patch", "No updates are available.\n0", searched},
		{"failed search", "$env:NONE = 1; $env:FAIL = 'search'; Patch", "failed", searched},
		{"failed download", "$env:FAIL = 'download'; Patch", "failed", downloaded},
		{"updates", "Patch", "0", patched},
		{"failed turn", "$env:PATCH = 1; Patch", "1", patched},
		{"installation", "Patch -Install", "0", installed},
		{"failed installation", "$env:FAIL = 'install'; Patch -Install", "failed", installed},
	})
}

// The parser is that of PowerShell 7, so the test also rejects the operators that PowerShell 5.1 lacks. It requires
// ASCII, because PowerShell 5.1 reads a file without a byte order mark in the ANSI code page.
func TestAllScriptsParse(t *testing.T) {
	var files []string
	err := filepath.WalkDir(repositoryRoot(t), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Name() == ".git" && d.IsDir() || d.Name() == "node_modules" {
			return fs.SkipDir
		}
		if slices.Contains([]string{".ps1", ".psm1", ".psd1"}, filepath.Ext(path)) {
			files = append(files, path)
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d scripts: %v", len(files), err)
	}
	t.Setenv("SCRIPTS", strings.Join(files, "\n"))
	problems, _ := runScript(t, `
		$newOperators = 'AndAnd', 'OrOr', 'QuestionMark', 'QuestionQuestion', 'QuestionQuestionEquals', 'QuestionDot',
			'QuestionLBracket'
		foreach ($file in $env:SCRIPTS -split '\n') {
			$tokens = $errors = $null
			[void] [Management.Automation.Language.Parser]::ParseFile($file, [ref] $tokens, [ref] $errors)
			$errors | ForEach-Object { "${file}:$($_.Extent.StartLineNumber): $($_.Message)" }
			$tokens | Where-Object { "$($_.Kind)" -in $newOperators } |
				ForEach-Object { "${file}:$($_.Extent.StartLineNumber): PowerShell 5.1 lacks the operator $_" }
			Select-String -LiteralPath $file -CaseSensitive -Pattern '[^\x00-\x7f]' |
				ForEach-Object { "${file}:$($_.LineNumber): the line is not ASCII" }
		}`)
	if problems != "" {
		t.Error(problems)
	}
}
