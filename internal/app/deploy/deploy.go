// Package deploy stores the files of `hactl deploy` on a member, checks them, installs them and restores the files that
// they have replaced. The agent only uses the Store. Everything that touches the directories of a service is a Job, which
// runs in a short-lived process. See DESIGN.md.
package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
	"time"
	"unicode"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

const (
	MaxFiles     = 32                           // in one deployment
	MaxFileBytes = installation.MaxArchiveBytes // of one file
)

// ErrUnsupported is the result of every operation on a member that does not run Linux.
var ErrUnsupported = errors.New("hactl deploy is not supported on Windows yet")

// UnsupportedRemedy is the advice for ErrUnsupported and ErrSyncUnsupported.
const UnsupportedRemedy = "copy the files to one node at a time with `hactl rolling run`. See \"Deploy on Windows\" in the manual"

// Action selects what a Job does.
type Action string

const (
	Preview      Action = "preview"       // Check the destinations and the free space before the upload.
	Seal         Action = "seal"          // Also check the uploaded files, and record their destinations.
	CheckRestore Action = "check-restore" // Check that an upload can still be reverted.
	Install      Action = "install"       // Install a sealed upload.
	Restore      Action = "restore"       // Put back what the upload has replaced.
	Revert       Action = "revert"        // Like Restore, but prefer the versions from Adopt.
	Export       Action = "export"        // Copy the version that Revert would install into another upload.
	Adopt        Action = "adopt"         // Make Revert install a version from Export.
)

// A Job is one operation on an upload.
type Job struct {
	Action Action
	Upload string
	Files  []cluster.DeployedFile // for Preview and Seal
	Target Target                 // for Preview and Seal
	// WasInstalled makes CheckRestore fail if the member has no record of the installation.
	WasInstalled bool
	Allow        Overrides
	Transfer     Transfer // for Export and Adopt
	KeyFiles     []string // for Seal: the keys and certificates that the services use
	Sync         *SyncJob // for the actions of a sync
}

// Overrides selects the checks that a job skips.
type Overrides struct {
	Unused bool `json:"unused,omitempty"` // Install a WAR file that Tomcat would not load.
}

// A Placement says what happens at a path of this member. Missing directories are created. Unless Remove or Link is set, a
// link at Path stays, and the file that it leads to is replaced.
type Placement struct {
	Path   string
	Remove bool
	Link   string // Path becomes a symbolic link with this text.
	// ReplacesLink makes the file take the place of a link at Path.
	ReplacesLink bool
	// AsUser restricts the job to the rights of the service's user, who may have chosen the content.
	AsUser bool
	// IsForUser means that the service's user may have caused the change. Root makes it only where that user could rename a directory.
	IsForUser bool
	// IsTrusted means that only root can have chosen Path, even if it is outside the directories of the Target.
	IsTrusted bool
	// These fields are optional, and apply to a new file.
	Owner, Group string
	Mode         fs.FileMode
}

// A Transfer carries the earlier version of one file between members.
type Transfer struct {
	File    int     `json:"file"`             // the index in the deployment
	Upload  string  `json:"upload"`           // a temporary upload, with the content as file 0 and any edits as file 1
	Version Version `json:"version,omitzero"` // the result of Export, for Adopt
}

// A Version identifies what a member had before a deployment. It is zero if there was no such file.
type Version struct {
	Name        string `json:"name,omitempty"` // set if the application had another number, as in "shop##004"
	SHA256      string `json:"sha256,omitempty"`
	Edits       string `json:"edits,omitempty"`        // the SHA-256 of the edits in the unpacked directory, if there are any
	IsDirectory bool   `json:"is_directory,omitempty"` // Tomcat served a directory that is not from an archive.
	IsProtected bool   `json:"is_protected,omitempty"` // Only root can change the file. Only Export sets this field.
}

// Target describes the installation of a resource on one member.
type Target struct {
	// Base is the main directory of the service, such as CATALINA_BASE, and Dirs lists further directories and files. They
	// bound what is written with root's rights, so Dirs must not come from a file that the service's user can write.
	Base string
	Dirs []string
	// IsBaseUntrusted means that the service's user can have chosen Base.
	IsBaseUntrusted bool
	// Links maps links that the service's user can replace to the directories that root has chosen for them.
	Links map[string]string

	// The service's user may have chosen these values.
	Paths        []string // further files and directories of the service
	Hosts        []Host   // beginning with the default host
	Applications []Application

	User   string // the service's account, or empty
	Groups []string
	Java   int // the major version, or 0
	// StartsAsRoot is as in installation.Installation.
	StartsAsRoot bool
	// StartedAt is when the running service was started, by this member's wall clock. It is zero for a stopped service.
	StartedAt time.Time
	// Compared holds the [[group.files]] tables, for their excluded paths.
	Compared []drift.Files
	// SharedData lists the shared directories of the group.
	SharedData []string
	// Known holds the checksums that the comparison of the members has computed.
	Known []installation.KnownArchive
}

// Host is the part of an installation.AppBase that a job needs.
type Host struct {
	AppBase, WorkDir      string
	LegacyAppBase         string
	UnpackWARs, IsScanned bool
}

