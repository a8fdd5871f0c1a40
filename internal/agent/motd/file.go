package motd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// tempSuffix is constant, so that Remove finds what a killed agent has left. pam_motd shows all files of the directory.
const tempSuffix = ".new"

// Write replaces the file atomically, unless it already has the message. The file is in /run, so it is not synced.
func Write(file, message string) error {
	if current, err := os.ReadFile(file); err == nil && string(current) == message {
		return nil
	}

	// pam_motd reads as the user who logs in, so the modes must not depend on the umask of had.
	dir := filepath.Dir(file)
	if err := os.Mkdir(dir, 0o755); err == nil {
		if err := os.Chmod(dir, 0o755); err != nil {
			return err
		}
	}
	temp := file + tempSuffix
	defer os.Remove(temp)
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(message)
	if err := errors.Join(err, f.Chmod(0o644), f.Close()); err != nil {
		return err
	}
	return os.Rename(temp, file)
}

// Remove deletes the file, if there is one. It does nothing if file is empty.
func Remove(file string) error {
	if file == "" {
		return nil
	}
	_ = os.Remove(file + tempSuffix)
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
