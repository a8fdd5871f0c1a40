package tomcat

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// baseOf returns the CATALINA_BASE of a process; empty: it has none or, before Java is executed, none yet.
func baseOf(_ string, pid int) (base string, yet bool) {
	for _, pid := range family(pid) {
		line, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
		words := strings.Split(string(line), "\x00")
		if base = option(words); base != "" || strings.Contains(filepath.Base(words[0]), "java") {
			return base, false
		}
	}
	return "", true
}

// family is a process and what its main thread has started: a script or a wrapper may start Java, and wait for it.
func family(pid int) []int {
	all := []int{pid}
	const most = 20
	for i := 0; i < len(all) && len(all) < most; i++ {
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
