package installation

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"hacluster/internal/base/servicefs"
)

// These limits bound the memory that an archive of the service can take.
const (
	maxArchiveReadBytes = 8 << 20 // enough for the names of about 60,000 files
	maxArchiveEntries   = 400_000
)

// ErrArchiveTooLarge means that reading an archive would take too much memory.
var ErrArchiveTooLarge = errors.New("the archive is too large or lists too many files")

// ArchiveReader limits the memory that package zip takes for an untrusted file.
// It fails after it has read a number of bytes, or if the archive claims too many entries.
type ArchiveReader struct {
	io.ReaderAt
	Left int64 // in bytes
}

// ReadAt implements io.ReaderAt.
func (r *ArchiveReader) ReadAt(p []byte, offset int64) (int, error) {
	r.Left -= int64(len(p))
	if r.Left < 0 {
		return 0, ErrArchiveTooLarge
	}
	n, err := r.ReaderAt.ReadAt(p, offset)
	if claimsTooManyEntries(p[:n]) {
		return 0, ErrArchiveTooLarge
	}
	return n, err
}

// claimsTooManyEntries recognizes a ZIP64 end record (APPNOTE.TXT, section 4.3.14) with more than maxArchiveEntries. Package zip
// allocates memory for that number before it reads any entry, which lets an empty sparse file take 500 MB.
func claimsTooManyEntries(record []byte) bool {
	const signature, recordBytes, countOffset = "PK\x06\x06", 56, 32
	isEndRecord := len(record) == recordBytes && bytes.HasPrefix(record, []byte(signature))
	return isEndRecord && binary.LittleEndian.Uint64(record[countOffset:]) > maxArchiveEntries
}

// OpenArchive reads the table of contents of a JAR or WAR file. Reading fails after 8 MiB, including the entries.
func OpenArchive(files servicefs.FS, name string) (archive *zip.Reader, _ io.Closer, err error) {
	file, err := files.Open(name)
	if err != nil {
		return nil, nil, err
	}
	info, err := file.Stat()
	if err == nil && info.Size() > MaxArchiveBytes {
		err = ErrArchiveTooLarge
	}
	if err == nil {
		archive, err = zip.NewReader(&ArchiveReader{file, maxArchiveReadBytes}, info.Size())
	}
	if err != nil {
		file.Close()
		return nil, nil, err
	}
	return archive, file, nil
}

// listArchive is ListEntries for the name of a WAR file.
func listArchive(files servicefs.FS, name string) ([]ArchiveEntry, error) {
	archive, file, err := OpenArchive(files, name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ListEntries(archive), nil
}

// readEntry returns the beginning of a file in an archive, or nil if it cannot be read.
func readEntry(archive *zip.Reader, name string) []byte {
	i := slices.IndexFunc(archive.File, func(f *zip.File) bool { return f.Name == name })
	if i < 0 {
		return nil
	}
	content, err := archive.File[i].Open()
	if err != nil {
		return nil
	}
	defer content.Close()
	text, _ := io.ReadAll(io.LimitReader(content, maxFileBytes))
	return text
}
