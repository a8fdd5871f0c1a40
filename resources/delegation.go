package resources

import (
	"path"
	"slices"
	"strings"
)

// delegators are the programs that start a service outside the caller's cgroup, with the subcommands that do so.
var delegators = map[string][]string{
	"docker":         {"run", "start", "restart", "exec", "up"},
	"docker-compose": {"run", "start", "restart", "exec", "up"},
	"podman":         {"run", "start", "restart", "exec", "up", "play"},
	"podman-compose": {"run", "start", "restart", "exec", "up"},
	"nerdctl":        {"run", "start", "restart", "exec", "up"},
	"ctr":            {"run", "start"},
	"lxc":            {"start", "launch", "exec"},
	"incus":          {"start", "launch", "exec"},
	"machinectl":     {"start", "shell"},
	"virsh":          {"start", "create"},
	"supervisorctl":  {"start", "restart"},
	"systemctl":      {"start", "restart"},
}

// containerClients are the delegators that can put a container into a given slice.
var containerClients = []string{"docker", "docker-compose", "podman", "podman-compose", "nerdctl"}

// StartsContainer reports whether a result of DelegatingCommand can put a container into a given slice.
func StartsContainer(delegate string) bool {
	program, _, _ := strings.Cut(delegate, " ")
	return slices.Contains(containerClients, program)
}

// wrappers are the programs that run a command from their arguments.
var wrappers = []string{"sh", "bash", "dash", "env", "exec", "nice", "nohup", "flock", "timeout", "su", "sudo", "runuser"}

// DelegatingCommand returns the part of a command line that hands the service to another daemon, or "".
func DelegatingCommand(argv []string) string {
	if len(argv) == 0 {
		return ""
	}
	if !slices.Contains(wrappers, path.Base(argv[0])) {
		return delegatingProgram(argv)
	}
	isSeparator := func(r rune) bool { return strings.ContainsRune(";&|()\n", r) }
	for command := range strings.FieldsFuncSeq(strings.Join(argv, " "), isSeparator) {
		words := strings.Fields(command)
		for i := range words {
			if found := delegatingProgram(words[i:]); found != "" {
				return found
			}
		}
	}
	return ""
}

func delegatingProgram(argv []string) string {
	program := path.Base(argv[0])
	if program == "systemd-run" {
		return program
	}
	// With this option, which Quadlet sets, the container stays below the cgroup of the unit (podman-run(1)).
	if program == "podman" && strings.Contains(strings.Join(argv, "=")+"=", "=--cgroups=split=") {
		return ""
	}
	for _, arg := range argv[1:] {
		if slices.Contains(delegators[program], arg) {
			return program + " " + arg
		}
	}
	return ""
}
