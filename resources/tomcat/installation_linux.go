package tomcat

import (
	"hacluster/internal/drift"
	"hacluster/internal/installation"
	"hacluster/resources"
)

// DescribeInstallation returns what must be equal on all members for the Tomcat that a unit starts. The result is empty
// if its directory is unknown.
func DescribeInstallation(unit resources.StartCheck, spec resources.Spec) drift.Installation {
	in := installation.Describe(unit, spec)
	return drift.Installation{Files: in.Files, Paths: in.Paths, Versions: in.Versions}
}
