package deploy

import (
	"archive/zip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"hacluster/internal/app/installation"

	"golang.org/x/sys/unix"
)

// Files of a WAR that an administrator has edited in the unpacked directory belong to the version that users have. They
// are stored in a second archive, so that a rollback can repeat the edits on the other members.

const (
	maxEditBytes = 64 << 20
	// removedMark is the comment of an entry whose file was removed.
	removedMark = "removed"
)

// editsPath returns the archive with the edits of the version that Revert would install. The archive need not exist.
func (s Store) editsPath(upload string, file int) string {
	return s.path(upload, "edits-"+strconv.Itoa(file))
}

// packEdits writes the named files of the unpacked directory to an archive. Equal edits result in equal archives.
func (f manifestItem) packEdits(names []string, to string) (err error) {
	if len(names) == 0 || findUnpackState(f.Path, f.Directory.Path) != installation.Tracked {
		return ignoreMissing(os.Remove(to))
	}
	output, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	archive := zip.NewWriter(output)
	defer func() { err = errors.Join(err, archive.Close(), output.Sync(), output.Close()) }()

	left := int64(maxEditBytes)
	add := func(name string) error {
		file, err := openEntry(filepath.Join(f.Directory.Path, name))
		if err != nil {
			_, err = archive.CreateHeader(&zip.FileHeader{Name: name, Comment: removedMark})
			return err
		}
		defer file.close()

		// Links, large data and files that the service cannot read stay on this member.
		if !file.is(unix.S_IFREG) || file.Size > left || f.Account.checkRead(file) != nil {
			return nil
		}
		left -= file.Size
		content, err := file.read()
		if err != nil {
			return err
		}
		defer content.Close()
		packed, err := archive.CreateHeader(&zip.FileHeader{Name: name})
		if err == nil {
			_, err = io.Copy(packed, io.LimitReader(content, file.Size))
		}
		return err
	}
	for _, name := range slices.Sorted(slices.Values(names)) {
		if err := add(name); err != nil {
			return err
		}
	}
	return nil
}

// applyEdits repeats the edits from packEdits in a freshly unpacked directory, to which no other user may have access.
func applyEdits(edits, dir string) error {
	file, err := os.Open(edits)
	if err != nil {
		return ignoreMissing(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	archive, err := openWAR(file, info.Size())
	if errors.Is(err, errEmptyArchive) {
		return nil
	}
	if err != nil {
		return err
	}

	apply := func(edit *zip.File) error {
		path := filepath.Join(dir, edit.Name)
		original, err := openStored(path)
		if err != nil {
			return ignoreMissing(err)
		}
		defer original.close()
		if err := os.Remove(path); err != nil || edit.Comment == removedMark {
			return err
		}
		content, err := edit.Open()
		if err != nil {
			return err
		}
		defer content.Close()
		return errors.Join(writeContent(content, path), copyPermissions(original, path))
	}
	for _, edit := range archive.File {
		if err := apply(edit); err != nil {
			return err
		}
	}
	return nil
}
