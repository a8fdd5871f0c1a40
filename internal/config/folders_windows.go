package config

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// defaultDirs are where a node keeps had.toml and its certificates, its data, and what a reboot may delete.
func defaultDirs() (etc, data, run string) {
	all, err := windows.KnownFolderPath(windows.FOLDERID_ProgramData, 0)
	if err != nil {
		// The environment is not asked: a user could change it. A path without a drive would depend on the current one.
		all = `C:\ProgramData`
	}
	etc = filepath.Join(all, "had")
	return etc, filepath.Join(etc, "data"), filepath.Join(etc, "run")
}

// hasWatchdog says whether had uses the watchdog devices of this system.
const hasWatchdog = false
