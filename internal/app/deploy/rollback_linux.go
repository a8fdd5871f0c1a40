package deploy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// The members can have different files before a deployment, but a rollback must give all of them the files that users
// had. This file describes those versions, and passes them from one member's store to another's.

// checksumOf returns the SHA-256 of a regular file, or "" if it cannot be read.
func checksumOf(file *handle, err error) string {
	if err != nil {
		return ""
	}
	defer file.close()
	return file.checksum()
}

func (h *handle) checksum() string {
	content, err := h.read()
	if err != nil {
		return ""
	}
	defer content.Close()
	sum, _, err := Checksum(io.LimitReader(content, MaxFileBytes))
	if err != nil {
		return ""
	}
	return sum
}

func (s Store) earlierPath(upload string, file int) string {
	return s.path(upload, "earlier-"+strconv.Itoa(file))
}

// openEarlier returns what Revert would install for an item, and its name as in Version. The handle is nil if Revert would
// only remove the file.
func (s Store) openEarlier(upload string, i int, f manifestItem) (file *handle, name string) {
	if f.Earlier != nil {
		file, _ = openStored(s.earlierPath(upload, i))
		return file, f.Earlier.Name
	}

	// Tomcat gives users the highest number, compared as text. A WAR file stands for its directory.
	nameOf := func(e entry) string {
		if e.Path == f.Path || e.Path == f.Directory.Path {
			return f.Application.Name
		}
		return strings.TrimSuffix(e.name(), ".war")
	}
	entries := f.entries()
	slices.SortStableFunc(entries, func(a, b entry) int { return strings.Compare(nameOf(b), nameOf(a)) })
	for _, e := range entries {
		if exists(s.path(upload, previousDir)) {
			file, _ = openStored(filepath.Join(s.savedPath(upload, i), e.savedName()))
		} else {
			file, _ = openEntry(e.Path)
		}
		switch {
		case file == nil:
		case nameOf(e) == f.Application.Name:
			return file, ""
		default:
			return file, nameOf(e)
		}
	}
	return nil, ""
}

// describeEarlier returns the version of a deployed file that `hactl deploy --rollback` would install.
func (s Store) describeEarlier(job Job, i int, f manifestItem) Version {
	upload := job.Upload
	file, name := s.openEarlier(upload, i, f)
	if file == nil {
		return Version{}
	}
	defer file.close()

	// A directory without a tracker hides the WAR file.
	dir := f.Directory.Path
	if exists(s.path(upload, previousDir)) {
		dir = filepath.Join(s.savedPath(upload, i), f.Directory.savedName())
	}
	isOwnUnpacked := f.Earlier == nil && name == "" && f.Application.Unpacked != ""
	isHidden := isOwnUnpacked && exists(dir) && !exists(filepath.Join(dir, installation.WARTracker))

	// The other actions prepare a rollback, so they read the file. A failing disk changes no stamp.
	known := f.findKnown(job.Target)
	sum := known.SHA256
	if job.Action != Preview || known.Stamp != file.stamp() {
		sum = file.checksum()
	}
	return Version{Name: name, SHA256: sum, Edits: checksumOf(openStored(s.editsPath(upload, i))),
		IsDirectory: isHidden || !file.is(unix.S_IFREG)}
}

// checkRestore carries out CheckRestore. The uploaded files are needed too, in case the previous version fails.
func (s Store) checkRestore(job Job, m manifest) (result Result, err error) {
	isSaved := exists(s.path(job.Upload, previousDir))
	needs := map[string]int64{}
	for i := range m.Files {
		f := &m.Files[i]
		isUploadGone := f.hasContent() && !exists(s.path(job.Upload, strconv.Itoa(i)))
		isSavedGone := isSaved && !exists(s.savedPath(job.Upload, i))
		wasReverted := job.WasInstalled && !isSaved && !f.WasCurrent
		if isUploadGone || isSavedGone || wasReverted {
			return result, errFilesGone
		}

		if err := f.relocate(job.Target, m.Base); err != nil {
			return result, err
		}
		if _, err := f.inspect(); err != nil {
			return result, err
		}
		if err := f.checkKeepsSharedData(job.Target.SharedData); err != nil {
			return result, err
		}
		if saved, err := openStored(s.path(job.Upload, previousDir)); err == nil {
			bytes, _ := measure(saved, strconv.Itoa(i), 0)
			needs[existingDir(f.Path)] += bytes
			saved.close()
		}

		detail := f.newDetail()
		detail.Earlier = s.describeEarlier(job, i, *f)
		detail.KeepsFiles = detail.KeepsFiles || f.wasChangedSince()
		if _, err := f.findLosses(&detail, nil, job); err != nil {
			return result, err
		}
		result.Details = append(result.Details, detail)
	}

	result.Changes = m.changes()
	if err := checkSpace(needs); err != nil {
		return result, err
	}
	return result, s.writeManifest(job.Upload, m)
}

