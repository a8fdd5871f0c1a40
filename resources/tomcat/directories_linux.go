package tomcat

import (
	"os"
	"path/filepath"
	"slices"

	"hacluster/internal/installation"
	"hacluster/resources"
)

// FindDirectories returns the CATALINA_BASE of the Tomcat that a unit or command starts, and the appBase of each host. The
// base is empty if it is unknown. It never comes from a file for which isProtected is false, whereas an appBase may.
func FindDirectories(unit resources.StartCheck, spec resources.Spec, isProtected func(file string) bool) (base string, appBases []string) {
	in := installation.Describe(unit, spec)
	isWritable := func(file string) bool { return file != "" && !isProtected(file) }
	isTrusted := !slices.ContainsFunc(in.Origins, isWritable)

	// catalina_base may also name the same directory without the links that the unit uses.
	resolved, _ := filepath.EvalSymlinks(in.Base)
	if in.Kind != installation.Tomcat || !isTrusted || resolved == filepath.Clean(spec.CatalinaBase) {
		in = installation.Describe(resources.StartCheck{Command: []string{"java"}, User: unit.User}, spec)
	}
	if _, err := os.Stat(filepath.Join(in.Base, "conf", "server.xml")); err != nil || in.Kind != installation.Tomcat {
		return "", nil
	}

	for _, apps := range in.AppBases {
		appBases = append(appBases, apps.Dir)
	}
	return in.Base, appBases
}
