//go:build release

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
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
	// keepalivedCgroup contains keepalived and its checks.
	keepalivedCgroup = "/system.slice/keepalived.service"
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

// cgroupPIDs returns the processes in a cgroup of a node.
func (f *fixture) cgroupPIDs(node, cgroup string) (pids []int) {
	for _, pid := range f.Lab.Node(node).PIDs() {
		membership, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
		if strings.Contains(string(membership), cgroup) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// cgroupMemory returns the resident memory of the processes in a cgroup of a node. Pages that they share count once.
func (f *fixture) cgroupMemory(node, cgroup string) (memory memoryUsage) {
	for _, pid := range f.cgroupPIDs(node, cgroup) {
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

// wakeUps holds the latest number of voluntary context switches of each thread. The kernel keeps no such total for a
// cgroup, so a process that starts and exits between two updates is missed. Most checks of keepalived do.
type wakeUps map[string]int64

// update reads the counters of some processes, and returns the total of all threads that were ever seen.
func (w wakeUps) update(pids []int) (total int64) {
	for _, pid := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		for _, thread := range threads {
			if count, err := readNumber(thread, "voluntary_ctxt_switches:"); err == nil { // The thread may have exited.
				w[thread] = count
			}
		}
	}

	for _, count := range w {
		total += count
	}
	return total
}

// newKeepalivedSite runs the shop on both members, and keepalived as in the benchmark of a year.
func newKeepalivedSite(t *testing.T) *fixture {
	t.Helper()
	f := newSystemdFixture(t, Options{OnlyBoot: true, Cold: true, Members: members})
	s := &shopSite{tomcatSite: &tomcatSite{fixture: f}, shopOptions: shopOptions{Layout: layoutDebian}}
	template, err := os.ReadFile("../year/systems/keepalived/keepalived.conf")
	s.must(err)
	config := strings.NewReplacer("@VIP@", s.VIP.Addr().String(), "/health", s.Layout.URLPath).Replace(string(template))

	for _, node := range members {
		s.must(s.System(node).InstallPackages(s.ctx, "keepalived"))
		s.must(s.System(node).WriteFile("/etc/keepalived/keepalived.conf", []byte(config), 0o644))
		s.must(s.configureTomcat(node))
		s.installLayout(node)
		s.copyVersion(node, 1)
		s.runScript(node, "systemctl restart keepalived "+s.Layout.Unit)
	}

	// keepalived adds the virtual IP only after its check has passed.
	s.expectView(s.viewOf(1))
	return f
}

// Three clusters protect the same Tomcat at the same time: the previous release, this source tree and keepalived.
// Only the sums over all nodes are compared, because the clusters may elect different leaders.
func TestIdleUsageBesidePreviousRelease(t *testing.T) {
	type meter struct {
		site                    *fixture
		system, node, cgroup    string
		agentBefore, nodeBefore time.Duration
		wakeUps                 wakeUps
		wakeUpsBefore           int64
		memorySum               memoryUsage
	}
	var meters []*meter
	older, newer := buildUpgradePackages(t)
	for _, deb := range []debPackage{older, newer} {
		site := newShopSite(t, shopOptions{Package: deb.file})
		site.mustBeReady()
		site.waitHealthy()
		for _, node := range Nodes {
			meters = append(meters, &meter{site: site.fixture, system: deb.version, node: node, cgroup: agentCgroup})
		}
	}
	keepalived := newKeepalivedSite(t)
	for _, node := range members {
		meters = append(meters, &meter{site: keepalived, system: "keepalived", node: node, cgroup: keepalivedCgroup})
	}

	// The checks that follow the setup are not idle work.
	clock.Sleep(t.Context(), time.Minute)

	started, samples := time.Now(), 0.0
	for _, m := range meters {
		m.agentBefore, m.nodeBefore = m.site.cgroupCPU(m.node, m.cgroup), m.site.cgroupCPU(m.node, "/")
		m.wakeUps = wakeUps{}
		m.wakeUpsBefore = m.wakeUps.update(m.site.cgroupPIDs(m.node, m.cgroup))
	}
	for ; time.Since(started) < *idleFlag; samples++ {
		for _, m := range meters {
			memory := m.site.cgroupMemory(m.node, m.cgroup)
			m.memorySum.allocated += memory.allocated
			m.memorySum.program += memory.program
			m.wakeUps.update(m.site.cgroupPIDs(m.node, m.cgroup))
		}
		clock.Sleep(t.Context(), 2*time.Second)
	}

	// The figure for the whole node includes the work that the cluster software causes in systemd and in Tomcat.
	percent := func(cpu time.Duration) float64 { return 100 * float64(cpu) / float64(time.Since(started)) }
	meanMB := func(sum int64) float64 { return float64(sum) / samples / (1 << 20) }
	totalCPU, totalMB := map[string]float64{}, map[string]float64{}
	for _, m := range meters {
		cpu := percent(m.site.cgroupCPU(m.node, m.cgroup) - m.agentBefore)
		wakeUps := m.wakeUps.update(m.site.cgroupPIDs(m.node, m.cgroup)) - m.wakeUpsBefore
		t.Logf("FIGURE %s on %s: %.2f %% of a core (whole node %.2f %%), %.0f wake-ups per second, %.1f MB allocated, %.1f MB of the binary",
			m.system, m.node, cpu, percent(m.site.cgroupCPU(m.node, "/")-m.nodeBefore), float64(wakeUps)/time.Since(started).Seconds(),
			meanMB(m.memorySum.allocated), meanMB(m.memorySum.program))
		totalCPU[m.system] += cpu
		totalMB[m.system] += meanMB(m.memorySum.allocated)
	}

	for unit, total := range map[string]map[string]float64{"% of a core": totalCPU, "MB allocated": totalMB} {
		before, after := total[older.version], total[newer.version]
		t.Logf("FIGURE all nodes, %s: %.2f with %s, %.2f with %s", unit, before, older.version, after, newer.version)
		if after > maxIdleGrowth*before {
			t.Errorf("the idle usage has grown from %.2f to %.2f %s", before, after, unit)
		}
	}
}
