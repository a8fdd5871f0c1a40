package deploy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"hacluster/internal/core/cluster"
)

// A Store is a directory that only root can read. It has one subdirectory for each upload, which holds the uploaded
// files under their numbers, and the following entries.
type Store struct {
	Dir     string
	keptDir string // replaces the result of keptPath in the store for the stages of a sync
}

const (
	manifestFile = "manifest.json" // exists when the upload is complete and checked
	previousDir  = "previous"      // exists when everything that the upload replaces has been saved
)

// abandonedAfter is how long an upload is kept if it neither grows nor is deployed.
const abandonedAfter = 15 * time.Minute

func (s Store) path(upload, name string) string { return filepath.Join(s.Dir, upload, name) }

// KeptDays is how long a member keeps the files that a job has removed.
const KeptDays = 30

// EarlierLargeDays replaces KeptDays for a large file of which a later version is kept too, while a fifth of the disk is free.
const EarlierLargeDays = 7

// keptPath returns the directory for the files that the jobs of an upload have removed. It outlasts the upload.
func (s Store) keptPath(upload string) string {
	return cmp.Or(s.keptDir, filepath.Join(s.Dir, "removed", upload))
}

func (s Store) create(upload string) error {
	if err := CheckUploadID(upload); err != nil {
		return err
	}
	return os.MkdirAll(s.path(upload, ""), 0o700)
}

// Open opens a file of an upload.
func (s Store) Open(upload string, file int) (*os.File, error) {
	if err := CheckUploadID(upload); err != nil {
		return nil, err
	}
	return os.Open(s.path(upload, strconv.Itoa(file)))
}

// Discard removes an upload.
func (s Store) Discard(upload string) error {
	if err := CheckUploadID(upload); err != nil {
		return err
	}
	return os.RemoveAll(s.path(upload, ""))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// WriteChunk durably stores a part of an uploaded file. A chunk may be written more than once.
func (s Store) WriteChunk(upload string, file int, offset int64, data []byte) error {
	if err := CheckUploadID(upload); err != nil {
		return err
	}
	if file < 0 || file >= MaxSyncedFiles || offset < 0 || offset > MaxFileBytes {
		return errors.New("the file number or the offset is out of range")
	}
	if exists(s.path(upload, manifestFile)) || exists(s.path(upload, syncRecordFile)) {
		return s.checkRepeated(upload, file, offset, data)
	}

	dir := s.path(upload, "")
	if err := s.create(upload); err != nil {
		return err
	}
	if err := checkSpace(map[string]int64{s.Dir: int64(len(data))}); err != nil {
		return err
	}

	// Unwritten data must not pile up, because the next fsync of the Raft log could have to wait for all of it.
	f, err := os.OpenFile(s.path(upload, strconv.Itoa(file)), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Sync(), f.Close(), os.Chtimes(dir, time.Time{}, time.Now()))
}

// checkRepeated accepts a chunk of a complete upload if it changes nothing. A new leader repeats the whole transfer of a sync.
func (s Store) checkRepeated(upload string, file int, offset int64, data []byte) error {
	stored := make([]byte, len(data))
	f, err := s.Open(upload, file)
	if err == nil {
		defer f.Close()
		_, err = f.ReadAt(stored, offset)
	}
	if err != nil || !bytes.Equal(stored, data) {
		return errors.New("the upload is complete and cannot be changed")
	}
	return nil
}

// Prune removes the uploads that can no longer be installed or reverted, and expired kept files. st must be current.
func (s Store) Prune(st cluster.State, now time.Time) error {
	needed, ended := map[string]bool{}, map[string]bool{}
	var running string
	if d := st.RunningDeployment(); d != nil {
		running, needed[d.Upload] = d.Upload, true
	}
	for _, d := range st.Deployments {
		ended[d.Upload] = true
		if revertible := st.RevertibleDeployment(d.Group, d.Resource); revertible != nil {
			needed[revertible.Upload] = true
		}
	}

	kept, _ := os.ReadDir(s.keptPath(""))
	for _, entry := range kept {
		if info, err := entry.Info(); err == nil && now.Sub(info.ModTime()) > KeptDays*24*time.Hour {
			if err := os.RemoveAll(s.keptPath(entry.Name())); err != nil {
				return fmt.Errorf("removing the kept files of upload %s: %w", entry.Name(), err)
			}
		}
	}

	entries, _ := os.ReadDir(s.Dir) // The first upload creates the directory.
	for _, entry := range entries {
		upload := entry.Name()
		info, err := entry.Info()
		if err != nil || needed[upload] || CheckUploadID(upload) != nil {
			continue
		}
		if ended[upload] || now.Sub(info.ModTime()) > abandonedAfter {
			if err := os.RemoveAll(s.path(upload, "")); err != nil {
				return fmt.Errorf("removing upload %s: %w", upload, err)
			}
		}
	}
	return s.pruneLargeFiles(running, now)
}
