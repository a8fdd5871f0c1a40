package text

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
)

// Admin is the account that may control had.
const Admin = "administrator"

// FenceAgents says how to get the agents of fence devices.
const FenceAgents = "remove the fence devices while a Windows node may lead: their agents run on Linux only"

// The commands are those of PowerShell: "sc" is another command there, and "net" cannot restart a service.

// Start is the command that starts a service.
func Start(service string) string { return "Start-Service " + word(service) }

// Stop is the command that stops a service.
func Stop(service string) string { return "Stop-Service " + word(service) }

// Manual is the command that lets only others than Windows start a service, also one that was disabled.
func Manual(service string) string { return "Set-Service " + word(service) + " -StartupType Manual" }

// EnableAgent is the command that starts the service of an agent, now and at each boot. Windows has only one.
func EnableAgent(string) string { return "had install --now" }

// RestartAgent is the command that restarts had on this node without an outage. Restart-Service hands over first.
const RestartAgent = "had install --now"

// InstallPackage is the command that gives this node another version of had by its installer. The agent restarts
// without an outage. Empty: installers are of releases only, and refuse to go back to an older one.
func InstallPackage(version string, back bool) string {
	number := released(version)
	if number == "" || back {
		return ""
	}
	return "msiexec /i had-" + number + "-windows-amd64.msi"
}

// InstallByHand is the same with the programs, in a new folder. It also goes back to an older version.
const InstallByHand = `.\had.exe install --now`

// State is the command that shows whether a service runs.
func State(service string) string { return "Get-Service " + word(service) }

// Log is the command that shows the log of a service.
func Log(service string) string { return "Get-WinEvent -ProviderName " + word(service) }

// Tail is the command that shows the newest messages of a service.
func Tail(service string) string { return Log(service) + " -MaxEvents 50" }

// RemoveAddress is the command that removes an address from an interface.
func RemoveAddress(address netip.Prefix, link string) string {
	return fmt.Sprintf("Remove-NetIPAddress -IPAddress %s -InterfaceAlias '%s'", address.Addr(), link)
}

// word writes a name for PowerShell: in quotes if it has more than letters, digits and what means nothing there.
func word(name string) string {
	plain := func(r rune) bool {
		return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '-' || r == '.'
	}
	if strings.IndexFunc(name, func(r rune) bool { return !plain(r) }) < 0 {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", "''") + "'"
}
