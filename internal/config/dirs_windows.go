package config

import (
	"path/filepath"

	"golang.org/x/sys/windows"
)

// defaultDirs returns the directories for had.toml and certificates, for persistent data, and for runtime
// files.
func defaultDirs() (etc, data, run string) {
	programData, err := windows.KnownFolderPath(windows.FOLDERID_ProgramData, 0)
	if err != nil {
		// Do not fall back to the environment, which a user could change, or to a path that depends on the
		// current drive.
		programData = `C:\ProgramData`
	}
	etc = filepath.Join(programData, "had")
	return etc, filepath.Join(etc, "data"), filepath.Join(etc, "run")
}

// hasWatchdog says whether had supports watchdog devices on this system.
const hasWatchdog = false
