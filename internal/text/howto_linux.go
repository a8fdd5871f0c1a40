package text

import (
	"net/netip"
	"strings"
)

// AdminAccount is the account that may control had.
const AdminAccount = "root"

// PackagedUnitDir is where a package installs the systemd units of had.
const PackagedUnitDir = "/usr/lib/systemd/system"

// FenceAgentsAdvice says how to get the agents of fence devices.
const FenceAgentsAdvice = "install what is missing on every node (Debian: apt-get install fence-agents)"

// StartCommand is the command that starts a service.
func StartCommand(service string) string { return "systemctl start " + service }

// StopCommand is the command that stops a service.
func StopCommand(service string) string { return "systemctl stop " + service }

// EnableAgentCommand is the command that starts the service of an agent, now and at each boot.
func EnableAgentCommand(service string) string { return "systemctl enable --now " + service }

// RestartAgentCommand is the command that restarts had on this node without an outage.
const RestartAgentCommand = "systemctl restart had"

// InstallPackageCommand is the command that gives this node another version of had, newer or older, by its package. The agent
// restarts without an outage. Empty: packages are of releases and their candidates only.
func InstallPackageCommand(version string, _ bool) string {
	number := releaseNumber(strings.Replace(version, "-rc.", "~rc.", 1)) // as a deb is called, which sorts before the release
	if number == "" {
		return ""
	}
	return "apt install ./had_" + number + "_*.deb"
}

// InstallBinariesCommand is the same with the programs.
const InstallBinariesCommand = "install had hactl /usr/local/bin/ && " + RestartAgentCommand

// StatusCommand is the command that shows whether a service runs.
func StatusCommand(service string) string { return "systemctl status " + service }

// LogCommand is the command that shows the log of a service.
func LogCommand(service string) string { return "journalctl -u " + service }

// TailLogCommand is the command that shows the newest messages of a service.
func TailLogCommand(service string) string { return LogCommand(service) + " -n 50" }

// RemoveAddressCommand is the command that removes an address from an interface.
func RemoveAddressCommand(address netip.Prefix, link string) string {
	return "ip addr del " + address.String() + " dev " + link
}
