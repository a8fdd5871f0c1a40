package proc

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// FindMarked lists the processes in our network namespace whose initial environment contains the NAME=VALUE pair mark,
// oldest first. It omits processes whose environment it cannot read.
func FindMarked(mark string) (found []MarkedProcess) {
	all, _ := procfs.AllProcs()
	for _, candidate := range all {
		// This search delays starts and kills, so only one file is read for a process that does not match.
		env, _ := readEnviron(candidate.PID)
		if !slices.Contains(env, mark) {
			continue
		}
		s, err := statOf(candidate)
		if err != nil || s.Dead() {
			continue
		}
		// Check the mark again, because the PID may have been reused before the start time was read.
		env, _ = readEnviron(candidate.PID)
		if !slices.Contains(env, mark) || !SharesNetwork(s.PID) {
			continue
		}
		p := MarkedProcess{ID: ID{s.PID, s.Start}, Cgroup: trustedCgroupOf(s.PID), Environ: map[string]string{}}
		for _, pair := range env {
			name, value, _ := strings.Cut(pair, "=")
			p.Environ[name] = value
		}
		// The real user ID shows who started the process, even if the program is set-user-ID.
		if uids := UserIDs(s.PID); uids != nil {
			p.User = strconv.FormatUint(uids[0], 10)
		}
		found = append(found, p)
	}
	slices.SortFunc(found, func(a, b MarkedProcess) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
	return found
}

// trustedCgroupOf returns the cgroup directory of a process if our user created it with NewCgroup, and "" otherwise.
func trustedCgroupOf(pid int) string {
	root, _ := cgroup2Mount()
	path, _ := cgroup2Of(pid)
	if root == "" || !isOwnCgroup(path) {
		return ""
	}
	// The name alone proves nothing, because systemd lets every logged-in user create cgroups.
	dir := filepath.Join(root, path)
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil || int(st.Uid) != os.Geteuid() {
		return ""
	}
	return dir
}

// HasMark reports whether the process was started with this NAME=VALUE pair in its environment.
func (p ID) HasMark(mark string) bool {
	has, _ := hasMark(p.PID, mark)
	return has
}

// hasMark reports whether the initial environment of a process contains the NAME=VALUE pair. Without
// CAP_SYS_PTRACE, the error wraps fs.ErrPermission for a process that has another user or more privileges.
func hasMark(pid int, mark string) (bool, error) {
	env, err := readEnviron(pid)
	if err != nil || mark == "" {
		return false, err
	}
	return slices.Contains(env, mark), nil
}

// readEnviron returns the initial environment of a process. It does not use package procfs, which reads only the
// first 1 MiB and could miss the mark of a process that has to be killed.
func readEnviron(pid int) ([]string, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(string(data), func(r rune) bool { return r == 0 }), nil
}
