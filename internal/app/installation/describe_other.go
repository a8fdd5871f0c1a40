//go:build !linux

package installation

import "path/filepath"

// IsPackaged reports whether a file is one of Tomcat's own jars, or an unedited file of its upstream archive. Such files
// differ between members in the middle of every update.
func (in Installation) IsPackaged(path string) bool {
	if in.isArchive(path) {
		return false
	}
	if in.isTomcatJar(path) {
		return true
	}
	info, err := in.Files.Stat(path)
	return err == nil && in.isFromUpstreamArchive(info)
}

// IsOptional returns false, because packages are known only on Linux.
func (in Installation) IsOptional(string) bool { return false }

// isOnLocalDrive reports whether a path starts with a drive letter. Any other path may name a device, or a server to
// which Windows would log in with the machine's account.
func isOnLocalDrive(path string) bool {
	return filepath.IsAbs(path) && len(filepath.VolumeName(path)) == len("C:")
}
