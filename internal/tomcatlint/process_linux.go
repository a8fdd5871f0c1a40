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
		if tomcat, ok := asTomcat(p); ok && proc.SharesNetwork(p.PID) {
			all = append(all, tomcat)
		}
	}
	return all
}

// asTomcat returns false if p is not a Tomcat.
func asTomcat(p procfs.Proc) (process, bool) {
	options, _ := p.CmdLine() // It is empty if the process is a kernel thread or has exited.
	if len(options) == 0 || !strings.HasSuffix(options[0], "java") || systemProperties(options)[baseProperty] == "" {
		return process{}, false
	}
	return process{fmt.Sprintf("/proc/%d/root", p.PID), options}, true
}

// ReadTomcat returns the configuration of the Tomcat with the given process ID, or false if that process is no Tomcat.
func ReadTomcat(pid int) (Tomcat, bool) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return Tomcat{}, false
	}
	tomcat, ok := asTomcat(p)
	if !ok {
		return Tomcat{}, false
	}
	return tomcat.readConfig(nil), true
}
