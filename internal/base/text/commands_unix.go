//go:build unix

package text

import (
	"net/netip"
	"strings"
)

// AdminAccount is the account that may control had.
const AdminAccount = "root"

// PackagedUnitDir is the directory in which the package installs had's systemd units.
const PackagedUnitDir = "/usr/lib/systemd/system"

// FenceAgentsAdvice is the advice for missing fence agents.
const FenceAgentsAdvice = "install the missing fence agents on every node (Debian: apt-get install fence-agents)"

// ServiceName returns the name that the system uses for a configured unit.
func ServiceName(unit string) string { return unit }

// StartCommand returns the command that starts a service.
func StartCommand(service string) string { return "systemctl start " + service }

// StopCommand returns the command that stops a service.
func StopCommand(service string) string { return "systemctl stop " + service }

// ManualStartupCommand returns the command that disables the start of a service at boot.
func ManualStartupCommand(service string) string { return "systemctl disable " + service }

// EnableAgentCommand returns the command that starts the agent's service now and at each boot.
func EnableAgentCommand(service string) string { return "systemctl enable --now " + service }

// RestartAgentCommand restarts had on this node without downtime.
const RestartAgentCommand = "systemctl restart had"

// InstallPackageCommand returns the command that upgrades or downgrades had from a package, without downtime.
// It returns "" unless the version has a form that scripts/package accepts, because no other version has a
// package.
func InstallPackageCommand(version string, _ bool) string {
	number := releaseNumber(strings.NewReplacer("-rc.", "~rc.", "-dev.", "~dev.").Replace(version)) // Debian sorts "~" before the release.
	if number == "" {
		return ""
	}
	return "apt install ./had_" + number + "_*.deb"
}

// InstallBinariesCommand installs the binaries from the current directory and restarts the agent.
const InstallBinariesCommand = "install had hactl /usr/local/bin/ && " + RestartAgentCommand

// StatusCommand returns the command that shows whether a service is running.
func StatusCommand(service string) string { return "systemctl status " + service }

// LogCommand returns the command that shows a service's log.
func LogCommand(service string) string { return "journalctl -u " + service }

// TailLogCommand returns the command that shows a service's latest log messages.
func TailLogCommand(service string) string { return LogCommand(service) + " -n 50" }

// RemoveAddressCommand returns the command that removes an address from an interface.
func RemoveAddressCommand(address netip.Prefix, link string) string {
	return "ip addr del " + address.String() + " dev " + link
}
