package resources

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/catalog"
)

// StartChecker is implemented by drivers that can check whether a stopped service has what it needs in order to start.
// CheckStart is called every few seconds on a cold standby, so it must be cheap and must not start anything. An error
// means that the check has no result.
type StartChecker interface {
	CheckStart(ctx context.Context) (StartCheck, error)
}

// RunningChecker is implemented by drivers that can find a fault of a running service which its probes may not show, such
// as a wrong version. CheckRunning is called every few seconds on a hot standby, and before each planned move to it. It
// returns the zero Message unless it has observed a fault.
type RunningChecker interface {
	CheckRunning(ctx context.Context) catalog.Message
}

// StartCheck is the result of a StartChecker.
type StartCheck struct {
	// Problem is why a start would probably fail, or zero. Unlike Status.Ineligible, it does not prevent the attempt.
	Problem catalog.Message
	// Files lists the files whose change may repair a failed start. They need not exist.
	Files []string
	// These fields describe how the service is started, if that is known. A driver that wraps another one uses them.
	Command []string
	Env     map[string]string
	Dir     string // The working directory.
	User    servicefs.User
	// Stop is the last command that stops the service, or nil if a signal does.
	Stop []string
	// EnvFiles lists the files from which Env was read.
	EnvFiles []string
	// AdminUnits lists the files in which an administrator defines the unit or its template. Each has its drop-ins in a
	// directory with the suffix ".d". None of them need exist.
	AdminUnits []string
}

// IsProgramMissing reports whether a file is known not to be an executable program on a Unix system.
func IsProgramMissing(file string) bool {
	info, err := os.Stat(file)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return info.IsDir() || info.Mode()&0o111 == 0
}

// IsCreatedAtStart reports whether a file is in a directory that normally exists only while its service runs.
func IsCreatedAtStart(file string) bool {
	return strings.HasPrefix(file, "/run/") || strings.HasPrefix(file, "/var/run/")
}

// ReadScript returns the beginning of a script or of a file with variables, or "" if the file cannot be read.
func ReadScript(files servicefs.FS, file string) string {
	text, _ := files.ReadFile(file, 64<<10)
	return string(text)
}
