package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// metricsPort is the port on which the agents export metrics (docs/setup/monitoring.md).
const metricsPort = "7402"

// sampleNode reads the resource usage of had on a node. It returns nil if had is not running or restarts
// meanwhile.
func sampleNode(ctx context.Context, l *lab.Lab, n *lab.Node) []sample {
	supervisor, agent, processCount := findProcesses(n)
	if agent == 0 {
		return nil
	}
	var out []sample
	add := func(source string, m metric, pid int, value float64) {
		out = append(out, sample{source: source, metric: m, pid: pid, value: value})
	}
	add(n.Name, processes, 0, float64(processCount))
	for role, pid := range map[string]int{"supervisor": supervisor, "agent": agent} {
		source, dir := n.Name+" "+role, fmt.Sprintf("/proc/%d/", pid)
		open, _ := os.ReadDir(dir + "fd")
		add(source, memory, pid, readStatusField(dir+"status", "VmRSS:")/1024)
		add(source, threads, pid, readStatusField(dir+"status", "Threads:"))
		add(source, descriptors, pid, float64(len(open)))
	}
	size := dirSize(fmt.Sprintf("/proc/%d/root/var/lib/had", agent))
	add(n.Name, dataDirSize, 0, float64(size)/(1<<20))
	if text, err := n.Command(ctx, "nft", "--handle", "list", "ruleset").Output(); err == nil {
		add(n.Name, filterRules, 0, float64(bytes.Count(text, []byte("# handle"))))
	}
	text, err := l.Client().Command(ctx, "curl", "-s", "-m", "5",
		"http://"+n.Addr(0).String()+":"+metricsPort+"/metrics").Output()
	if _, value, ok := strings.Cut(string(text), "\nhad_goroutines "); ok && err == nil {
		value, _, _ = strings.Cut(value, "\n")
		count, _ := strconv.ParseFloat(value, 64)
		add(n.Name+" agent", goroutines, agent, count)
	}
	// The samples are incomplete if a process has exited in the meantime.
	if supervisorNow, agentNow, _ := findProcesses(n); supervisorNow != supervisor || agentNow != agent {
		return nil
	}
	return out
}

// findProcesses returns the PIDs of the supervisor and the agent, or zeros if no agent runs. It also counts
// all processes of the systemd unit, including zombies.
func findProcesses(n *lab.Node) (supervisor, agent, count int) {
	var unitPIDs []int
	for _, pid := range n.PIDs() {
		if group, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)); bytes.Contains(group, []byte("/"+e2e.AgentUnit)) {
			unitPIDs = append(unitPIDs, pid)
		}
	}
	for _, pid := range unitPIDs {
		if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); !bytes.Contains(line, []byte("had\x00run\x00")) {
			continue
		}
		if ppid := int(readStatusField(fmt.Sprintf("/proc/%d/status", pid), "PPid:")); slices.Contains(unitPIDs, ppid) {
			supervisor, agent = ppid, pid
		}
	}
	for _, pid := range []int{supervisor, agent} {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // Children are listed per thread.
		for _, f := range threads {
			text, _ := os.ReadFile(f)
			for _, child := range strings.Fields(string(text)) {
				if pid, _ := strconv.Atoi(child); !slices.Contains(unitPIDs, pid) {
					unitPIDs = append(unitPIDs, pid)
				}
			}
		}
	}
	return supervisor, agent, len(unitPIDs)
}

// readStatusField returns a numeric field of proc_pid_status(5), or 0 if it cannot be read.
func readStatusField(file, name string) float64 {
	text, _ := os.ReadFile(file)
	_, rest, _ := strings.Cut(string(text), "\n"+name)
	f := strings.Fields(rest)
	if len(f) == 0 {
		return 0
	}
	value, _ := strconv.ParseFloat(f[0], 64)
	return value
}

// dirSize returns the total size of the files below dir, in bytes.
func dirSize(dir string) int64 {
	size := int64(0)
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil {
			if info, err := d.Info(); err == nil && !d.IsDir() {
				size += info.Size()
			}
		}
		return nil // Files may be deleted during the walk.
	})
	return size
}
