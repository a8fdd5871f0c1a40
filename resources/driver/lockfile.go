package driver

import (
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"

	"hacluster/internal/base/proc"
)

// lockFile is the path of a file that names the process which holds a lock. The lock lapses when that process
// exits. An empty path is never held and can always be locked.
type lockFile string

// IsHeld reports whether a live process holds the lock.
func (f lockFile) IsHeld() bool {
	var holder proc.ID
	text, err := os.ReadFile(string(f))
	if err != nil {
		return false
	}
	if err := json.Unmarshal(text, &holder); err != nil {
		return false
	}
	alive, _ := holder.Alive()
	return alive
}

// TryLock acquires the lock unless it is held. It also returns true if the file cannot be written, so that
// the caller proceeds without the lock.
func (f lockFile) TryLock() bool {
	self, err := proc.Identify(os.Getpid())
	if err != nil || f == "" {
		return true
	}
	text, _ := json.Marshal(self)
	draft := string(f) + "." + rand.Text()
	defer os.Remove(draft)
	_ = os.MkdirAll(filepath.Dir(draft), 0o755)
	if err := os.WriteFile(draft, text, 0o644); err != nil {
		return true
	}
	if err := os.Link(draft, string(f)); err == nil { // Only one of several concurrent links can succeed.
		return true
	}
	if f.IsHeld() {
		return false
	}
	_ = os.Rename(draft, string(f)) // The previous holder has exited.
	return true
}

// Unlock releases the lock.
func (f lockFile) Unlock() { _ = os.Remove(string(f)) }
