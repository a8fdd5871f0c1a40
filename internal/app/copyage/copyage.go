// Package copyage remembers when a member's copy of a mirrored directory was last known to be current. That time survives a
// restart of the agent, but not a boot, after which the disk may be an older snapshot.
package copyage

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// A Cut is the latest cut that a member has sent or published. The zero value means that none is known.
type Cut struct {
	Token  string               `json:"token"` // identifies the directory
	Record cluster.MirrorRecord `json:"record"`
	// SinceBoot is no later than the instant of the cut.
	SinceBoot time.Duration `json:"since_boot_ns"`
}

// At returns the instant of the cut on the boot-time clock.
func (c Cut) At() time.Time { return clock.FromBoot(c.SinceBoot) }

type storedCut struct {
	Cut
	Boot string `json:"boot"`
}

// A File holds the Cut of one directory.
type File struct{ path, boot string }

// Open returns the File of a directory on the node that has the given control socket.
func Open(socket, dir string) File {
	return File{path: filepath.Join(filepath.Dir(socket), "mirror", Key(dir)), boot: clock.StartID()}
}

// Key returns the file name that stands for a mirrored directory.
func Key(dir string) string {
	sum := sha256.Sum256([]byte(dir))
	return fmt.Sprintf("%.32s-%x", path.Base(dir), sum[:4])
}

// Load returns the zero Cut if the file is missing, damaged or from another boot.
func (f File) Load() Cut {
	var stored storedCut
	content, _ := os.ReadFile(f.path)
	if json.Unmarshal(content, &stored) != nil || stored.Boot != f.boot {
		return Cut{}
	}
	return stored.Cut
}

// Save replaces the Cut. After an error, Load returns an earlier Cut or none, which is safe.
func (f File) Save(c Cut) {
	content, _ := json.Marshal(storedCut{Cut: c, Boot: f.boot}) // The value is plain data.
	if os.MkdirAll(filepath.Dir(f.path), 0o700) == nil {
		_ = os.WriteFile(f.path, content, 0o600)
	}
}
