package lifecycle

import (
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"

	"hacluster/internal/config"
)

// findSupervisor returns the PID of a `had run` process that uses the given had.toml, or 0. Between two
// starts of its agent, that process has neither a socket nor a file lock by which it could be detected.
func findSupervisor(file string) (pid int) {
	procs, err := procfs.AllProcs()
	if err != nil {
		return 0
	}
	for _, p := range procs {
		args, _ := p.CmdLine() // The process may have exited.
		if len(args) < 2 || filepath.Base(args[0]) != "had" || args[1] != "run" {
			continue
		}
		if path := configPathFromArgs(args); path == file || path == filepath.Clean(file) {
			return p.PID
		}
	}
	return 0
}

// configPathFromArgs returns the had.toml that a command line of had selects.
func configPathFromArgs(args []string) string {
	path := config.NodeFile()
	for i, a := range args {
		for _, name := range []string{"--config", "-config", "-c"} {
			if a == name && i+1 < len(args) {
				path = args[i+1]
			} else if v, ok := strings.CutPrefix(a, name+"="); ok {
				path = v
			}
		}
	}
	return path
}
