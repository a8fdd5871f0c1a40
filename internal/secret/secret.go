// Package secret reads passwords, tokens and keys from files, because the configuration of the cluster is shown, and
// copied to all nodes, in clear text.
package secret

import (
	"fmt"
	"os"
	"strings"
)

// maxFileSize bounds a file with a secret, in bytes.
const maxFileSize = 16 << 10

// Read returns the first line of a file that only the agent's user and group may read.
func Read(path string) (string, error) {
	path = localPath(path)
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return "", err
	case !info.Mode().IsRegular():
		return "", fmt.Errorf("%s is not a regular file", path)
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
