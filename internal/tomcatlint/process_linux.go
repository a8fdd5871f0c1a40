package tomcatlint

import (
	"fmt"
	"strings"

	"github.com/prometheus/procfs"

	"hacluster/internal/proc"
)

// findTomcats returns the Tomcat processes of all users. It skips those in another network namespace, whose
// configured ports are not this machine's.
func findTomcats() (all []process) {
	procs, _ := procfs.AllProcs()
	for _, p := range procs {
		options, _ := p.CmdLine()
		if len(options) == 0 { // The process is a kernel thread or has exited.
			continue
		}
		if !strings.HasSuffix(options[0], "java") || systemProperties(options)[baseProperty] == "" {
			continue
		}
		if proc.SharesNetwork(p.PID) {
			all = append(all, process{fmt.Sprintf("/proc/%d/root", p.PID), options})
		}
	}
	return all
}
