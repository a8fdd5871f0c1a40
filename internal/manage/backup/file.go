package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"hacluster/internal/base/textfile"
)

const (
	formatName = "had-backup"
	// formatVersion must be increased with every change of Backup after a release. Decode rejects unknown keys, because
	// ignoring one could start something that should stay offline. It must keep reading all earlier versions.
	formatVersion = 1
	// maxFileSize is far above the size of the largest configuration.
	maxFileSize = 8 << 20
)

// Decode wraps one of these errors.
var (
	ErrNotBackup = errors.New("not a backup that `hactl backup` has written")
	ErrTooNew    = errors.New("written by a newer version of had")
	ErrDamaged   = errors.New("damaged")
)

// envelope is the top level of a backup file, which is the same in all format versions.
type envelope struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	// SHA256 is the checksum of Content without white space, so that converted line endings do no harm. It detects
	// accidents. It is not a signature, because a new cluster has no key with which it could verify one.
	SHA256  string          `json:"sha256"`
	Content json.RawMessage `json:"content"`
}

// Encode returns the content of a backup file.
func Encode(b Backup) ([]byte, error) {
	content, err := json.Marshal(b)
	if err != nil {
		return nil, err
	}
	data, err := json.MarshalIndent(envelope{formatName, formatVersion, checksum(content), content}, "", "  ")
	return append(data, '\n'), err
}

// Decode reads and validates a backup file. Unless reading fails, an error wraps ErrNotBackup, ErrTooNew or ErrDamaged.
func Decode(r io.Reader) (Backup, error) {
	data, err := textfile.Read(r, maxFileSize)
	if errors.Is(err, textfile.ErrTooLong) {
		return Backup{}, ErrNotBackup
	} else if err != nil {
		return Backup{}, err
	}
	e, err := decodeEnvelope(data)
	if err != nil {
		return Backup{}, err
	}
	var b Backup
	decoder := json.NewDecoder(bytes.NewReader(e.Content))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&b); err != nil {
		return Backup{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err := b.Validate(); err != nil {
		return Backup{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return b, nil
}

func decodeEnvelope(data []byte) (e envelope, err error) {
	// The name is searched for before parsing, so that a truncated backup is reported as damaged.
	head := data[:min(len(data), 64)]
	if !bytes.Contains(head, []byte(`"`+formatName+`"`)) {
		return e, ErrNotBackup
	}
	err = json.Unmarshal(data, &e)
	lineAt := func(offset int64) int { return 1 + bytes.Count(data[:offset], []byte("\n")) }
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return e, fmt.Errorf("%w: line %d: %w", ErrDamaged, lineAt(syntax.Offset), err)
	}
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return e, fmt.Errorf("%w: line %d: a value has the wrong type", ErrDamaged, lineAt(mismatch.Offset))
	}
	switch {
	case err != nil:
		return e, fmt.Errorf("%w: %w", ErrDamaged, err)
	case e.Format != formatName || e.Version < 1:
		return e, ErrNotBackup
	case e.Version > formatVersion:
		return e, fmt.Errorf("%w: its format version is %d, and this version reads up to %d", ErrTooNew, e.Version, formatVersion)
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, e.Content); err != nil || checksum(compact.Bytes()) != e.SHA256 {
		return e, fmt.Errorf("%w: its content does not match its checksum", ErrDamaged)
	}
	return e, nil
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