// Application is the part of an installation.Application that a job needs.
type Application struct {
	Name       string            `json:"name"`
	Source     string            `json:"source"`
	Form       installation.Form `json:"form,omitempty"`
	DeclaredIn string            `json:"declared_in,omitempty"`
	AppBase    string            `json:"app_base,omitempty"`
	Unpacked   string            `json:"unpacked,omitempty"`
	WorkDir    string            `json:"work_dir,omitempty"`

	IsReplicated bool `json:"is_replicated,omitempty"` // Tomcat is configured to replicate its sessions.
}

// A Change describes what a job would do to one path.
type Change struct {
	Path string `json:"path"` // contains no symbolic link
	// IsApplication means that Path is a WAR file in an appBase.
	IsApplication bool `json:"is_application,omitempty"`
	// Existed means that the file, or the application in any form, was there before the upload.
	Existed bool `json:"existed,omitempty"`
}

// maxNamedFiles limits Detail.Lost.
const maxNamedFiles = 10

// A Detail describes what a check has found at the destination of one file.
type Detail struct {
	// Paths lists what the job changes, with and without links.
	Paths []string `json:"paths,omitempty"`
	// Application is the name of the application that the service loads from the file, if there is one.
	Application string `json:"application,omitempty"`
	// IsReplicated means that Tomcat is configured to replicate the sessions of the installed version of that application.
	IsReplicated bool `json:"is_replicated,omitempty"`
	// IsInstalled means that the member has the file already. IsCurrent also means that a deployment would change nothing:
	// the unpacked directory is intact, and a running service has loaded the file.
	IsInstalled bool `json:"is_installed,omitempty"`
	IsCurrent   bool `json:"is_current,omitempty"`
	IsRemoved   bool `json:"is_removed,omitempty"` // A sync removes the file.
	// IsExcluded means that a deployment replaces a file that the group excludes from the comparison.
	IsExcluded bool `json:"is_excluded,omitempty"`
	// NeedsJava is the major version of Java that the uploaded application or class needs, or 0 if that is unknown.
	NeedsJava int `json:"needs_java,omitempty"`
	// Earlier is what `hactl deploy --rollback` would install.
	Earlier Version `json:"earlier,omitzero"`
	// Superseded lists the other versions of the application that are removed.
	Superseded []string `json:"superseded,omitempty"`
	// Lost names the first files that were added or edited in a directory that is removed. MoreLost counts the rest.
	Lost     []string `json:"lost,omitempty"`
	MoreLost int      `json:"more_lost,omitempty"`
	// KeepsFiles means that the job would keep files in Result.KeptDir. These include logs and excluded paths.
	KeepsFiles bool `json:"keeps_files,omitempty"`
	// KeepsLargeFile means that the replaced file is among them, and is too large to stay for KeptDays in every case.
	KeepsLargeFile bool `json:"keeps_large_file,omitempty"`
}

// Result is the outcome of a Job.
type Result struct {
	Changes []Change `json:"changes,omitempty"` // one for each file
	Error   string   `json:"error,omitempty"`
	Remedy  string   `json:"remedy,omitempty"`
	// Java is the major version of the service's Java, or 0. Only the check of a deployment sets it.
	Java int `json:"java,omitempty"`

	// Details has one element for each change.
	Details []Detail `json:"details,omitempty"`
	// KeptDir is where the member keeps removed files for KeptDays.
	KeptDir string `json:"kept_dir,omitempty"`
	// LacksUpload accompanies the error of a member that has no record of the deployment, as after a revert to a snapshot.
	LacksUpload bool    `json:"lacks_upload,omitempty"`
	Exported    Version `json:"exported,omitzero"`

	// ReplacedArchives is added by the agent, for a deployment that may migrate a database.
	ReplacedArchives []cluster.Archive `json:"replaced_archives,omitempty"`
}

var (
	uploadPattern   = regexp.MustCompile(`^[A-Za-z0-9]{16,64}$`)
	checksumPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// CheckUploadID returns an error unless id is safe as the name of a directory.
func CheckUploadID(id string) error {
	if !uploadPattern.MatchString(id) {
		return errors.New("the ID of an upload must consist of 16 to 64 letters and digits")
	}
	return nil
}

// CheckFiles validates the description of a deployment's files.
func CheckFiles(files []cluster.DeployedFile) error {
	if len(files) == 0 || len(files) > MaxFiles {
		return fmt.Errorf("a deployment must have 1 to %d files", MaxFiles)
	}
	for _, f := range files {
		switch {
		case strings.Trim(f.Name, ".") == "" || strings.Contains(f.Name, "/") || len(f.Name) > 255:
			return fmt.Errorf("%q is not a valid file name", f.Name)
		case strings.ContainsFunc(f.Name+f.To, unicode.IsControl) || len(f.To) > 1024:
			return fmt.Errorf("the name or the destination of %q is too long or contains a control character", f.Name)
		case f.To == "" && !IsWAR(f) && path.Ext(f.Name) != ".jar":
			return fmt.Errorf("%s is not a WAR file, so it needs a destination (--to PATH)", f.Name)
		case f.Size < 0 || f.Size > MaxFileBytes:
			return fmt.Errorf("%s is larger than %s", f.Name, text.FormatSize(MaxFileBytes))
		case !checksumPattern.MatchString(f.SHA256):
			return fmt.Errorf("%s has no valid SHA-256 checksum", f.Name)
		}
	}
	return nil
}

// IsWAR reports whether a file must be a valid web application archive.
func IsWAR(f cluster.DeployedFile) bool {
	return path.Ext(f.Name) == ".war" || path.Ext(f.To) == ".war"
}
