//go:build release

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

// readMemoryField reads a field of smaps_rollup (proc_pid_smaps(5)), in bytes.
func readMemoryField(t *testing.T, pid int, field string) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == field+":" {
			kb, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			return kb << 10
		}
	}
	t.Fatalf("no field %s in %q", field, text)
	return 0
}

// cpuTime is the CPU time used so far by all threads (schedstat, in ns; the clock ticks of proc_pid_stat(5) are too
// coarse for short work).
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

// agentUsage is the cost of the agent and its supervisor together. The pages of their one program count once, as in a
// control group (systemctl status): all that is resident of the agent, and what the other has of its own.
func agentUsage(t *testing.T, c *Cluster, node string) (held int64, cpu time.Duration) {
	t.Helper()
	if err := c.signalAgent(node, func(_ *lab.Node, agent int) error {
		supervisor := c.Supervisor(node).PID() // the supervisor, whose child the agent is
		held = readMemoryField(t, agent, "Rss") + readMemoryField(t, supervisor, "Anonymous")
		cpu = cpuTime(t, agent) + cpuTime(t, supervisor)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return held, cpu
}

// maxIdleRoundTrips is the limit of what an agent may cost at rest in a second, in round trips as the drill's own process makes
// them in the same seconds, with all that it does besides. A share of a core would not do: the same code took from
// 2.4 to 8.6 % here as its host was fast or slow, and 75 to 86 round trips. Of lan, 32 to 40: with fast this fails.
const maxIdleRoundTrips = 80

// maxIdleMemory is the limit of what it may hold.
const maxIdleMemory = 40 << 20

// TestIdleResourceUsage measures what an agent costs at rest with three nodes and five groups: under 40 MB and the limit above.
// What is too much is measured again: what disturbs the host passes, and so does what the start needed. Work does not.
func TestIdleResourceUsage(t *testing.T) {
	c, ctx := startTestCluster(t, Options{Timing: *timingFlag, ExtraGroups: 4})
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	for try := 0; ; try++ {
		worst, held := measureIdleUsage(ctx, t, c)
		if worst <= maxIdleRoundTrips && held <= maxIdleMemory {
			return
		}
		if try == 2 {
			t.Fatalf("at rest an agent costs %.0f round trips in a second and %d MB, three times more than %d and %d", worst,
				held>>20, maxIdleRoundTrips, maxIdleMemory>>20)
		}
	}
}

// measureIdleUsage is what the dearest agent costs in a second, in round trips, and the most memory that one holds.
func measureIdleUsage(ctx context.Context, t *testing.T, c *Cluster) (maxRoundTrips float64, maxMemory int64) {
	before := map[string]time.Duration{}
	for _, n := range Nodes {
		_, before[n] = agentUsage(t, c, n)
	}
	begun := time.Now()
	trip := measureRoundTripCPU(ctx, t, 15*time.Second)
	took := time.Since(begun)
	for _, n := range Nodes {
		held, cpu := agentUsage(t, c, n)
		share := float64(cpu-before[n]) / float64(took)
		cost := share * float64(time.Second) / float64(trip)
		t.Logf("%s: %d MB, %.2f %% of a core, which are %.0f round trips of %v in a second", n,
			held>>20, share*100, cost, trip)
		maxRoundTrips, maxMemory = max(maxRoundTrips, cost), max(maxMemory, held)
	}
	return maxRoundTrips, maxMemory
}

// measureRoundTripCPU is this process's CPU time for a byte's way over the loopback and back, a single one every 5 ms for as
// long as span: work of the kind that an agent has at rest, of which waking up is the most.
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
