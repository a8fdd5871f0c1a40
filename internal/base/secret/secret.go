// Package secret reads secrets from files, redacts them from text, hashes passwords and configures which TLS
// servers to trust. Secrets have their own files because the cluster configuration is displayed and
// replicated in clear text.
package secret

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/textfile"
)

// maxFileSize is the number of bytes that Read considers.
const maxFileSize = 16 << 10

// Read returns the first line of a secret file that is not blank. It fails if the file is empty or not a regular file, or,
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
	content, err := io.ReadAll(io.LimitReader(f, maxFileSize))
	if err != nil {
		return "", err
	}

	// Spaces can be part of a password, so only the line break is removed.
	text := string(textfile.Decode(content))
	for line := range strings.Lines(text) {
		switch line = strings.TrimRight(line, "\r\n"); {
		case strings.TrimSpace(line) == "":
		case strings.ContainsAny(line, "\r\x00"):
			return "", fmt.Errorf("%s contains a carriage return or NUL within a line. Save the file as plain text in UTF-8", path)
		case strings.Contains(line, "\ufffd"), strings.Contains(line, "\ufeff"):
			return "", fmt.Errorf("%s has a damaged character or a second byte order mark. Save the file as plain text in UTF-8", path)
		case len(content) == maxFileSize && strings.HasSuffix(text, line):
			return "", fmt.Errorf("the first line of %s is longer than the limit of 16 KiB", path)
		default:
			return line, nil
		}
	}
	return "", fmt.Errorf("%s is empty. Write the secret into its first line", path)
}

// NoteHiddenMistake returns a sentence for the error about a rejected secret, if it has a likely mistake that no editor shows. Otherwise
// it returns "". Such a secret is still sent as it is, because the server may expect these bytes.
func NoteHiddenMistake(path, value string) string {
	switch {
	case strings.TrimSpace(value) != value:
		return "The secret in " + path + " begins or ends with a space, which counts as a part of it"
	case !utf8.ValidString(value):
		return "The secret in " + path + " is not encoded in UTF-8. Save the file as UTF-8"
	}
	return ""
}
