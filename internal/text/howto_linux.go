package text

import (
	"net/netip"
	"strings"
)

// Admin is the account that may control had.
const Admin = "root"

// PackagedUnits is where a package installs the systemd units of had.
const PackagedUnits = "/usr/lib/systemd/system"

// FenceAgents says how to get the agents of fence devices.
const FenceAgents = "install what is missing on every node (Debian: apt-get install fence-agents)"

// Start is the command that starts a service.
func Start(service string) string { return "systemctl start " + service }

// Stop is the command that stops a service.
func Stop(service string) string { return "systemctl stop " + service }

// EnableAgent is the command that starts the service of an agent, now and at each boot.
func EnableAgent(service string) string { return "systemctl enable --now " + service }

// RestartAgent is the command that restarts had on this node without an outage.
const RestartAgent = "systemctl restart had"

// InstallPackage is the command that gives this node another version of had, newer or older, by its package. The agent
// restarts without an outage. Empty: packages are of releases and their candidates only.
func InstallPackage(version string, _ bool) string {
	number := released(strings.Replace(version, "-rc.", "~rc.", 1)) // as a deb is called, which sorts before the release
	if number == "" {
		return ""
	}
	return "apt install ./had_" + number + "_*.deb"
}

// InstallByHand is the same with the programs.
const InstallByHand = "install had hactl /usr/local/bin/ && " + RestartAgent

// State is the command that shows whether a service runs.
func State(service string) string { return "systemctl status " + service }

// Log is the command that shows the log of a service.
func Log(service string) string { return "journalctl -u " + service }

// Tail is the command that shows the newest messages of a service.
func Tail(service string) string { return Log(service) + " -n 50" }

// RemoveAddress is the command that removes an address from an interface.
func RemoveAddress(address netip.Prefix, link string) string {
	return "ip addr del " + address.String() + " dev " + link
}
