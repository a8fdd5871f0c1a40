package deploy

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/base/fsutil"
)

// A manifest fixes the destinations of an upload, so that no later change of the service's files can redirect it.
type manifest struct {
	Base  string         `json:"base,omitempty"` // CATALINA_BASE, if only root can have chosen it
	GID   int            `json:"gid"`            // as in manifestItem, for the items of version 2.0
	Files []manifestItem `json:"files"`
}

// A manifestItem describes what happens with one file of an upload.
type manifestItem struct {
	Change
	SHA256 string `json:"sha256"`

	// File is the destination. Version 2.0 wrote only the fields above.
	File      entry    `json:"file,omitzero"`
	IsRemoved bool     `json:"is_removed,omitempty"`
	Link      string   `json:"link,omitempty"`
	Account   *account `json:"account,omitempty"` // the service's user
	// ReplacesLink means that the uploaded file takes the place of a link.
	ReplacesLink bool `json:"replaces_link,omitempty"`
	// These fields apply to a new file. An ID of -1 selects that of the directory.
	UID  int         `json:"uid,omitempty"`
	GID  int         `json:"gid,omitempty"`
	Mode fs.FileMode `json:"mode,omitempty"`

	// Application is set if the service loads an application from File.
	Application Application `json:"application,omitzero"`
	// OtherWorkDirs belong to further applications that are loaded from File.
	OtherWorkDirs []string `json:"other_work_dirs,omitempty"`
	// Directory is where a WAR file is unpacked, or where a directory would hide it.
	Directory entry `json:"directory,omitzero"`
	// Superseded lists the other versions of the application, which are removed.
	Superseded []entry `json:"superseded,omitempty"`
	// KeepsOtherVersions is set for a deployment of version 2.0, which has not saved the other versions.
	KeepsOtherVersions bool `json:"keeps_other_versions,omitempty"`

	// WasCurrent means that the member had the file before the deployment, so the member may have been skipped.
	WasCurrent bool `json:"was_current,omitempty"`
	// Earlier is what Revert installs instead of this member's own previous file.
	Earlier *Version `json:"earlier,omitempty"`
}

// An entry is a file or directory that a job replaces or removes.
type entry struct {
	Path  string `json:"path"`            // contains no symbolic link
	Alias string `json:"alias,omitempty"` // the path by which the service reaches the entry
	// Writer is set if the service's user could have chosen the path. The job then does only what that user could do.
	Writer *account `json:"writer,omitempty"`
	// OnBehalfOf is set if root changes the entry although the service's user may have caused the change on another member.
	OnBehalfOf *account `json:"on_behalf_of,omitempty"`
	// Readers is set if a sync brings content that not everyone may read.
	Readers *readers `json:"readers,omitempty"`
	// SavedAs is the name that the entry had at the deployment, if Path may have changed since.
	SavedAs string `json:"saved_as,omitempty"`

	// namedDir is the directory that deploy_dirs would have to list for root to write the entry. Root's links may lead from there
	// to Path, as from certbot's live to its archive. It is empty if another account can replace a link on the way.
	namedDir string
	// isForUser means that the service's user may have caused the change, so no setting lets root make it.
	isForUser bool
}

func (e entry) name() string      { return filepath.Base(e.Path) }
func (e entry) savedName() string { return cmp.Or(e.SavedAs, e.name()) }
func (e entry) dir() string       { return filepath.Dir(e.Path) }

// sibling returns another entry of the same directory.
func (e entry) sibling(name string) entry {
	return entry{Path: filepath.Join(e.dir(), name), Alias: filepath.Join(filepath.Dir(e.Alias), name), Writer: e.Writer}
}

// entries returns everything that the item changes, beginning with the file.
func (f manifestItem) entries() []entry {
	if f.Directory.Path == "" {
		return []entry{f.File}
	}
	return append([]entry{f.File, f.Directory}, f.Superseded...)
}

// overlaps reports whether the item replaces a path or a directory above it.
func (f manifestItem) overlaps(path string) bool {
	return slices.ContainsFunc(f.entries(), func(e entry) bool { return fsutil.IsBeneath(path, e.Path) })
}

// hasContent reports whether the item needs an uploaded file.
func (f manifestItem) hasContent() bool { return !f.IsRemoved && f.Link == "" }

// isNested reports whether an item is inside the unpacked directory of another item, and thus saved together with it.
func (m manifest) isNested(f manifestItem) bool {
	return slices.ContainsFunc(m.Files, func(other manifestItem) bool {
		return other.Directory.Path != "" && fsutil.IsBeneath(f.File.dir(), other.Directory.Path)
	})
}

func (m manifest) changes() (all []Change) {
	for _, f := range m.Files {
		all = append(all, f.Change)
	}
	return all
}

// readManifest returns the manifest of an upload, or errFilesGone.
func (s Store) readManifest(upload string) (m manifest, err error) {
	err = readJSON(s.path(upload, manifestFile), &m)
	if errors.Is(err, fs.ErrNotExist) {
		return m, errFilesGone
	}

	// A stored manifest of version 2.0 has no File. Its files belong to root, and its WAR files are unpacked beside themselves.
	for i := range m.Files {
		f := &m.Files[i]
		if f.File.Path != "" {
			continue
		}
		f.File, f.UID, f.GID = entry{Path: f.Path, Alias: f.Path}, -1, m.GID
		if f.IsApplication {
			f.Application = Application{Name: strings.TrimSuffix(f.File.name(), ".war"), Source: f.Path}
			f.Directory = f.File.sibling(f.Application.Name)
		}
	}
	return m, err
}

func (s Store) writeManifest(upload string, m manifest) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := s.create(upload); err != nil {
		return err
	}
	return errors.Join(fsutil.WritePrivateFile(s.path(upload, manifestFile), text), fsutil.SyncDir(s.Dir), fsutil.SyncDir(filepath.Dir(s.Dir)))
}

// Destinations returns the paths that a sealed upload changes, with and without their links.
func (s Store) Destinations(upload string) (paths []string) {
	if CheckUploadID(upload) != nil {
		return nil
	}
	if record, err := s.ReadSyncRecord(upload); err == nil {
		return record.Paths
	}

	m, _ := s.readManifest(upload)
	for _, f := range m.Files {
		paths = append(paths, f.paths()...)
	}
	return paths
}

func (f manifestItem) paths() (paths []string) {
	for _, e := range f.entries() {
		paths = append(paths, e.Path, e.Alias)
	}
	return slices.Compact(paths)
}
