package confgen

import (
	"fmt"
	"strings"
	"time"
)

// This file has the instructions that differ between Linux and Windows. The commands for Windows are for PowerShell.

// installAdvice says where to put a generated file for httpd.
func (w *configWriter) installAdvice() string {
	return w.system.Choose("Install it in Apache's configuration directory, on Debian as /etc/apache2/conf-enabled/tomcat.conf.",
		`The instructions for Windows in this file are untested. Run their commands in PowerShell as an administrator. `+
			`Save this file as conf\tomcat.conf in `+w.serverRoot()+`, and add the line "Include conf/tomcat.conf" to httpd.conf.`)
}

// serverRoot describes the directory in which httpd resolves relative paths.
func (w *configWriter) serverRoot() string {
	return w.system.Choose("the directory of apache2.conf or httpd.conf", `Apache's ServerRoot (usually C:\Apache24)`)
}

// writeSecretInclude includes the file that defines the AJP secret.
func (w *configWriter) writeSecretInclude() {
	// The file is protected while it is still empty. The SIDs of SYSTEM and Administrators work in every language.
	powerShell := strings.Join([]string{
		"New-Item " + secretFile,
		"icacls " + secretFile + " /inheritance:r /grant '*S-1-5-18:F' '*S-1-5-32-544:F'",
		randomHexInPowerShell(32),
		"Set-Content " + secretFile + ` "Define ajp_secret $hex"`,
	}, "\n")

	w.comment(fmt.Sprintf("The AJP secret that Tomcat requires. Keep it in a separate file that only %s can read, in %s. "+
		"To create the file, run %s in that directory:", w.system.Choose("root", "administrators and Apache's account (by default SYSTEM)"),
		w.serverRoot(), w.system.Choose("this command", "these commands")),
		w.system.Choose("(umask 077; echo Define ajp_secret $(openssl rand -hex 32) > "+secretFile+")", powerShell))
	w.write(fmt.Sprintf("Include %q", secretFile))
}

// sessionKeyCommand returns a command that prints the property with a new key for session replication.
func (w *configWriter) sessionKeyCommand() string {
	return w.system.Choose("echo session.key=$(openssl rand -hex 16)", randomHexInPowerShell(16)+`; "session.key=$hex"`)
}

// randomHexInPowerShell returns commands that set $hex to the given number of random bytes.
func randomHexInPowerShell(size int) string {
	return fmt.Sprintf("$bytes = [byte[]]::new(%d); [Security.Cryptography.RandomNumberGenerator]::Create().GetBytes($bytes)\n"+
		"$hex = [BitConverter]::ToString($bytes).Replace('-', '')", size)
}

// writeKeepaliveAdvice recommends TCP keepalive settings that detect a dead machine soon, but not before the
// ping timeout.
func (w *configWriter) writeKeepaliveAdvice(ping time.Duration) {
	const idleSeconds = 5
	probeSeconds := min(max(3, ceilSeconds(ping)), 127) // Linux accepts at most 127 probes.
	linux := fmt.Sprintf("%[1]stime = %[2]d\n%[1]sintvl = 1\n%[1]sprobes = %[3]d", "net.ipv4.tcp_keepalive_", idleSeconds, probeSeconds)

	// Windows sends a fixed number of probes (see SO_KEEPALIVE in the Winsock reference), and counts in milliseconds.
	const windowsProbes = 10
	windows := fmt.Sprintf("%[1]s KeepAliveTime %[2]d\n%[1]s KeepAliveInterval %[3]d",
		`Set-ItemProperty HKLM:\SYSTEM\CurrentControlSet\Services\Tcpip\Parameters`, idleSeconds*1000, probeSeconds*1000/windowsProbes)

	w.comment(fmt.Sprintf("By default, %s sends the first keepalive probe after two hours. To detect a dead server within %d seconds, %s:",
		w.system.Choose("Linux", "Windows"), idleSeconds+probeSeconds,
		w.system.Choose("add these lines to /etc/sysctl.d/50-tomcat.conf", "run these commands, which affect all programs, and reboot")),
		w.system.Choose(linux, windows))
}
