package secret

import (
	"fmt"
	"io/fs"
)

// checkPermissions refuses a file that every user may read.
func checkPermissions(info fs.FileInfo, path string) error {
	if info.Mode().Perm()&0o007 != 0 {
		return fmt.Errorf("%s may be read by every user of this node: chmod o= %s", path, path)
	}
	return nil
}
