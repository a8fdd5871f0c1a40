package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// check carries out Preview and Seal.
func (s Store) check(job Job) (result Result, err error) {
	if exists(s.path(job.Upload, previousDir)) {
		return result, errors.New("the upload has already been installed")
	}
	m, err := job.plan()
	if err != nil {
		return result, err
	}
	return s.checkManifest(job, m)
}

// checkManifest checks the destinations and the files of a job. For Seal, it then stores the manifest.
func (s Store) checkManifest(job Job, m manifest) (result Result, err error) {
	if err := m.checkWriters(); err != nil {
		return result, err
	}

	needs := map[string]int64{}
	for i, file := range job.Files {
		f := &m.Files[i]
		previousBytes, err := f.inspect()
		if err != nil {
			return result, err
		}
		if err := f.checkKeepsSharedData(job.Target.SharedData); err != nil {
			return result, err
		}
		if err := f.checkCompiledPages(m.Base); err != nil {
			return result, err
		}

		unpackedBytes := file.Size // an estimate until the file is here
		if job.Action == Preview {
			needs[s.Dir] += file.Size
		} else if f.hasContent() {
			isArchive := IsWAR(file) || f.Application.Form == installation.FormJar
			if unpackedBytes, err = s.verify(job.Upload, i, file.SHA256, isArchive); err != nil {
				return result, fmt.Errorf("checking %s: %w", file.Name, err)
			}
		}
		needs[s.Dir] += previousBytes
		needs[existingDir(f.Path)] += file.Size + unpackedBytes

		detail := f.newDetail()
		if replaced, exists := statEntry(f.Path); exists && (job.Sync != nil || !f.isArchive()) { // See keepReplaced.
			needs[s.Dir] += replaced.Size
			detail.KeepsFiles, detail.KeepsLargeFile = true, replaced.Size > maxSettingBytes
			detail.IsExcluded = !f.isArchive() && slices.ContainsFunc(f.paths(), func(path string) bool {
				return drift.IsExcludedBelow(job.Target.Compared, "/", path)
			})
		}
		detail.IsReplicated = slices.ContainsFunc(job.Target.Applications, func(app Application) bool {
			return app.IsReplicated && contextOf(app.Name) == contextOf(f.Application.Name)
		})
		if job.Action == Seal && f.hasContent() {
			detail.NeedsJava = f.readRequiredJava(s.path(job.Upload, strconv.Itoa(i)))
		}
		uploaded := readIndex(openStored(s.path(job.Upload, strconv.Itoa(i))))
		edited, err := f.findLosses(&detail, uploaded, job)
		if err != nil {
			return result, err
		}
		if job.Action == Seal {
			if err := f.packEdits(edited, s.editsPath(job.Upload, i)); err != nil {
				return result, describe("saving the edits of", f.Path, err)
			}
		}

		detail.Earlier = s.describeEarlier(job, i, *f)
		detail.IsInstalled = detail.Earlier.Name == "" && detail.Earlier.SHA256 == f.SHA256
		detail.IsCurrent = detail.IsInstalled && len(edited) == 0 && len(f.Superseded) == 0 && f.isLoaded(job.Target.StartedAt)
		f.Existed, f.WasCurrent = previousBytes > 0, detail.IsCurrent
		result.Details = append(result.Details, detail)
	}

	result.Changes = m.changes()
	if err := checkSpace(needs); err != nil || job.Action == Preview {
		return result, err
	}
	if err := s.checkKeyPairs(job.Upload, m, job.KeyFiles); err != nil {
		return result, err
	}
	if job.Sync != nil {
		if err := s.checkUnits(job.Upload, m); err != nil {
			return result, err
		}
	}
	return result, s.writeManifest(job.Upload, m)
}

// checkWriters returns one refusal for all entries that their writers may not replace, so that one remedy is enough.
func (m manifest) checkWriters() error {
	var denied []entry
	for _, f := range m.Files {
		for _, e := range f.entries() {
			dir, existing, err := e.openExistingDir()
			if err != nil {
				continue // inspect reports it.
			}
			if e.Writer != nil && existing.checkRights(dir) != nil {
				denied = append(denied, e)
			}
			dir.close()
		}
	}
	if len(denied) == 0 {
		return nil
	}
	return refuseWriters(denied...)
}

// plan returns the destinations of a job's files.
func (job Job) plan() (manifest, error) {
	t := job.Target
	m := manifest{GID: t.groupOfNewFiles()}
	if !t.IsBaseUntrusted {
		m.Base = t.Base
	}

	if err := CheckFiles(job.Files); err != nil {
		return m, err
	}
	for _, file := range job.Files {
		path, err := t.findDestination(file, job.Allow)
		if err != nil {
			return m, err
		}
		f, err := t.place(Placement{Path: path})
		if err != nil {
			return m, err
		}
		if err := f.supersedeOtherVersions(); err != nil {
			return m, err
		}

		for _, other := range m.Files {
			if other.overlaps(f.Path) || f.overlaps(other.Path) {
				return m, refuse("give each file its own destination", "%s and %s would overwrite each other", other.Path, f.Path)
			}
		}
		f.SHA256 = file.SHA256
		m.Files = append(m.Files, f)
	}
	return m, nil
}

func (f manifestItem) newDetail() Detail {
	detail := Detail{Paths: f.paths(), Application: f.Application.Name}
	for _, e := range f.Superseded {
		if exists(e.Path) && !exists(e.Path+".war") {
			detail.Superseded = append(detail.Superseded, e.Path)
		}
	}
	detail.KeepsFiles = f.IsRemoved || len(detail.Superseded) > 0
	return detail
}

