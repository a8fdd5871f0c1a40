// Package proc starts, finds and ends processes, with their cgroups on Linux and their job objects on Windows. It
// identifies a process by its id and its start time, because the operating system uses an id again.
package proc

import (
	"errors"

	"hacluster/internal/clock"
)

// CgroupPrefix begins the name of every cgroup that is made here. Only such a one is ever killed whole: a damaged file
// must never end a machine.
const CgroupPrefix = "had-resource-"

// SearchPath is the PATH of the programs that are started on Linux: resources, OCF agents and scripts.
const SearchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// MaxNameLength is TASK_COMM_LEN without its final zero: the kernel cuts longer names.
const MaxNameLength = 15

// ErrStillRunning reports that something was killed, and the operating system still shows a part of it.
var ErrStillRunning = errors.New("still running")

// BootID names this boot of the machine; a process id means nothing in another one.
func BootID() (string, error) {
	if id := clock.BootID(); id != "" {
		return id, nil
	}
	return "", errors.New("the operating system does not tell the id of this boot")
}
