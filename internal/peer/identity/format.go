package identity

import (
	_ "embed"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// currentFormat is the version of the data directory. scripts/linux/preinstall repeats the number.
const currentFormat = 3

// identityFile is the content of identity.json.
type identityFile struct {
	Format int      `json:"format"`
	Node   Identity `json:"node"`
}

// ErrOtherFormat means that a data directory has an older or a newer format, and must be left unchanged.
var ErrOtherFormat = errors.New("was written by an incompatible version of had")

//go:embed other_format.txt
var otherFormatSteps string

// OtherFormatSteps returns the instructions that accompany ErrOtherFormat, line by line.
func OtherFormatSteps() []string { return strings.Split(strings.TrimSpace(otherFormatSteps), "\n") }

// CheckFormat returns an error that wraps ErrOtherFormat if the data has another format. It only reads, and leaves other
// problems, such as a missing or damaged identity, to Open.
func CheckFormat(dataDir string) error {
	// Only the number is decoded, because all other fields may have other types in another format.
	var header struct {
		Format int `json:"format"`
	}
	if err := readJSON(filepath.Join(dataDir, identityFileName), &header); err != nil || header.Format == currentFormat {
		return nil
	}
	return fmt.Errorf("the data directory %s %w: it has format %d, and this version needs format %d. Nothing was changed",
		dataDir, ErrOtherFormat, header.Format, currentFormat)
}