// readRequiredJava returns Detail.NeedsJava for the uploaded file.
func (f manifestItem) readRequiredJava(uploaded string) int {
	if java.IsOwnClass(f.Path) {
		class, err := os.Open(uploaded)
		if err != nil {
			return 0
		}
		defer class.Close()
		return java.ReadClassVersion(class)
	}

	if !f.isArchive() {
		return 0
	}
	archive, file, err := installation.OpenArchive(servicefs.FS{}, uploaded)
	if err != nil {
		return 0
	}
	defer file.Close()
	return java.ReadArchiveVersion(archive)
}

// isLoaded reports whether the service uses the installed file, or will use it after a start if startedAt is zero.
func (f manifestItem) isLoaded(startedAt time.Time) bool {
	if f.Directory.Path != "" {
		switch findUnpackState(f.Path, f.Directory.Path) {
		case installation.Tracked: // A running Tomcat unpacks a copied file when it loads that file.
			return true
		case installation.Untracked, installation.Stale:
			return false
		}
	}

	// Unlike the modification time, the change time cannot be set by `cp -p`. A link may be newer than its target.
	var file, link unix.Stat_t
	if unix.Lstat(f.Path, &file) != nil || unix.Lstat(f.File.Alias, &link) != nil {
		return false
	}
	return startedAt.IsZero() || max(file.Ctim.Nano(), link.Ctim.Nano()) < startedAt.UnixNano()
}

// existingDir returns the nearest directory above a path that exists.
func existingDir(path string) string {
	dir := filepath.Dir(path)
	if exists(dir) {
		return dir
	}
	return existingDir(dir)
}

// groupOfNewFiles returns the group ID through which the service reads a new file, or -1 if the account is unknown. Apache
// reads its keys as root, and its workers must not get them.
func (t Target) groupOfNewFiles() int {
	if t.StartsAsRoot {
		return -1
	}
	account, err := user.Lookup(t.User)
	if err != nil {
		account, err = user.LookupId(t.User)
	}
	if err != nil {
		return -1
	}
	gid, _ := strconv.Atoi(account.Gid)
	return gid
}

// verify compares an uploaded file with its checksum. With asWAR, it also returns the result of CheckWAR.
func (s Store) verify(upload string, file int, checksum string, asWAR bool) (unpackedBytes int64, err error) {
	f, err := os.Open(s.path(upload, strconv.Itoa(file)))
	if err != nil {
		return 0, err
	}
	defer f.Close()

	sum, size, err := Checksum(f)
	if err == nil && sum != checksum {
		err = errors.New("the uploaded file does not match its checksum")
	}
	if err != nil || !asWAR {
		return 0, err
	}
	return CheckWAR(f, size)
}

// inspect verifies that the entries of an item can be replaced, and returns the size of what is there now.
func (f manifestItem) inspect() (bytes int64, err error) {
	if file, err := openEntry(f.Path); err == nil {
		defer file.close()
		isReplacedLink := file.is(unix.S_IFLNK) && (!f.hasContent() || f.ReplacesLink)
		if !file.is(unix.S_IFREG) && !isReplacedLink {
			return 0, refuse("replace it with a regular file, or name the real file with --to", "%s is a broken link or another special file", f.Path)
		}
		if errors.Is(unix.Access(file.path(), unix.W_OK), unix.EPERM) {
			return 0, refuse("remove the attribute with `chattr -i`", "%s is immutable", f.Path)
		}
	}

	for _, e := range f.entries() {
		size, err := e.inspect()
		if err != nil {
			return 0, err
		}
		bytes += size
	}
	return bytes, nil
}

// openExistingDir opens the nearest directory above an entry that exists, and returns the entry that a job changes in there.
func (e entry) openExistingDir() (dir *handle, changed entry, err error) {
	for !exists(e.dir()) {
		e.Path = e.dir()
	}
	dir, err = openDir(e.dir())
	return dir, e, err
}

func (e entry) inspect() (bytes int64, err error) {
	dir, e, err := e.openExistingDir()
	if err != nil {
		return 0, err
	}
	defer dir.close()
	if err := unix.Access(dir.path(), unix.W_OK); err != nil {
		return 0, fmt.Errorf("cannot write to %s: %w", e.dir(), err)
	}
	if err := e.checkRights(dir); err != nil {
		return 0, err
	}
	if bytes, err = measure(dir, e.name(), 0); err != nil {
		return 0, describe("checking", e.Path, err)
	}
	return bytes, e.checkRemovable()
}

// checkRemovable verifies that the writer can empty a directory. If a job failed halfway, so would its rollback.
func (e entry) checkRemovable() error {
	if e.Writer == nil {
		return nil
	}
	return walkFiles(e.Path, func(parent, _ *handle, name string) error {
		isOwn := int(parent.Uid) == e.Writer.UID && parent.Mode&0o700 == 0o700
		if name == "." || isOwn || e.Writer.canReplace(parent) {
			return nil
		}
		return refuse("if that directory belongs to the application, correct its owner. Otherwise check who has changed Tomcat's settings",
			"the service's user cannot remove %s", filepath.Join(e.Path, name))
	})
}

// checkCompiledPages verifies that removeCompiledPages will succeed.
func (f manifestItem) checkCompiledPages(base string) error {
	if f.Account == nil || f.Application.WorkDir == "" {
		return nil
	}
	dir, err := f.Account.realPath(f.Application.WorkDir)
	if err != nil {
		return nil // Tomcat cannot reach the directory either.
	}
	if work, err := asRoot.realPath(base + "/work"); err == nil && base != "" && fsutil.IsBeneath(dir, work) {
		return nil
	}
	return entry{Path: dir + "/org", Writer: f.Account}.checkRemovable()
}
