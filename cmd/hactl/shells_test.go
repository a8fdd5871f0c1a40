//go:build release

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestCompletionScriptSyntax(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		script := completionScripts[shell]
		t.Run(shell, func(t *testing.T) {
			path, err := exec.LookPath(shell)
			if err != nil {
				t.Skipf("needs %s", shell)
			}
			cmd := exec.CommandContext(testContext(t), path, "-n")
			cmd.Stdin = strings.NewReader(script)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		})
	}
}

// A fake hactl records the arguments that the module passes.
func TestPowerShellModuleRuns(t *testing.T) {
	if _, err := exec.LookPath("pwsh"); err != nil || runtime.GOOS == "windows" {
		t.Skip("optional: Debian has no PowerShell, so this test runs only on Linux with pwsh in the path")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "hactl"), []byte(`#!/bin/sh
shift 2; echo "$*" >>"$0.calls"
case $* in
  "resource list") printf '[\n  {"name": "tomcat", "node": "n2"}\n]\n' ;;
  events) printf '{"seq": 1}\n{"seq": 2}\n' ;;
  "node drain n9") echo '{"error":{"message":"no such node"}}' >&2; exit 1 ;;
esac
`), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	out, err := exec.CommandContext(t.Context(), "pwsh", "-NoProfile", "-NonInteractive", "-Command", `
		$ErrorActionPreference = 'Stop'
		Import-Module ../../examples/powershell/HaCluster
		Get-HaResource | Stop-HaResource -Confirm:$false
		Move-HaGroup web -To n2 -WhatIf
		(Get-HaEvent).seq -join ','
		try { Suspend-HaNode n9 -Drain; 'goes on' } catch { "$_".Trim() }
		try { Stop-HaGroup web } catch { 'asks' }
		$WhatIfPreference = $true
		Stop-HaGroup web`).CombinedOutput()
	if want := "1,2\nno such node.\nasks\n"; err != nil || string(out) != want {
		t.Errorf("it prints %q (%v), want %q", out, err, want)
	}
	const want = "resource list\nresource offline tomcat --yes --node=n2\ngroup move web --dry-run --to=n2\nevents\n" +
		"node drain n9\ngroup offline web --dry-run\n"
	if calls, _ := os.ReadFile(filepath.Join(dir, "hactl.calls")); string(calls) != want {
		t.Errorf("it calls\n%s\nwant\n%s", calls, want)
	}
}
