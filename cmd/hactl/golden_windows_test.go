package main

import (
	"path/filepath"
	"regexp"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
)

// keyFileMode is the mode of any file on Windows, where the ACL of the directory protects keys.
const keyFileMode = "-rw-rw-rw- "

// matchesGolden compares output with a golden file that contains Linux commands and paths. It ignores line
// breaks because the Windows equivalents have different lengths.
func matchesGolden(got, want string) bool {
	one := func(text string) string { return filepath.ToSlash(strings.Join(strings.Fields(text), " ")) }
	n := config.DefaultNode()
	linux := strings.NewReplacer(
		text.StartCommand("had"), "systemctl start had",
		"`"+text.RestartAgentCommand+"` there", "`systemctl restart had` there", // hactl init prints the same command.
		"as "+text.AdminAccount, "as root",
		filepath.ToSlash(text.TailLogCommand("had")), "journalctl -u had -n 50",
		"./had.exe install --now", "install had hactl /usr/local/bin/ && systemctl restart had",
		"Give its service name", "Give its systemd unit",
		"hactl protect Tomcat10", "hactl protect tomcat10",
		filepath.ToSlash(n.DataDir), "/var/lib/had",
		filepath.ToSlash(filepath.Dir(n.DataDir)), "/etc/had",
	)
	packaged := regexp.MustCompile(`msiexec /i had-(\S+)-windows-amd64.msi`)
	const back = "apt install ./had_1.0.0_*.deb or, if had was installed without a package: " // The installer cannot downgrade.
	return packaged.ReplaceAllString(linux.Replace(one(got)), "apt install ./had_${1}_*.deb") ==
		strings.ReplaceAll(one(want), back, "")
}
