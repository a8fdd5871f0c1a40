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

// monitoring is the port that each agent gets (docs/monitoring.md).
const monitoring = "7402"

// read asks the kernel and the port for monitoring about had on a node, and returns nothing if it is off or starts.
func read(ctx context.Context, l *lab.Lab, n *lab.Node) []reading {
	parent, agent, all := processesOf(n)
	if agent == 0 {
		return nil
	}
	out := []reading{{n.Name, processes, 0, float64(all)}}
	for role, pid := range map[string]int{"supervisor": parent, "agent": agent} {
		who, dir := n.Name+" "+role, fmt.Sprintf("/proc/%d/", pid)
		open, _ := os.ReadDir(dir + "fd")
		out = append(out, reading{who, memory, pid, field(dir+"status", "VmRSS:") / 1024},
			reading{who, threads, pid, field(dir+"status", "Threads:")}, reading{who, descriptors, pid, float64(len(open))})
	}
	size := int64(0)
	_ = filepath.WalkDir(fmt.Sprintf("/proc/%d/root/var/lib/had", agent), func(_ string, d fs.DirEntry, err error) error {
		if err == nil {
			if info, err := d.Info(); err == nil && !d.IsDir() {
				size += info.Size()
			}
		}
		return nil // what is deleted meanwhile does not count
	})
	out = append(out, reading{n.Name, folder, 0, float64(size) / (1 << 20)})
	if text, err := n.Command(ctx, "nft", "--handle", "list", "ruleset").Output(); err == nil {
		out = append(out, reading{n.Name, rules, 0, float64(bytes.Count(text, []byte("# handle")))})
	}
	text, err := l.Client().Command(ctx, "curl", "-s", "-m", "5",
		"http://"+n.Addr(0).String()+":"+monitoring+"/metrics").Output()
	if _, value, ok := strings.Cut(string(text), "\nhad_goroutines "); ok && err == nil {
		value, _, _ = strings.Cut(value, "\n")
		many, _ := strconv.ParseFloat(value, 64)
		out = append(out, reading{n.Name + " agent", goroutines, agent, many})
	}
	// Who ended meanwhile has left half of its figures.
	if now, same, _ := processesOf(n); now != parent || same != agent {
		return nil
	}
	return out
}

// processesOf finds the supervisor and its agent, 0 while there is none, and counts what the service has in all, with
// what nobody has waited for.
func processesOf(n *lab.Node) (parent, agent, all int) {
	var of []int
	for _, pid := range n.PIDs() {
		if group, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid)); bytes.Contains(group, []byte("/"+e2e.AgentUnit)) {
			of = append(of, pid)
		}
	}
	for _, pid := range of {
		if line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); !bytes.Contains(line, []byte("had\x00run\x00")) {
			continue
		}
		if above := int(field(fmt.Sprintf("/proc/%d/status", pid), "PPid:")); slices.Contains(of, above) {
			parent, agent = above, pid
		}
	}
	for _, pid := range []int{parent, agent} {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // whichever thread forked it
		for _, f := range threads {
			text, _ := os.ReadFile(f)
			for _, child := range strings.Fields(string(text)) {
				if pid, _ := strconv.Atoi(child); !slices.Contains(of, pid) {
					of = append(of, pid)
				}
			}
		}
	}
	return parent, agent, len(of)
}

// field reads a number of proc_pid_status(5).
func field(file, name string) float64 {
	text, _ := os.ReadFile(file)
	_, rest, _ := strings.Cut(string(text), "\n"+name)
	f := strings.Fields(rest)
	if len(f) == 0 {
		return 0
	}
	value, _ := strconv.ParseFloat(f[0], 64)
	return value
}
