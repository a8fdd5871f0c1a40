package tomcat

import (
	"os"
	"path/filepath"
	"slices"

	"hacluster/resources"
)

// FindDirectories returns the CATALINA_BASE of the Tomcat that a unit or command starts, and the appBase of each host. The
// base is empty if it is unknown. It never comes from a file for which isProtected is false, whereas an appBase may.
func FindDirectories(unit resources.StartCheck, spec resources.Spec, isProtected func(file string) bool) (base string, appBases []string) {
	in, found := locate(unit, spec)
	isWritable := func(file string) bool { return file != "" && !isProtected(file) }
	isTrusted := !isWritable(in.defaultsFile) && !slices.ContainsFunc(unit.EnvFiles, isWritable)

	// catalina_base may also name the same directory without the links that the unit uses.
	resolved, _ := filepath.EvalSymlinks(in.base)
	if !found || !isTrusted || resolved == filepath.Clean(spec.CatalinaBase) {
		in, found = locate(resources.StartCheck{Command: []string{"java"}, User: unit.User}, spec)
	}
	if _, err := os.Stat(filepath.Join(in.base, "conf", "server.xml")); err != nil || !found {
		return "", nil
	}

	for _, apps := range in.AppBases {
		appBases = append(appBases, apps.Dir)
	}
	return in.base, appBases
}
