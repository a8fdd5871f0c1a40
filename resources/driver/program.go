// This file knows whether this node can execute the programs of processes and scripts, and whether the service of
// a script may run.
//
// Without its status command nobody knows whether a script's service runs. If the program does not exist, a service
// that was not started here is stopped, and one that was may run.

package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
)

// Mark is a file that shows that the service of a script may run: from before each start until the status command
// reports the end. It is a file because the next agent and the supervisor must know it too. Empty: there is none, and
// the service may always run.
type Mark string

// MarkOf is the mark of a resource below a directory that a reboot deletes.
func MarkOf(dir, group, resource string) Mark {
	if dir == "" {
		return ""
	}
	return Mark(filepath.Join(dir, group, resource+".ran"))
}

// Set reports whether the service may run.
func (m Mark) Set() bool {
	if m == "" {
		return true
	}
	_, err := os.Lstat(string(m))
	return !errors.Is(err, fs.ErrNotExist)
}

// Note sets or removes the mark.
func (m Mark) Note(runs bool) error {
	if m == "" || runs == m.Set() {
		return nil
	}
	var err error
	if !runs {
		err = os.Remove(string(m))
	} else if err = os.MkdirAll(filepath.Dir(string(m)), 0o755); err == nil {
		err = os.WriteFile(string(m), nil, 0o644)
	}
	if err != nil {
		return fmt.Errorf("recording whether a service may run: %w", err)
	}
	return nil
}

// Unexecuted reports that a command has had no effect, because its program or its user does not exist here or may not
// be used.
func Unexecuted(err error) bool {
	var name user.UnknownUserError
	var id user.UnknownUserIdError
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.As(err, &name) ||
		errors.As(err, &id)
}
