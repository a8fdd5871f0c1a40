package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// runMarker is the path of a file that exists while the service of a script may be running: from before each
// start until the status command reports it as stopped. If the script is later missing, the marker decides
// whether the service counts as stopped. It is a file because the supervisor and the next agent need it too.
// An empty path always counts as set.
type runMarker string

// runMarkerFor returns the marker of a resource. dir must be a directory that a reboot clears.
func runMarkerFor(dir, group, resource string) runMarker {
	if dir == "" {
		return ""
	}
	return runMarker(filepath.Join(dir, group, resource+".ran"))
}

// IsSet reports whether the service may be running.
func (m runMarker) IsSet() bool {
	if m == "" {
		return true
	}
	_, err := os.Lstat(string(m))
	return !errors.Is(err, fs.ErrNotExist)
}

// Update creates or removes the marker.
func (m runMarker) Update(mayBeRunning bool) error {
	if m == "" || mayBeRunning == m.IsSet() {
		return nil
	}
	var err error
	if !mayBeRunning {
		err = os.Remove(string(m))
	} else if err = os.MkdirAll(filepath.Dir(string(m)), 0o755); err == nil {
		err = os.WriteFile(string(m), nil, 0o644)
	}
	if err != nil {
		return fmt.Errorf("recording whether the service may be running: %w", err)
	}
	return nil
}
