package identity

import (
	_ "embed"
	"errors"
	"fmt"
	"strings"
)

// currentFormat is the version of the data directory. Version 1.0.0 of had wrote no format number.
const currentFormat = 2

// identityFile is the content of identity.json. The identity is nested so that had 1.0.0, which ignores the format
// number, finds no identity and does not start on this data directory. scripts/linux/preinstall reads the file, too.
type identityFile struct {
	Format int      `json:"format"`
	Node   Identity `json:"node"`

	Version1NodeID string `json:"node_id,omitempty"` // only read, to recognize a file of had 1.0.0
}

// ErrVersion1 means that a data directory was written by had 1.0.0 and must be left unchanged.
var ErrVersion1 = errors.New("was written by had 1.0.0, and this version cannot use it. Nothing was changed")

//go:embed migration.txt
var migrationSteps string

// MigrationSteps returns the instructions that accompany ErrVersion1, line by line.
func MigrationSteps() []string { return strings.Split(strings.TrimSpace(migrationSteps), "\n") }

// CheckFormat returns an error that wraps ErrVersion1 or ErrNewer if the data has another format. It only reads, and
// leaves other problems, such as a missing or damaged identity, to Open.
func CheckFormat(dataDir string) error {
	if _, err := Load(dataDir); errors.Is(err, ErrVersion1) || errors.Is(err, ErrNewer) {
		return err
	}
	return nil
}

func (f identityFile) checkFormat(dataDir string) error {
	if f.Version1NodeID != "" {
		return fmt.Errorf("the data directory %s %w", dataDir, ErrVersion1)
	}
	if f.Format > currentFormat {
		return fmt.Errorf("the data directory %s %w (format %d). Upgrade had on this node", dataDir, ErrNewer, f.Format)
	}
	return nil
}

// ErrNewer means that a data directory has a format that this version does not know.
var ErrNewer = errors.New("was written by a newer version of had")
