package health

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// newProcessCheck builds a probe that asks the kernel whether a process exists. A zombie does not count.
func newProcessCheck(s Spec, _ UnitStateFunc) CheckFunc {
	if s.PIDFile == "" {
		return func(ctx context.Context) Observation { return checkProcessName(ctx, s.Process) }
	}
	return func(context.Context) Observation { return checkPIDFile(s.PIDFile, s.Process) }
}

// checkPIDFile checks the process that the file names. If a name is configured, another process with a reused pid does
// not pass.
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
			return observef(Fail, "process %d is gone", pid)
		}
		return observef(Pass, "process %d lives", pid)
	case err != nil:
		return observef(Skip, "looking at process %d: %v", pid, err)
	case name != "" && !matchesProcessName(st.Name, name):
		return observef(Fail, "process %d is %q and not %q", pid, st.Name, name)
	}
	return classifyProcessState(pid, st)
}

// checkProcessName looks for any running process of that name.
func checkProcessName(ctx context.Context, name string) Observation {
	dir, err := os.Open("/proc")
	if err != nil {
		return observef(Skip, "listing processes: %v", err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return observef(Skip, "listing processes: %v", err)
	}
	found := observef(Fail, "no process %q", name)
	for _, n := range names {
		pid, err := strconv.Atoi(n)
		if err != nil {
			continue
		}
		if ctx.Err() != nil {
			return observef(Skip, "listing %d processes took too long", len(names))
		}
		st, err := proc.ReadStat(pid)
		if err != nil || !matchesProcessName(st.Name, name) {
			continue // a process that has just ended is not the one
		}
		a := classifyProcessState(pid, st)
		if a.Outcome == Pass {
			return a
		}
		if found.Outcome == Fail {
			found = a
		}
	}
	return found
}

func classifyProcessState(pid int, st proc.Stat) Observation {
	switch {
	case st.Dead():
		return observef(Fail, "process %d (%s) is a zombie", pid, st.Name)
	case st.State == 'T', st.State == 't':
		return observef(Warn, "process %d (%s) is stopped by a signal or a debugger", pid, st.Name)
	}
	return observef(Pass, "process %d (%s) lives", pid, st.Name)
}
