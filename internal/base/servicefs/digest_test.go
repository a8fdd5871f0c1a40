package servicefs

import (
	"bytes"
	"crypto/sha256"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/base/fsutil"
)

func TestDescribeAndChecksum(t *testing.T) {
	dir := t.TempDir()
	content := bytes.Repeat([]byte("0123456789"), MaxBatchBytes/4)
	for name, size := range map[string]int{"small": 5, "large": len(content)} {
		if err := os.WriteFile(filepath.Join(dir, name), content[:size], 0o644); err != nil {
			t.Fatal(err)
		}
	}

	// The expected size decides whether another process does the work. The long names need several messages.
	names := append(slices.Repeat([]string{strings.Repeat("missing/", 100)}, 100), ".", "small")
	info, _ := FS{}.Stat(filepath.Join(dir, "small"))
	for contentBytes, wantCRC := range map[int64]uint32{-1: 0, 5: crc32.ChecksumIEEE(content[:5]), MaxBatchBytes: crc32.ChecksumIEEE(content[:5])} {
		got, err := FS{}.Describe(t.Context(), dir, names, contentBytes)
		want := append(slices.Repeat([]Description{{State: Missing}}, 101), Description{Stamp: fsutil.StampOf(info), CRC32: wantCRC})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("with %d bytes: got %+v, %v", contentBytes, got, err)
		}
	}

	file, err := FS{}.Open(filepath.Join(dir, "large"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var read int64
	got, err := Checksum(t.Context(), file, int64(len(content)), SHA256, func(bytes int64) { read += bytes })
	if want := sha256.Sum256(content); err != nil || !bytes.Equal(got, want[:]) || read != int64(len(content)) {
		t.Errorf("got %x, %v after %d bytes", got, err, read)
	}
}
