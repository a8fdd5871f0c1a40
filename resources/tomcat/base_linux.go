package tomcat

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"hacluster/internal/proc"
)

// findCatalinaBase returns the CATALINA_BASE from the command line of a process or its descendants, or "".
// retry reports that Java has not been executed yet, so a later call may succeed.
func findCatalinaBase(_ string, pid int) (base string, retry bool) {
	for _, pid := range processTree(pid) {
		args := proc.CommandLine(pid)
		base = catalinaBaseOption(args)
		isJava := len(args) > 0 && strings.Contains(filepath.Base(args[0]), "java")
		if base != "" || isJava {
			return base, false
		}
	}
	return "", true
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
