package text

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
)

// AdminAccount is the account that may control had.
const AdminAccount = "administrator"

// FenceAgentsAdvice is the advice for missing fence agents.
const FenceAgentsAdvice = "remove the fence devices from the configuration, because a Windows node can become the " +
	"leader and fence agents run only on Linux"

// The commands are for PowerShell, where "sc" is an alias of Set-Content. "net" cannot restart a service.

// StartCommand returns the command that starts a service.
func StartCommand(service string) string { return "Start-Service " + quoteService(service) }

// StopCommand returns the command that stops a service.
func StopCommand(service string) string { return "Stop-Service " + quoteService(service) }

// ManualStartupCommand returns the command that sets a service's startup type to Manual, so that had can
// start it and Windows does not.
func ManualStartupCommand(service string) string {
	return "Set-Service " + quoteService(service) + " -StartupType Manual"
}

// EnableAgentCommand returns the command that starts the agent's service now and at each boot. A Windows
// machine has only one agent service.
func EnableAgentCommand(string) string { return "had install --now" }

// RestartAgentCommand restarts had on this node without downtime. Restart-Service would cause a switchover.
const RestartAgentCommand = "had install --now"

// InstallPackageCommand returns the command that upgrades had with the installer, without downtime. It
// returns "" for a version that is not a release, and for a downgrade, which the installer refuses.
func InstallPackageCommand(version string, downgrade bool) string {
	number := releaseNumber(version)
	if number == "" || downgrade {
		return ""
	}
	return "msiexec /i had-" + number + "-windows-amd64.msi"
}

// InstallBinariesCommand installs the binaries from the current directory. It can also downgrade.
const InstallBinariesCommand = `.\had.exe install --now`

// StatusCommand returns the command that shows whether a service is running.
func StatusCommand(service string) string { return "Get-Service " + quoteService(service) }

// LogCommand returns the command that shows a service's log.
func LogCommand(service string) string {
	return "Get-WinEvent -ProviderName " + quoteService(service)
}

// TailLogCommand returns the command that shows a service's latest log messages.
func TailLogCommand(service string) string { return LogCommand(service) + " -MaxEvents 50" }

// RemoveAddressCommand returns the command that removes an address from an interface.
func RemoveAddressCommand(address netip.Prefix, link string) string {
	return fmt.Sprintf("Remove-NetIPAddress -IPAddress %s -InterfaceAlias '%s'", address.Addr(), link)
}

// ServiceName returns the name that the system uses for a configured unit. The configuration is the same on all systems,
// and adds the suffix of systemd to the name of a Tomcat.
func ServiceName(unit string) string { return strings.TrimSuffix(unit, ".service") }

func quoteService(unit string) string { return quotePowerShell(ServiceName(unit)) }

// quotePowerShell quotes name if it contains characters that may be special to PowerShell.
func quotePowerShell(name string) string {
	plain := func(r rune) bool {
		return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '-' || r == '.'
	}
	if strings.IndexFunc(name, func(r rune) bool { return !plain(r) }) < 0 {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", "''") + "'"
}
