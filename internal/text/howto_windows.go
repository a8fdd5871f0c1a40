package text

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
)

// AdminAccount is the account that may control had.
const AdminAccount = "administrator"

// FenceAgentsAdvice says how to get the agents of fence devices.
const FenceAgentsAdvice = "remove the fence devices while a Windows node may lead: their agents run on Linux only"

// The commands are those of PowerShell: "sc" is another command there, and "net" cannot restart a service.

// StartCommand is the command that starts a service.
func StartCommand(service string) string { return "Start-Service " + quotePowerShell(service) }

// StopCommand is the command that stops a service.
func StopCommand(service string) string { return "Stop-Service " + quotePowerShell(service) }

// ManualStartupCommand is the command that lets only others than Windows start a service, also one that was disabled.
func ManualStartupCommand(service string) string {
	return "Set-Service " + quotePowerShell(service) + " -StartupType Manual"
}

// EnableAgentCommand is the command that starts the service of an agent, now and at each boot. Windows has only one.
func EnableAgentCommand(string) string { return "had install --now" }

// RestartAgentCommand is the command that restarts had on this node without an outage. Restart-Service hands over first.
const RestartAgentCommand = "had install --now"

// InstallPackageCommand is the command that gives this node another version of had by its installer. The agent restarts
// without an outage. Empty: installers are of releases only, and refuse to go back to an older one.
func InstallPackageCommand(version string, downgrade bool) string {
	number := releaseNumber(version)
	if number == "" || downgrade {
		return ""
	}
	return "msiexec /i had-" + number + "-windows-amd64.msi"
}

// InstallBinariesCommand is the same with the programs, in a new folder. It also goes back to an older version.
const InstallBinariesCommand = `.\had.exe install --now`

// StatusCommand is the command that shows whether a service runs.
func StatusCommand(service string) string { return "Get-Service " + quotePowerShell(service) }

// LogCommand is the command that shows the log of a service.
func LogCommand(service string) string {
	return "Get-WinEvent -ProviderName " + quotePowerShell(service)
}

// TailLogCommand is the command that shows the newest messages of a service.
func TailLogCommand(service string) string { return LogCommand(service) + " -MaxEvents 50" }

// RemoveAddressCommand is the command that removes an address from an interface.
func RemoveAddressCommand(address netip.Prefix, link string) string {
	return fmt.Sprintf("Remove-NetIPAddress -IPAddress %s -InterfaceAlias '%s'", address.Addr(), link)
}

// quotePowerShell writes a name for PowerShell: in quotes if it has more than letters, digits and what means nothing there.
func quotePowerShell(name string) string {
	plain := func(r rune) bool {
		return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '-' || r == '.'
	}
	if strings.IndexFunc(name, func(r rune) bool { return !plain(r) }) < 0 {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", "''") + "'"
}
