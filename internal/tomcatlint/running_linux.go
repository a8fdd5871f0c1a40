package tomcatlint

import (
	"os"
	"path/filepath"
	"strings"
)

// running finds the Tomcats of this machine, whoever has started them. One in a container with a network of its own has
// other ports than its settings say.
func running() (all []process) {
	own, _ := os.Readlink("/proc/self/ns/net")
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		line, _ := os.ReadFile(file)
		options := strings.Split(string(line), "\x00")
		if !strings.HasSuffix(options[0], "java") || values(options)[baseOption] == "" {
			continue
		}
		if network, _ := os.Readlink(filepath.Join(filepath.Dir(file), "ns", "net")); network == own {
			all = append(all, process{filepath.Join(filepath.Dir(file), "root"), options})
		}
	}
	return all
}
