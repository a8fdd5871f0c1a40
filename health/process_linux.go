package health

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
)

// newProcessCheck returns a check that passes if the process exists and is not a zombie.
func newProcessCheck(s Spec, _ UnitStateFunc) CheckFunc {
	if s.PIDFile == "" {
		return func(ctx context.Context) Observation { return checkProcessName(ctx, s.Process) }
	}
	return func(context.Context) Observation { return checkPIDFile(s.PIDFile, s.Process) }
}

// checkPIDFile checks the process in the PID file at path. If name is set, the process must have that name,
// which protects against a reused PID.
func checkPIDFile(path, name string) Observation {
	pid, failure := readPID(path)
	if pid == 0 {
		return failure
	}
	st, err := proc.ReadStat(pid)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// With hidepid, the directory of another user's process is hidden although the process runs.
		if errors.Is(unix.Kill(pid, 0), unix.ESRCH) {
			return observef(Fail, "process %d does not exist", pid)
		}
		return observef(Pass, "process %d is running", pid)
	case err != nil:
		return observef(Skip, "failed to inspect process %d: %v", pid, err)
	case name != "" && !matchesProcessName(st.Name, name):
		return observef(Fail, "process %d is named %q, expected %q", pid, st.Name, name)
	}
	return classifyProcessState(pid, st)
}

// checkProcessName searches /proc for processes with the given name and reports the healthiest one.
func checkProcessName(ctx context.Context, name string) Observation {
	procs, err := procfs.AllProcs()
	if err != nil {
		return observef(Skip, "failed to list processes: %v", err)
	}
	found := observef(Fail, "no process named %q is running", name)
	for _, p := range procs {
		if ctx.Err() != nil {
			return observef(Skip, "timed out while inspecting %d processes", len(procs))
		}
		// Reading only the name is much cheaper than parsing the stat file of every process.
		if comm, err := p.Comm(); err != nil || !strings.Contains(name, comm) {
			continue
		}
		st, err := proc.ReadStat(p.PID)
		if err != nil || !matchesProcessName(st.Name, name) {
			continue // An error means that the process has just exited.
		}
		obs := classifyProcessState(p.PID, st)
		if obs.Outcome == Pass {
			return obs
		}
		if found.Outcome == Fail {
			found = obs
		}
	}
	return found
}

// classifyProcessState maps the state letter in /proc/PID/stat to an outcome. See proc_pid_stat(5).
func classifyProcessState(pid int, st proc.Stat) Observation {
	switch {
	case st.Dead():
		return observef(Fail, "process %d (%s) is a zombie", pid, st.Name)
	case st.State == 'T', st.State == 't':
		return observef(Warn, "process %d (%s) is stopped by a signal or a debugger", pid, st.Name)
	}
	return observef(Pass, "process %d (%s) is running", pid, st.Name)
}

// matchesProcessName compares a name from /proc, which the kernel truncates, with the configured name.
func matchesProcessName(actual, want string) bool {
	return actual == want[:min(len(want), proc.MaxNameLength)]
}
