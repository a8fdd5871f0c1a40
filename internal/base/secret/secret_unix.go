//go:build unix

package secret

import (
	"fmt"
	"io/fs"
)

// checkPermissions returns an error if the file is accessible to all users.
func checkPermissions(info fs.FileInfo, path string) error {
	if info.Mode().Perm()&0o007 != 0 {
		return fmt.Errorf("%s is readable by all users of this node. To correct this, run: chmod o= %s", path, path)
	}
	return nil
}

func localPath(path string) string { return path }
