package installation

import (
	"context"
	"time"

	"hacluster/internal/servicefs"
	"hacluster/resources"
)

type certificateSource struct{}

// SessionStorage says where an application keeps login sessions.
type SessionStorage int

// Describe returns the installation that a unit or command starts.
func Describe(resources.StartCheck, resources.Spec) Installation { return Installation{} }

// IsPackaged reports whether a file is as its package has installed it.
func (in Installation) IsPackaged(path string) bool { return false }

// CertificateExpiry returns when the served certificate in a file expires.
func (in Installation) CertificateExpiry(path string) time.Time { return time.Time{} }

// IsProgramFile reports whether a file of an application is code or a setting.
func IsProgramFile(relPath string) bool { return false }

// Edit is a file from a WAR file that was changed in the unpacked directory.
type Edit struct {
	Path      string // Absolute.
	IsRemoved bool
}

// EditScanner finds edits in unpacked applications.
type EditScanner struct{}

// Edits returns the edits of an application.
func (s *EditScanner) Edits(context.Context, servicefs.FS, Application) ([]Edit, error) {
	return nil, nil
}
