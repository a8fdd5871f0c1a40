package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

type requirement struct{ program, debianPackage string }

// requirements returns the programs that a system needs.
func requirements(system string) []requirement {
	switch {
	case strings.HasPrefix(system, "keepalived"):
		return []requirement{{"keepalived", "keepalived"}, {"curl", "curl"}}
	case strings.HasPrefix(system, "pacemaker"):
		return []requirement{{"pacemakerd", "pacemaker"}, {"corosync", "corosync"}, {"crm_resource", "pacemaker-cli-utils"},
			{"/usr/lib/ocf/resource.d/heartbeat/IPaddr2", "resource-agents"}, {"curl", "curl"}}
	}
	return nil
}

// checkInstalled returns an error that names the packages to install if a system lacks a program.
func checkInstalled(systems []string) error {
	var packages []string
	for _, system := range systems {
		for _, need := range requirements(system) {
			if _, err := exec.LookPath(need.program); err != nil && !slices.Contains(packages, need.debianPackage) {
				packages = append(packages, need.debianPackage)
			}
		}
	}
	if len(packages) == 0 {
		return nil
	}
	return fmt.Errorf("please install, without starting their services: apt-get install %s", strings.Join(packages, " "))
}

// describeMachine describes the host and the versions of the systems. Unknown values are left empty.
func describeMachine(ctx context.Context, systems []string) Machine {
	m := Machine{Processors: runtime.NumCPU(), Versions: map[string]string{}}
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(text)) {
			if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == "model name" {
				m.CPU = strings.TrimSpace(value)
				break
			}
		}
	}
	var u unix.Utsname
	if unix.Uname(&u) == nil {
		m.Kernel, _, _ = strings.Cut(unix.ByteSliceToString(u.Release[:]), "-") // Drop the vendor suffix.
	}
	for _, system := range systems {
		for _, need := range requirements(system) {
			if need.debianPackage == "curl" || m.Versions[need.debianPackage] != "" {
				continue
			}
			if out, err := exec.CommandContext(ctx, "dpkg-query", "--show", "--showformat=${Version}",
				need.debianPackage).Output(); err == nil {
				m.Versions[need.debianPackage] = string(out)
			}
		}
	}
	if out, err := exec.CommandContext(ctx, "git", "describe", "--always", "--dirty").Output(); err == nil {
		m.Versions["had"] = strings.TrimSpace(string(out))
	}
	return m
}
