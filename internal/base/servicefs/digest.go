package servicefs

import (
	"context"
	"crypto/sha256"
	"encoding"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"os"

	"hacluster/internal/base/fsutil"
)

// An application can have 50,000 files and 500 MB. Its files are therefore described in batches, and hashed in steps that
// leave the processor to the service. Each call takes a short time, so that the caller can tell progress from a hang.
const (
	// MaxBatchFiles limits the names in one call of Describe.
	MaxBatchFiles = 256
	// MaxBatchBytes limits the content that one call of Describe may have to hash.
	MaxBatchBytes = 8 << 20
)

// A FileState says whether a name leads to a regular file.
type FileState uint8

const (
	Regular FileState = iota
	Missing           // The name leads to no file, or to a file of another type.
	Denied            // The file cannot be read, or has grown beyond MaxBatchBytes.
)

// A Description is the result of Describe for one file. Its fields have fixed sizes, because the helper sends it.
type Description struct {
	Stamp fsutil.Stamp
	CRC32 uint32 // IEEE, as in a ZIP archive
	State FileState
}

// describeFailure returns the Description of a file that could not be opened. Other errors than those of a FileState remain.
func describeFailure(err error) (Description, error) {
	switch {
	case IsMissing(err), errors.Is(err, errNotRegular):
		return Description{State: Missing}, nil
	case IsDenied(err):
		return Description{State: Denied}, nil
	}
	return Description{}, err
}

// describeContent describes and closes an open file. The stamp is taken first, so a concurrent change makes it outdated.
func describeContent(file *os.File, buffer []byte) (Description, error) {
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return Description{}, err
	}
	if info.Size() > MaxBatchBytes {
		return Description{State: Denied}, nil
	}
	sum := crc32.NewIEEE()
	_, err = io.CopyBuffer(sum, io.LimitReader(file, info.Size()), buffer)
	return Description{Stamp: fsutil.StampOf(info), CRC32: sum.Sum32()}, err
}

// An Algorithm selects a checksum.
type Algorithm byte

const (
	SHA256 Algorithm = iota
	CRC32
)

// resumableHash is implemented by the hashes of the standard library.
type resumableHash interface {
	hash.Hash
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

func (a Algorithm) newHash() resumableHash {
	if a == CRC32 {
		return crc32.NewIEEE().(resumableHash)
	}
	return sha256.New().(resumableHash)
}

// Checksum hashes the first size bytes of an open file at a low priority. It calls onRead with the number of bytes after
// each step, and returns ctx.Err() if ctx ends first.
func Checksum(ctx context.Context, file *os.File, size int64, algorithm Algorithm, onRead func(bytes int64)) ([]byte, error) {
	sum := algorithm.newHash()
	for offset := int64(0); offset < size; offset += MaxBatchBytes {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		length := min(MaxBatchBytes, size-offset)
		if err := hashSection(ctx, sum, algorithm, file, offset, length); err != nil {
			return nil, err
		}
		onRead(length)
	}
	return sum.Sum(nil), nil
}
