// Package proc starts, finds, freezes and kills processes, using cgroups on Linux and job objects on Windows.
// It also captures their output and sets scheduling priorities. A process is identified by its PID and its
// start time, because operating systems reuse PIDs.
package proc

import (
	"errors"

	"hacluster/internal/base/clock"
)

// CgroupPrefix begins the name of every cgroup that NewCgroup creates. Family.Kill ignores other cgroups, so
// that a damaged PID file cannot kill every process of the machine.
const CgroupPrefix = "had-resource-"

// SearchPath is the PATH of the programs that are started on Linux: resources, OCF agents and scripts.
const SearchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// MaxNameLength is the length in bytes to which Linux truncates process names (TASK_COMM_LEN minus the final
// NUL).
const MaxNameLength = 15

// ErrStillRunning reports that part of a service is still running after a stop or a kill.
var ErrStillRunning = errors.New("still running")

// BootID identifies the current boot of the machine. A PID and a start time are valid only within one boot.
func BootID() (string, error) {
	if id := clock.BootID(); id != "" {
		return id, nil
	}
	return "", errors.New("the operating system does not report a boot ID")
}

// MarkedProcess is a process that FindMarked found by a variable in its environment.
type MarkedProcess struct {
	ID
	User    string            // real user ID, in decimal
	Cgroup  string            // directory of its cgroup, if the calling user created that with NewCgroup
	Environ map[string]string // initial environment
}
