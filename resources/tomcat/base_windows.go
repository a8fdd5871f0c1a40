package tomcat

import (
	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// findCatalinaBase returns the CATALINA_BASE of a service, or "" if it is unknown. retry is always false.
func findCatalinaBase(service string, _ resources.Status) (base string, files servicefs.FS, retry bool) {
	settings, err := installation.ReadProcrun(service)
	if err != nil {
		return "", files, false
	}
	base = settings.JVM.CatalinaBase()
	return base, files.Within(base), false
}

func processTree(pid int) []int { return []int{pid} }

// filesAfterExit returns the result of findCatalinaBase, which does not depend on the process.
func filesAfterExit(files servicefs.FS, _ resources.Status) (_ servicefs.FS, isReadable bool) {
	return files, true
}
