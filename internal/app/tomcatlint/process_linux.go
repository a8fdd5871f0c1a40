package tomcatlint

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
)

// findTomcats returns the Tomcat processes of the services. It skips those in another network namespace, whose
// configured ports are not this machine's. Processes with more listening sockets come first, because a launcher such
// as jsvc has the same command line as the Tomcat that it starts.
func findTomcats(services []Service) (all []process) {
	for _, s := range services {
		for _, pid := range s.PIDs {
			if tomcat, ok := asTomcat(pid, s.User); ok && proc.SharesNetwork(pid) {
				tomcat.unawaitedStop = s.UnawaitedStop
				all = append(all, tomcat)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b process) int { return cmp.Compare(len(b.listeners), len(a.listeners)) })
	return all
}

// asTomcat returns false if a process is not a Tomcat of the configured user.
func asTomcat(pid int, user string) (process, bool) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return process{}, false
	}
	options, _ := p.CmdLine() // It is empty if the process is a kernel thread or has exited.
	if len(options) == 0 || !isJavaLauncher(options[0]) {
		return process{}, false
	}
	tomcat := process{options: options}
	tomcat.dir, _ = p.Cwd()
	if variables, err := p.Environ(); err == nil {
		tomcat.environment = map[string]string{}
		for _, variable := range variables {
			name, value, _ := strings.Cut(variable, "=")
			tomcat.environment[name] = value
		}
	}
	if tomcat.base() == "" {
		return process{}, false
	}
	if tomcat.files, err = servicefs.ForProcess(pid, user); err != nil {
		return process{}, false
	}
	if stat, err := p.Stat(); err == nil {
		if seconds, err := stat.StartTime(); err == nil {
			tomcat.started = time.Unix(int64(seconds), 0)
		}
	}
	files := proc.OpenFiles(p.PID)
	listeners, err := proc.Listeners()
	tomcat.listenersKnown = err == nil
	for _, l := range listeners {
		if slices.Contains(files, fmt.Sprintf("socket:[%d]", l.Inode)) {
			tomcat.listeners = append(tomcat.listeners, l.Address)
		}
	}
	return tomcat, true
}

// isJavaLauncher reports whether a program runs a JVM. jsvc, which Tomcat's daemon.sh uses, renames itself to jsvc.exec.
func isJavaLauncher(program string) bool {
	return strings.HasSuffix(program, "java") || strings.HasPrefix(filepath.Base(program), "jsvc")
}