// relocate points an item to where the service has the file now. Since the deployment, an upgrade may have moved Tomcat to
// another directory, or certbot may have pointed its link to another file. oldBase is the Base of the deployment.
func (f *manifestItem) relocate(t Target, oldBase string) error {
	if t.Base == "" {
		return nil
	}
	p := Placement{Path: f.File.Alias, AsUser: f.File.Writer != nil}
	if oldBase != "" && fsutil.IsBeneath(p.Path, oldBase) {
		p.Path = t.Base + strings.TrimPrefix(p.Path, oldBase)
	}

	// Version 2.0 may have installed a WAR file that a docBase overrides. Its rollback must not touch the loaded file.
	_, isLoaded := t.applicationAt(p.Path)
	for _, app := range t.Applications {
		isSame := app.Name == f.Application.Name && app.Form == f.Application.Form
		if isSame && !isLoaded {
			p.Path, p.AsUser = app.Source, p.AsUser || app.DeclaredIn != ""
		}
	}
	now, err := t.place(p)
	if err != nil {
		return err
	}
	now.File.SavedAs, now.Directory.SavedAs = f.File.savedName(), f.Directory.savedName()
	f.Path, f.File, f.Account = now.Path, now.File, now.Account
	if f.Directory.Path == "" || now.Directory.Path == "" {
		return nil
	}

	isFromVersion20 := f.Application.Form == ""
	f.KeepsOtherVersions = f.KeepsOtherVersions || isFromVersion20
	f.Application, f.Directory, f.OtherWorkDirs = now.Application, now.Directory, now.OtherWorkDirs
	for i, e := range f.Superseded {
		f.Superseded[i] = f.Directory.sibling(e.name())
	}
	if f.KeepsOtherVersions {
		return nil
	}
	return f.supersedeOtherVersions() // A higher number that was copied later would hide the restored version.
}

// export carries out Export.
func (s Store) export(job Job, m manifest) (result Result, err error) {
	t := job.Transfer
	if err := errors.Join(t.check(m), s.create(t.Upload)); err != nil {
		return result, err
	}
	f := m.Files[t.File]
	file, name := s.openEarlier(job.Upload, t.File, f)
	if file == nil {
		return result, nil
	}
	defer file.close()
	if !file.is(unix.S_IFREG) {
		return result, fmt.Errorf("the previous version of %s is not a regular file", f.Path)
	}

	// The service's user could have moved a secret of root here, and would be able to read it on the other member.
	result.Exported = Version{Name: name, IsProtected: servicefs.IsRootsAlone(f.Path) && f.File.Writer == nil}
	if !result.Exported.IsProtected && f.Earlier == nil {
		if err := f.Account.checkRead(file); err != nil {
			return result, describe("reading as the service's user", f.Path, err)
		}
	}
	if err := copyContent(file.path(), s.path(t.Upload, "0")); err != nil {
		return result, err
	}
	result.Exported.SHA256 = checksumOf(openStored(s.path(t.Upload, "0")))

	edits := s.editsPath(job.Upload, t.File)
	result.Exported.Edits = checksumOf(openStored(edits))
	return result, ignoreMissing(copyContent(edits, s.path(t.Upload, "1")))
}

// adopt carries out Adopt.
func (s Store) adopt(job Job, m manifest) error {
	t := job.Transfer
	if err := t.check(m); err != nil {
		return err
	}
	f := &m.Files[t.File]
	if t.Version.SHA256 != "" && !t.Version.IsProtected && servicefs.IsRootsAlone(f.Path) {
		return fmt.Errorf("only root can change %s, but other users can change it on the other member", f.Path)
	}
	if name := t.Version.Name; name != "" {
		if f.Directory.Path == "" || strings.Contains(name, "/") || contextOf(name) != contextOf(f.Application.Name) {
			return fmt.Errorf("%q is not a version of %s", name, f.Path)
		}
		f.supersede(name)
	}

	receive := func(file int, checksum, stored string) error {
		if checksum == "" {
			return ignoreMissing(os.Remove(stored))
		}
		if _, err := s.verify(t.Upload, file, checksum, false); err != nil {
			return err
		}
		received := s.path(t.Upload, strconv.Itoa(file))
		return errors.Join(syncEntry(received), os.Rename(received, stored))
	}
	if err := receive(0, t.Version.SHA256, s.earlierPath(job.Upload, t.File)); err != nil {
		return err
	}
	if err := receive(1, t.Version.Edits, s.editsPath(job.Upload, t.File)); err != nil {
		return err
	}
	f.Earlier = &t.Version
	return s.writeManifest(job.Upload, m)
}

func (t Transfer) check(m manifest) error {
	if t.File < 0 || t.File >= len(m.Files) {
		return errors.New("the file number is out of range")
	}
	return CheckUploadID(t.Upload)
}
