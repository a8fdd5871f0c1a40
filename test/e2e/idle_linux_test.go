//go:build release

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
)

// readNumber returns the number that follows a key at the beginning of a line, in a file of /proc or /sys.
func readNumber(file, key string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == key {
			return strconv.ParseInt(f[1], 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no line %q", file, key)
}

// readMemoryField returns a field of smaps_rollup in bytes. See proc_pid_smaps(5).
func readMemoryField(t *testing.T, pid int, field string) int64 {
	t.Helper()
	kb, err := readNumber(fmt.Sprintf("/proc/%d/smaps_rollup", pid), field+":")
	if err != nil {
		t.Fatal(err)
	}
	return kb << 10
}

// cpuTime returns the CPU time of all threads of a process. It reads schedstat, because the clock ticks of
// proc_pid_stat(5) are too coarse.
func cpuTime(t *testing.T, pid int) (cpu time.Duration) {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if err != nil || len(threads) == 0 {
		t.Fatal("no threads", err)
	}
	for _, f := range threads {
		text, _ := os.ReadFile(f)
		var ns int64
		fmt.Sscan(string(text), &ns)
		cpu += time.Duration(ns)
	}
	return cpu
}

// memoryUsage is resident memory in bytes.
type memoryUsage struct {
	allocated int64 // Heaps, stacks and the data of the Go runtime.
	// program is the part of the binary that is mapped from the page cache. The kernel also maps the cached neighbors of
	// each page that is used, so this is close to the size of the file, whichever code runs.
	program int64
}

// agentUsage returns the memory and the CPU time of a node's agent and supervisor together. They
// share one binary, whose pages count once, as in `systemctl status`.
func agentUsage(t *testing.T, c *Cluster, node string) (memory memoryUsage, cpu time.Duration) {
	t.Helper()
	if err := c.signalAgent(node, func(_ *lab.Node, agent int) error {
		supervisor := c.Supervisor(node).PID()
		anonymous := readMemoryField(t, agent, "Anonymous")
		memory.allocated = anonymous + readMemoryField(t, supervisor, "Anonymous")
		memory.program = readMemoryField(t, agent, "Rss") - anonymous
		cpu = cpuTime(t, agent) + cpuTime(t, supervisor)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return memory, cpu
}

// maxIdleRoundTrips limits the CPU time that the three idle nodes use per second. Their sum does not depend on whether
// the owner is also the leader. The unit is the CPU time of a loopback round trip, measured at the same time, because a
// percentage would depend on the host. Five runs on a busy host needed 223 to 251 round trips.
const maxIdleRoundTrips = 400

// These limits are in bytes. They are separate, because a larger binary must not hide or resemble a growing heap.
// The highest measured values for one node are 21 MB of allocated memory and 32 MB of the mapped binary.
const (
	maxIdleAllocated = 22 << 20
	maxIdleProgram   = 34 << 20
)

// This test measures idle agents with three nodes and five groups, and the default timing.
func TestIdleResourceUsage(t *testing.T) {
	c, ctx := startTestCluster(t, Options{Timing: "standard", DefaultProbe: true, ExtraGroups: 4})
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}

	// The test's own clients would keep the owner busy, and their CPU time would count as that of the round trips.
	if err := errors.Join(c.Client.Close(), c.Prober.Close(), c.Observer.Close()); err != nil {
		t.Fatal(err)
	}

	roundTrips, memory := measureIdleUsage(ctx, t, c)
	if roundTrips > maxIdleRoundTrips {
		t.Errorf("the idle agents use the CPU time of %.0f round trips per second, want at most %d", roundTrips, maxIdleRoundTrips)
	}
	if memory.allocated > maxIdleAllocated {
		t.Errorf("an idle agent has allocated %d MB, want at most %d MB", memory.allocated>>20, maxIdleAllocated>>20)
	}
	if memory.program > maxIdleProgram {
		t.Errorf("an idle agent maps %d MB of its binary, want at most %d MB", memory.program>>20, maxIdleProgram>>20)
	}
}

// measureIdleUsage returns the CPU usage of all nodes (round trips per second), and the highest memory usage of any node.
func measureIdleUsage(ctx context.Context, t *testing.T, c *Cluster) (roundTrips float64, maxMemory memoryUsage) {
	before := map[string]time.Duration{}
	for _, n := range Nodes {
		_, before[n] = agentUsage(t, c, n)
	}
	started := time.Now()
	trip := measureRoundTripCPU(ctx, t, 15*time.Second)
	took := time.Since(started)
	for _, n := range Nodes {
		memory, cpu := agentUsage(t, c, n)
		share := float64(cpu-before[n]) / float64(took)
		cost := share * float64(time.Second) / float64(trip)
		t.Logf("%s: %d MB allocated, %d MB of the binary, %.2f %% of a core, which are %.0f round trips of %v in a second", n,
			memory.allocated>>20, memory.program>>20, share*100, cost, trip)
		roundTrips += cost
		maxMemory = memoryUsage{max(maxMemory.allocated, memory.allocated), max(maxMemory.program, memory.program)}
	}
	return roundTrips, maxMemory
}

// measureRoundTripCPU returns the average CPU time that this process needs to echo one byte over loopback. It
// sends a byte every 5 ms for span. As in an idle agent, most of the cost is waking up.
func measureRoundTripCPU(ctx context.Context, t *testing.T, span time.Duration) time.Duration {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			_, err = io.Copy(conn, conn)
			conn.Close()
		}
		done <- err
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	b, n, end := make([]byte, 1), 0, time.Now().Add(span)
	before := cpuTime(t, os.Getpid())
	for ; time.Now().Before(end); n++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatal(ctx.Err())
		}
		if _, err = conn.Write(b); err == nil {
			_, err = io.ReadFull(conn, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	after := cpuTime(t, os.Getpid())
	conn.Close()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return (after - before) / time.Duration(n)
}

// TestCPUUsageWhenIdle prints the figures for docs/project/benchmarks.md. They depend on the host, so the
// test only compares two clusters that run at the same time. It fails if polling at a fixed interval cancels what
// standard saves.
func TestCPUUsageWhenIdle(t *testing.T) {
	type sample struct {
		cluster    *Cluster
		node, role string
		before     time.Duration
	}
	var samples []*sample
	for _, profile := range []string{"standard", "lan"} {
		c, ctx := startTestCluster(t, Options{Timing: profile, DefaultProbe: true})
		owner, err := c.Owner(ctx)
		if err := errors.Join(err, c.Client.Close(), c.Prober.Close(), c.Observer.Close()); err != nil {
			t.Fatal(err)
		}
		samples = append(samples, &sample{cluster: c, node: owner, role: "owner"},
			&sample{cluster: c, node: OtherMember(owner), role: "standby"}, &sample{cluster: c, node: "witness", role: "witness"})
	}
	start := time.Now()
	for _, s := range samples {
		_, s.before = agentUsage(t, s.cluster, s.node)
	}
	clock.Sleep(t.Context(), 30*time.Second)
	total := map[string]float64{}
	for _, s := range samples {
		_, after := agentUsage(t, s.cluster, s.node)
		percent := 100 * float64(after-s.before) / float64(time.Since(start))
		t.Logf("%s, %s: %.2f %% of a core", s.cluster.opts.Timing, s.role, percent)
		total[s.cluster.opts.Timing] += percent
	}
	if total["standard"] >= total["lan"]/2 {
		t.Errorf("standard should use less than half of the CPU time of lan: %v", total)
	}
}
