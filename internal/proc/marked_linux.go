package proc

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// FindMarked lists the processes that were started with this NAME=VALUE, in the network namespace of this one, oldest
// first. Those that hide their environment are left out.
func FindMarked(mark string) (out []MarkedProcess) {
	all, _ := List()
	network := func(pid string) string {
		ns, _ := os.Readlink(filepath.Join("/proc", pid, "ns/net"))
		return ns
	}
	here := network("self")
	root, _ := cgroup2Mount()
	for _, s := range all {
		pid := strconv.Itoa(s.PID)
		b, err := os.ReadFile(filepath.Join("/proc", pid, "environ"))
		if err != nil || !strings.Contains("\x00"+string(b), "\x00"+mark+"\x00") || network(pid) != here {
			continue
		}
		p := MarkedProcess{ID: ID{s.PID, s.Start}, Environ: map[string]string{}}
		for v := range strings.SplitSeq(string(b), "\x00") {
			name, value, _ := strings.Cut(v, "=")
			p.Environ[name] = value
		}
		p.User = realUser(pid)
		if own, _ := cgroup2Of(pid); root != "" && isOwnCgroup(own) {
			p.Cgroup = filepath.Join(root, own)
		}
		var st unix.Stat_t // systemd gives each user who logs in a cgroup in which he can make others
		if unix.Stat(p.Cgroup, &st) != nil || int(st.Uid) != os.Geteuid() {
			p.Cgroup = ""
		}
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b MarkedProcess) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
	return out
}

// realUser is who has started a process: one that is set-user-id acts for somebody else.
func realUser(pid string) string {
	status, _ := os.ReadFile(filepath.Join("/proc", pid, "status"))
	id, _, _ := strings.Cut(StatusField(string(status), "Uid"), "\t")
	return id
}
