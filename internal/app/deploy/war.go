package deploy

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/text"
)

const (
	maxDirectoryBytes = 16 << 20 // enough for the names of about 120,000 files; package zip keeps them in memory
	maxUnpackedBytes  = 16 << 30
	blockBytes        = 4096 // what a file takes on disk in addition to its content, at most
)

var errEmptyArchive = errors.New("the archive is empty")

// openWAR reads the directory of an archive, and verifies that the archive is safe to unpack.
func openWAR(file io.ReaderAt, size int64) (*zip.Reader, error) {
	limited := &installation.ArchiveReader{ReaderAt: file, Left: maxDirectoryBytes}
	archive, err := zip.NewReader(limited, size)
	switch {
	case errors.Is(err, zip.ErrFormat):
		return nil, errors.New("the file is incomplete or is not a ZIP archive")
	case err != nil:
		return nil, err
	case len(archive.File) == 0:
		return nil, errEmptyArchive
	}

	limited.Left = math.MaxInt64
	var unpacked uint64
	for _, entry := range archive.File {
		if slices.Contains(strings.Split(entry.Name, "/"), "..") {
			return nil, fmt.Errorf("entry %.200q is outside the application", entry.Name)
		}
		unpacked += min(entry.UncompressedSize64, maxUnpackedBytes) + blockBytes
		if unpacked > maxUnpackedBytes {
			return nil, fmt.Errorf("the unpacked files are larger than %s", text.FormatSize(maxUnpackedBytes))
		}
	}
	return archive, nil
}

// CheckWAR decompresses every entry of an archive to verify its CRC. It returns how many bytes the unpacked files take.
func CheckWAR(file io.ReaderAt, size int64) (unpacked int64, err error) {
	archive, err := openWAR(file, size)
	if err != nil {
		return 0, err
	}
	for _, entry := range archive.File {
		unpacked += int64(entry.UncompressedSize64) + blockBytes
		content, err := entry.Open()
		if err == nil {
			_, err = io.Copy(io.Discard, content)
			content.Close()
		}
		if err != nil {
			return 0, fmt.Errorf("entry %.200q is damaged: %w", entry.Name, err)
		}
	}
	return unpacked, nil
}

// Checksum returns the SHA-256 of the content in hexadecimal, and its size in bytes.
func Checksum(content io.Reader) (sum string, size int64, err error) {
	hash := sha256.New()
	size, err = io.Copy(hash, content)
	return hex.EncodeToString(hash.Sum(nil)), size, err
}
