package config

// defaultDirs are where a node keeps had.toml and its certificates, its data, and what a reboot may delete.
func defaultDirs() (etc, data, run string) { return "/etc/had", "/var/lib/had", "/run/had" }

// hasWatchdog says whether had uses the watchdog devices of this system.
const hasWatchdog = true
