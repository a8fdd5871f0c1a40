package driver

import (
	"crypto/rand"
	"encoding/json"
	"os"
	"path/filepath"

	"hacluster/internal/proc"
)

// Claim is a file by which one process at a time tells others that it is busy with something. It ends with that
// process. The empty Claim is never held, and everybody can take it.
type Claim string

// StopOf is the claim to have the stop command of a resource go on, below a directory that a reboot deletes.
func StopOf(dir, group, resource string) Claim {
	if dir == "" {
		return ""
	}
	return Claim(filepath.Join(dir, group, resource+".stopping"))
}

// Held reports whether a process that lives has the claim.
func (c Claim) Held() bool {
	var holder proc.ID
	text, err := os.ReadFile(string(c))
	if err != nil || json.Unmarshal(text, &holder) != nil {
		return false
	}
	alive, _ := holder.Alive()
	return alive
}

// Take returns false if the claim is held. Where the file cannot be written the work goes on without it.
func (c Claim) Take() bool {
	self, err := proc.Identify(os.Getpid())
	if err != nil || c == "" {
		return true
	}
	text, _ := json.Marshal(self)
	draft := string(c) + "." + rand.Text()
	defer os.Remove(draft)
	_ = os.MkdirAll(filepath.Dir(draft), 0o755)
	if os.WriteFile(draft, text, 0o644) != nil || os.Link(draft, string(c)) == nil { // of two that link, one fails
		return true
	}
	if c.Held() {
		return false
	}
	_ = os.Rename(draft, string(c)) // its holder has died
	return true
}

// Release ends the claim.
func (c Claim) Release() { _ = os.Remove(string(c)) }
