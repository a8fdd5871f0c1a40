package secret

import (
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

// localPath finds a file below /etc/had in the folder that takes its place here. So nodes of both systems can share a
// cluster.toml, and the file has the rights of that folder. In C:\etc every user could read it.
func localPath(path string) string {
	rest, ours := strings.CutPrefix(filepath.ToSlash(path), "/etc/had/")
	if !ours {
		return path
	}
	data, err := windows.KnownFolderPath(windows.FOLDERID_ProgramData, 0)
	if err != nil {
		data = `C:\ProgramData`
	}
	return filepath.Join(data, "had", filepath.FromSlash(rest))
}
