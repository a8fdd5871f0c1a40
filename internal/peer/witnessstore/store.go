// Package witnessstore stores one small value with compare-and-swap on a file share, in Azure Blob Storage or
// in S3. Two members use such a value in place of a witness node. See DESIGN.md.
package witnessstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"

	"hacluster/internal/core/cluster"
)

// MaxValueSize is the size of the largest value in bytes.
const MaxValueSize = 64 << 10

// A Version identifies one stored value. It is opaque, and is the same on all members. The empty version means
// that the value does not exist yet.
type Version string

var (
	// ErrNotFound means that the value does not exist. The cause may also be a share that is not mounted.
	ErrNotFound = errors.New("the record does not exist")
	// ErrConflict means that the stored version is not the one that the caller expected.
	ErrConflict = errors.New("the record was changed by another writer")
)

// A Store holds one value. Its methods may be called concurrently, and return when ctx is done, even if the
// file system hangs. Their errors contain no secrets.
type Store interface {
	// Read returns the value and its version, or an error that wraps ErrNotFound. The result may be stale.
	Read(ctx context.Context) ([]byte, Version, error)

	// Swap stores value if old is the current version, and returns the new version. The caller must never
	// write the same value twice.
	//
	// If the error wraps ErrConflict or ErrNotFound, nothing was written. Either is possible if the value has
	// disappeared. After any other error the outcome is unknown, and the write may still take effect later.
	Swap(ctx context.Context, old Version, value []byte) (Version, error)
}

// Location says where a store is.
type Location = cluster.WitnessLocation

// backend is a Store that can also delete its value.
type backend interface {
	Store
	delete(ctx context.Context) error
}

// keyPattern matches names that are safe both as a file name and in a URL.
var keyPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$`)

// Open returns the store for the value that is named key at the location. It performs no I/O. A key consists of
// letters, digits, dots, hyphens and underscores.
func Open(location Location, key string) (Store, error) { return open(location, key) }

// Delete removes a value. Its key must never be used again, because a delayed write could then succeed.
func Delete(ctx context.Context, location Location, key string) error {
	store, err := open(location, key)
	if err != nil {
		return err
	}
	return store.delete(ctx)
}

func open(location Location, key string) (backend, error) {
	switch {
	case !keyPattern.MatchString(key):
		return nil, fmt.Errorf("%q is not a valid name for a record in a witness store", key)
	case (location.Path == "") == (location.URL == ""):
		return nil, errors.New("a witness store needs either a path or a URL")
	case location.Path != "":
		return openDirectory(location, key)
	default:
		return openObject(location, key)
	}
}

var errTooLarge = fmt.Errorf("the record is larger than %d bytes", MaxValueSize)

// readValue reads a value from a source that is not trusted to be small.
func readValue(r io.Reader) ([]byte, error) {
	value, err := io.ReadAll(io.LimitReader(r, MaxValueSize+1))
	if err != nil {
		return nil, err
	}
	if len(value) > MaxValueSize {
		return nil, errTooLarge
	}
	return value, nil
}
