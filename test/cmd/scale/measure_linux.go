package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// usage holds the resource counters of a node. All but pss are cumulative.
type usage struct {
	cpu   time.Duration
	pss   float64 // current proportional set size, in MB
	bytes float64
}

// readUsage reads the kernel's counters for the agent, its supervisor and the node's network interface.
func (c *testbed) readUsage(node string) (r usage, err error) {
	agent, err := c.cluster.AgentPID(node)
	if err != nil {
		return r, err
	}
	for _, pid := range []int{c.cluster.Supervisor(node).PID(), agent} {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
		for _, f := range threads {
			text, _ := os.ReadFile(f)
			var ns int64
			fmt.Sscan(string(text), &ns)
			r.cpu += time.Duration(ns)
		}
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
		if err != nil {
			return r, err
		}
		_, after, _ := strings.Cut(string(text), "\nPss:")
		var kb float64
		fmt.Sscan(after, &kb)
		r.pss += kb / 1024
	}
	err = c.cluster.Lab.Node(node).Do(r.addTraffic)
	return r, err
}

// addTraffic adds the counters of eth0 in the network namespace of the calling thread.
func (r *usage) addTraffic() error {
	const rxBytes, txBytes, columns = 1, 9, 17 // see proc_net(5)
	text, err := os.ReadFile("/proc/thread-self/net/dev")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < columns || fields[0] != "eth0:" {
			continue
		}
		counter := func(column int) float64 {
			n, _ := strconv.ParseFloat(fields[column], 64)
			return n
		}
		r.bytes += counter(rxBytes) + counter(txBytes)
	}
	return nil
}

// measureIdle measures the cost of every agent for the given time and stores the means by role in cell.
func (c *testbed) measureIdle(ctx context.Context, span time.Duration, cell *Cell) error {
	st, err := c.cluster.Status(ctx)
	if err != nil {
		return err
	}
	role := map[string]string{}
	for _, n := range st.Nodes {
		switch {
		case n.Leader:
			role[n.Name] = roleLeader
		case n.Voter:
			role[n.Name] = roleVoter
		default:
			role[n.Name] = roleNonvoter
		}
	}
	before, start := map[string]usage{}, map[string]time.Time{}
	for _, name := range c.names {
		start[name] = time.Now()
		if before[name], err = c.readUsage(name); err != nil {
			return err
		}
	}
	leader := st.Leader
	if !clock.Sleep(ctx, span) {
		return ctx.Err()
	}
	costs := map[string][]Cost{}
	for _, name := range c.names {
		r, err := c.readUsage(name)
		if err != nil {
			return err
		}
		took := time.Since(start[name]).Seconds()
		b := before[name]
		cost := Cost{CPU: (r.cpu - b.cpu).Seconds() / took * 100, PSS: r.pss, Bytes: (r.bytes - b.bytes) / took}
		costs[role[name]] = append(costs[role[name]], cost)
		cell.TotalCPU += cost.CPU
	}
	cell.Idle = meanByRole(costs)
	if st, err = c.cluster.Status(ctx); err == nil && st.Leader != leader {
		cell.Elections++
	}
	return err
}

// measureFailover moves all groups to the first node, cuts its power and stores in cell how long the failover
// takes.
func (c *testbed) measureFailover(ctx context.Context, groups int, cell *Cell) error {
	victim, survivor := c.names[0], c.names[len(c.names)-1]
	if err := c.moveAllGroups(ctx, groups, victim); err != nil {
		return err
	}
	before, err := c.cluster.Status(ctx)
	if err != nil {
		return err
	}
	if before.LastEvent == nil {
		return errors.New("there is no history")
	}
	if err := c.cluster.Lab.Node(victim).PowerCut(); err != nil {
		return err
	}
	var online time.Time
	if err := c.waitForStatus(ctx, "the groups of the dead node are online", func(st api.Status) string {
		for _, g := range st.Groups {
			if g.State != api.GroupOnline || g.Owner == victim {
				return fmt.Sprintf("group %s is %s on %s", g.Name, g.State, g.Owner)
			}
			// A new leader can delay the status by more than a second, so only the time that the owner reports counts.
			for _, r := range g.Resources {
				if r.Node == g.Owner && r.Since.After(online) {
					online = r.Since
				}
			}
		}
		return ""
	}); err != nil {
		return err
	}
	client := api.NewSocketClient(c.cluster.Lab.Node(survivor).Path("run", "had.sock"))
	defer client.Close()
	events, err := client.Events(ctx, before.LastEvent.Seq)
	if err != nil {
		return err
	}
	var first time.Time
	for _, e := range events {
		if e.Kind == string(cluster.CmdTakeover) && e.From == victim {
			cell.Moved++
			if first.IsZero() {
				first = e.Time
			}
		}
	}
	cell.Online = online.Sub(first)
	return nil
}
