package secret

import (
	"io/fs"
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

// localPath maps a path under /etc/had to %ProgramData%\had. This lets Linux and Windows nodes share one
// cluster.toml, and gives the file the permissions of that directory. Under C:\etc, every user could read it.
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

// checkPermissions accepts every file. On Windows the mode does not reflect the access control list, which
// the file inherits from its directory.
func checkPermissions(fs.FileInfo, string) error { return nil }
