// Package deploy stores the files of `hactl deploy` on a member, checks them, installs them and restores the files that
// they have replaced. The agent only uses the Store. Everything that touches the directories of a service is a Job, which
// runs in a short-lived process. See DESIGN.md.
package deploy

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"
	"unicode"

	"hacluster/internal/cluster"
)

const (
	MaxFiles     = 32      // in one deployment
	MaxFileBytes = 4 << 30 // of one file
)

// ErrUnsupported is the result of every operation on a member that does not run Linux.
var ErrUnsupported = errors.New("hactl deploy is not supported on Windows yet")

// Action selects what a Job does.
type Action string

const (
	Preview      Action = "preview"       // Check the destinations and the free space before the upload.
	Seal         Action = "seal"          // Also check the uploaded files, and record their destinations.
	CheckRestore Action = "check-restore" // Check that an upload can still be reverted.
	Install      Action = "install"       // Install a sealed upload.
	Restore      Action = "restore"       // Put back what the upload has replaced.
)

// A Job is one operation on an upload.
type Job struct {
	Action Action
	Upload string
	Files  []cluster.DeployedFile // for Preview and Seal
	Target Target                 // for Preview and Seal
	// WasInstalled makes CheckRestore fail if the member has no record of the installation.
	WasInstalled bool
}

// Target describes the directories of a resource on one member.
type Target struct {
	// Base is CATALINA_BASE, if the resource may be a Tomcat, and Dirs lists further directories. They bound all writes,
	// so they must not come from a file that the service's user can write.
	Base string
	Dirs []string
	// AppBases comes from server.xml. It selects a directory within those bounds.
	AppBases []string
	User     string // the service's account, or empty
}

// A Change describes what a job would do to one path.
type Change struct {
	Path string `json:"path"` // contains no symbolic link
	// IsApplication means that Path is a WAR file in an appBase.
	IsApplication bool `json:"is_application,omitempty"`
	// Existed means that the file, or the application in any form, was there before the upload.
	Existed bool `json:"existed,omitempty"`
}

// Result is the outcome of a Job.
type Result struct {
	Changes []Change `json:"changes,omitempty"` // one for each file
	Error   string   `json:"error,omitempty"`
	Remedy  string   `json:"remedy,omitempty"`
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
		case f.To == "" && !IsWAR(f):
			return fmt.Errorf("%s is not a WAR file, so it needs a destination (--to PATH)", f.Name)
		case f.Size < 0 || f.Size > MaxFileBytes:
			return fmt.Errorf("%s is larger than %s", f.Name, FormatSize(MaxFileBytes))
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

// FormatSize formats a number of bytes for display.
func FormatSize(bytes int64) string {
	if bytes < 1<<20 {
		return fmt.Sprintf("%d KB", (bytes+1023)>>10)
	}
	return fmt.Sprintf("%.0f MB", float64(bytes)/(1<<20))
}
