// Package secret reads secrets from files, redacts them from text, hashes passwords and configures which TLS
// servers to trust. Secrets have their own files because the cluster configuration is displayed and
// replicated in clear text.
package secret

import (
	"fmt"
	"strings"

	"hacluster/internal/base/fsutil"
)

// maxFileSize is the number of bytes that Read considers.
const maxFileSize = 16 << 10

// Read returns the first line of a secret file. It fails if the file is empty or not a regular file, or,
// except on Windows, if the file is accessible to all users.
func Read(path string) (string, error) {
	path = localPath(path)
	f, err := fsutil.OpenRegular(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	if err := checkPermissions(info, path); err != nil {
		return "", err
	}
	buf := make([]byte, maxFileSize)
	n, err := f.Read(buf)
	if n == 0 {
		return "", fmt.Errorf("%s is empty: %w", path, err)
	}
	line, _, _ := strings.Cut(string(buf[:n]), "\n")
	return strings.TrimSuffix(line, "\r"), nil
}
