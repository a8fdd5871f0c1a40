package secret

import "io/fs"

// checkPermissions accepts every file: the mode says nothing of its access control list, which comes from its folder.
func checkPermissions(fs.FileInfo, string) error { return nil }
