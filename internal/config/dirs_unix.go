//go:build unix

package config

// defaultDirs returns the directories for had.toml and certificates, for persistent data, and for runtime
// files.
func defaultDirs() (etc, data, run string) { return "/etc/had", "/var/lib/had", "/run/had" }

// hasWatchdog says whether had supports watchdog devices on this system. It is also true on macOS, where hactl only
// validates files for Linux nodes.
const hasWatchdog = true
