package tomcat

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// findCatalinaBase returns the CATALINA_BASE from the command line of a process or its descendants, or "".
// files has the permissions of the process that named it. retry reports that a later call may succeed, as when Java has
// not been executed yet.
func findCatalinaBase(_ string, st resources.Status) (base string, files servicefs.FS, retry bool) {
	for _, pid := range processTree(st.PID) {
		args := proc.CommandLine(pid)
		if base = (installation.JVM{Options: args}).CatalinaBase(); base != "" {
			files, err := servicefs.ForProcess(pid, st.User)
			if err != nil {
				return "", files, len(proc.CommandLine(pid)) == 0 // The process has just exited.
			}
			return base, files, false
		}
		if len(args) > 0 && strings.Contains(filepath.Base(args[0]), "java") {
			return "", files, false
		}
	}
	return "", files, true
}

// processTree returns a process and its first descendants, because a script or wrapper may run Java as a
// child. It reads the children file of each main thread, which package procfs does not support.
func processTree(pid int) []int {
	all := []int{pid}
	const limit = 20
	for i := 0; i < len(all) && len(all) < limit; i++ {
		id := strconv.Itoa(all[i])
		children, _ := os.ReadFile(filepath.Join("/proc", id, "task", id, "children"))
		for child := range strings.FieldsSeq(string(children)) {
			if n, err := strconv.Atoi(child); err == nil {
				all = append(all, n)
			}
		}
	}
	return all
}

// filesAfterExit replaces the result of findCatalinaBase, which works only while the process exists. The process has named
// the directory, so root must not read there.
func filesAfterExit(_ servicefs.FS, st resources.Status) (files servicefs.FS, isReadable bool) {
	files = servicefs.ForUser(servicefs.User{Name: st.User})
	//safeguard:log-after-exit
	return files, files.UID() != 0
}
