//go:build release

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

var idleFlag = flag.Duration("e2e.idle", 2*time.Minute,
	"how long to compare the idle usage with that of the previous release. Some checks run only every 10 minutes")

const (
	// agentCgroup contains the agent, its supervisor and their child processes.
	agentCgroup = "/system.slice/" + AgentUnit
	// maxIdleGrowth limits the usage of all nodes together, as a multiple of that of the previous release.
	maxIdleGrowth = 1.5
)

// cgroupCPU returns the CPU time of a cgroup of a node, including that of processes that have exited.
func (f *fixture) cgroupCPU(node, cgroup string) time.Duration {
	f.t.Helper()
	microseconds, err := readNumber(f.hostPath(node, path.Join("/sys/fs/cgroup", cgroup, "cpu.stat")), "usage_usec")
	f.must(err)
	return time.Duration(microseconds) * time.Microsecond
}

// cgroupMemory returns the resident memory of the processes in a cgroup of a node. Pages that they share count once.
func (f *fixture) cgroupMemory(node, cgroup string) (memory memoryUsage) {
	for _, pid := range f.Lab.Node(node).PIDs() {
		membership, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
		if !strings.Contains(string(membership), cgroup) {
			continue
		}

		file := fmt.Sprintf("/proc/%d/smaps_rollup", pid)
		anonymous, anonymousErr := readNumber(file, "Anonymous:")
		resident, residentErr := readNumber(file, "Pss:")
		if errors.Join(anonymousErr, residentErr) != nil {
			continue // The process has exited.
		}
		memory.allocated += anonymous << 10
		memory.program += (resident - anonymous) << 10
	}

	if memory.allocated == 0 {
		f.t.Fatalf("found no process in %s on %s", cgroup, node)
	}
	return memory
}

// Two clusters protect the same Tomcat at the same time, one with the previous release and one with this source tree.
// Only the sums over all nodes are compared, because the clusters may elect different leaders.
func TestIdleUsageBesidePreviousRelease(t *testing.T) {
	type meter struct {
		site                    *shopSite
		version, node           string
		agentBefore, nodeBefore time.Duration
		memorySum               memoryUsage
	}
	var meters []*meter
	older, newer := buildUpgradePackages(t)
	for _, deb := range []debPackage{older, newer} {
		site := newShopSite(t, shopOptions{Package: deb.file})
		site.mustBeReady()
		site.run(members[0], "hactl status")
		for _, node := range Nodes {
			meters = append(meters, &meter{site: site, version: deb.version, node: node})
		}
	}

	// The checks that follow the setup are not idle work.
	clock.Sleep(t.Context(), time.Minute)

	started, samples := time.Now(), 0.0
	for _, m := range meters {
		m.agentBefore, m.nodeBefore = m.site.cgroupCPU(m.node, agentCgroup), m.site.cgroupCPU(m.node, "/")
	}
	for ; time.Since(started) < *idleFlag; samples++ {
		for _, m := range meters {
			memory := m.site.cgroupMemory(m.node, agentCgroup)
			m.memorySum.allocated += memory.allocated
			m.memorySum.program += memory.program
		}
		clock.Sleep(t.Context(), 2*time.Second)
	}

	// The figure for the whole node includes the work that had causes in systemd and in Tomcat.
	percent := func(cpu time.Duration) float64 { return 100 * float64(cpu) / float64(time.Since(started)) }
	meanMB := func(sum int64) float64 { return float64(sum) / samples / (1 << 20) }
	totalCPU, totalMB := map[string]float64{}, map[string]float64{}
	for _, m := range meters {
		cpu := percent(m.site.cgroupCPU(m.node, agentCgroup) - m.agentBefore)
		t.Logf("FIGURE %s on %s: %.2f %% of a core (whole node %.2f %%), %.1f MB allocated, %.1f MB of the binary", m.version, m.node,
			cpu, percent(m.site.cgroupCPU(m.node, "/")-m.nodeBefore), meanMB(m.memorySum.allocated), meanMB(m.memorySum.program))
		totalCPU[m.version] += cpu
		totalMB[m.version] += meanMB(m.memorySum.allocated)
	}

	for unit, total := range map[string]map[string]float64{"% of a core": totalCPU, "MB allocated": totalMB} {
		before, after := total[older.version], total[newer.version]
		t.Logf("FIGURE all nodes, %s: %.2f with %s, %.2f with %s", unit, before, older.version, after, newer.version)
		if after > maxIdleGrowth*before {
			t.Errorf("the idle usage has grown from %.2f to %.2f %s", before, after, unit)
		}
	}
}
