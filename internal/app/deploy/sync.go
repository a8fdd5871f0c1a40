package deploy

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"hacluster/internal/app/drift"
	"hacluster/internal/base/fsutil"
)

// MaxSyncedFiles limits the files of one sync, so that their descriptions fit into one message.
const MaxSyncedFiles = 4000

// ErrSyncUnsupported is the result of a sync on a member that does not run Linux.
var ErrSyncUnsupported = errors.New("hactl sync is not supported on Windows yet")

// A sync installs its files in two stages, because the files of the first stage can name further files.
const (
	PreviewSync Action = "preview-sync" // Like Preview.
	SealSync    Action = "seal-sync"    // Like Seal, for the files whose place the member knows.
	InstallSync Action = "install-sync" // Install the first stage.
	FinishSync  Action = "finish-sync"  // Seal and install the files that only the new configuration names.
	RestoreSync Action = "restore-sync" // Undo both stages.
)

// DefinesUnit reports whether a path has the name of a systemd service or of its drop-in.
func DefinesUnit(path string) bool {
	return filepath.Ext(path) == ".service" || strings.HasSuffix(filepath.Dir(path), ".service.d")
}

// A SyncedFile describes a compared file on the source of a sync.
type SyncedFile struct {
	ID   drift.FileID `json:"id"`
	Path string       `json:"path"` // on the source. The receiver only displays it.

	// SelectedBy has the indexes of the requested paths at or beneath which the file is. Only an offer sets it.
	SelectedBy []int `json:"selected_by,omitempty"`

	IsUnused  bool   `json:"is_unused,omitempty"` // The source does not compare the file.
	Problem   string `json:"problem,omitempty"`   // why the file cannot be read
	IsRemoved bool   `json:"is_removed,omitempty"`
	// IsNeeded means that the removed file is the main configuration file, or a key that the configuration still names.
	IsNeeded bool `json:"is_needed,omitempty"`
	// IsBrokenXML means that the file is malformed XML, and that the running service has not started with it.
	IsBrokenXML bool `json:"is_broken_xml,omitempty"`

	Size   int64  `json:"size,omitempty"`
	Stamp  string `json:"stamp,omitempty"`  // changes whenever the file does
	SHA256 string `json:"sha256,omitempty"` // is set when the file has been sent

	// Permissions applies if the file is new on the receiver, and limits who can read a replaced file.
	// InNewDirectory applies if its directory is new too, because
	// every user can enter that directory.
	Permissions    Permissions `json:"permissions,omitzero"`
	InNewDirectory Permissions `json:"in_new_directory,omitzero"`
	HasACL         bool        `json:"has_acl,omitempty"`
	// HiddenFrom lists the resources whose users cannot read the file.
	HiddenFrom []string `json:"hidden_from,omitempty"`

	// Link is the text of the symbolic link at Path, if only root can have made the link. KeepsTarget means that an existing
	// target must stay as it is, because it comes from a package or is compared under its own name.
	Link        string `json:"link,omitempty"`
	KeepsTarget bool   `json:"keeps_target,omitempty"`
	// RealPath is where Path leads, whoever has made the links. It is never written.
	RealPath string `json:"real_path,omitempty"`

	// ChangeableBy names a resource whose user can change the file. IsNameTrusted means that the user cannot have created it.
	ChangeableBy  string `json:"changeable_by,omitempty"`
	IsNameTrusted bool   `json:"is_name_trusted,omitempty"`
	// IsNameForeign means that an account other than root can have created the file, such as a deployment user.
	IsNameForeign bool `json:"is_name_foreign,omitempty"`
}

// Permissions uses the names of local accounts, because their IDs differ between members. Other accounts have their numbers.
type Permissions struct {
	Mode  fs.FileMode `json:"mode,omitempty"`
	Owner string      `json:"owner,omitempty"`
	Group string      `json:"group,omitempty"`
}

// A SyncItem is a file for which the receiver has found a place in its own installation.
type SyncItem struct {
	SyncedFile
	Number      int // of the uploaded file
	Destination string
	Target      string // the key in SyncJob.Targets
	IsListed    bool   // Root has selected Destination, as in [[group.files]].
	// IsNamedByService means that the user of Target may have chosen Destination, and nothing else selects it.
	IsNamedByService bool
}

// A SyncJob holds the arguments of the actions of a sync.
type SyncJob struct {
	Items   []SyncItem
	Targets map[string]Target // by resource
	// OwnNames holds the names and addresses of this member.
	OwnNames []string
	// IsFollowUp means that the same command has already made a sync, which has kept the files that the member had before.
	IsFollowUp bool
}

// A SyncRecord is what a member remembers about a sync in which it takes part.
type SyncRecord struct {
	// Paths lists this member's places of the files that it receives, or sends to the owner.
	Paths []string `json:"paths"`
	// Deferred holds the files of the second stage by their numbers.
	Deferred map[int]SyncedFile `json:"deferred,omitempty"`
}

const syncRecordFile = "sync.json"

// ReadSyncRecord returns the record of an upload. It fails if the upload does not belong to a sync.
func (s Store) ReadSyncRecord(upload string) (record SyncRecord, err error) {
	if err := CheckUploadID(upload); err != nil {
		return record, err
	}
	content, err := os.ReadFile(s.path(upload, syncRecordFile))
	if err != nil {
		return record, err
	}
	err = json.Unmarshal(content, &record)
	return record, err
}

// WriteSyncRecord durably stores the record of an upload.
func (s Store) WriteSyncRecord(upload string, record SyncRecord) error {
	content, err := json.Marshal(record)
	if err := errors.Join(err, CheckUploadID(upload)); err != nil {
		return err
	}
	if err := os.MkdirAll(s.path(upload, ""), 0o700); err != nil {
		return err
	}
	return fsutil.WritePrivateFile(s.path(upload, syncRecordFile), content)
}
