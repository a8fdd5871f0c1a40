package driver

import (
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"hacluster/internal/proc"
)

// Record is the content of a pid file: enough to find a process again after a restart of the agent, and never
// to mistake another one for it. It is written before the start with PID 0, so that an agent that was killed right
// after the fork still finds the child by Cgroup or Instance.
type Record struct {
	Group    string
	Resource string
	Instance string // random, in the environment of all processes of the start
	Boot     string // boot id; after a reboot none of its processes is left
	PID      int
	Start    uint64 // field 22 of /proc/PID/stat
	Cgroup   string // own cgroup, empty without one
	Epoch    uint64
}

// Mark is in the environment of every process of the start, however it forks.
func (r Record) Mark() string { return "HAD_INSTANCE=" + r.Instance }

// Family is the processes of the start.
func (r Record) Family() proc.Family {
	return proc.Family{Main: proc.ID{PID: r.PID, Start: r.Start}, Cgroup: r.Cgroup, Mark: r.Mark()}
}

const recordHead = "had-process 1"

// Marshal writes one key=value per line.
func (r Record) Marshal() []byte {
	return fmt.Appendf(nil, "%s\ngroup=%s\nresource=%s\ninstance=%s\nboot=%s\npid=%d\nstart=%d\ncgroup=%s\nepoch=%d\n",
		recordHead, r.Group, r.Resource, r.Instance, r.Boot, r.PID, r.Start, r.Cgroup, r.Epoch)
}

// Parse is strict: every key once, nothing else. A doubtful record must not decide what is killed.
func Parse(b []byte) (Record, error) {
	lines := strings.Split(string(b), "\n")
	if lines[0] != recordHead || lines[len(lines)-1] != "" {
		return Record{}, errors.New("not a complete pid file of this program")
	}
	kv := map[string]string{}
	for _, l := range lines[1 : len(lines)-1] {
		k, v, ok := strings.Cut(l, "=")
		if _, twice := kv[k]; !ok || twice {
			return Record{}, fmt.Errorf("unexpected line %q", l)
		}
		kv[k] = v
	}
	for _, k := range []string{"group", "resource", "instance", "boot", "pid", "start", "cgroup", "epoch"} {
		if _, ok := kv[k]; !ok {
			return Record{}, fmt.Errorf("no %s in it", k)
		}
	}
	if len(kv) != 8 {
		return Record{}, errors.New("unknown keys in it")
	}
	pid, err1 := strconv.Atoi(kv["pid"])
	start, err2 := strconv.ParseUint(kv["start"], 10, 64)
	epoch, err3 := strconv.ParseUint(kv["epoch"], 10, 64)
	if err := errors.Join(err1, err2, err3); err != nil {
		return Record{}, err
	}
	r := Record{Group: kv["group"], Resource: kv["resource"], Instance: kv["instance"], Boot: kv["boot"], PID: pid,
		Start: start, Cgroup: kv["cgroup"], Epoch: epoch}
	if pid < 0 || pid == 1 {
		return Record{}, fmt.Errorf("pid %d cannot be a resource", pid)
	}
	if len(r.Instance) < 16 {
		return Record{}, errors.New("instance is too short")
	}
	if c := r.Cgroup; c != "" && (!path.IsAbs(c) || path.Clean(c) != c ||
		!strings.HasPrefix(path.Base(c), proc.CgroupPrefix)) {
		return Record{}, fmt.Errorf("cgroup %q is not one of this program", c)
	}
	return r, nil
}
