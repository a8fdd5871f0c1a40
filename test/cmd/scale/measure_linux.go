package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// reading is what a node has used since its agent began.
type reading struct {
	cpu            time.Duration
	pss            float64 // MB, now
	bytes, packets float64
}

// read asks the kernel about the agent, its supervisor and the node's cable.
func (c *theCluster) read(node string) (r reading, err error) {
	agent, err := c.AgentPID(node)
	if err != nil {
		return r, err
	}
	for _, pid := range []int{c.Supervisor(node).PID(), agent} {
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
	return r, c.Lab.Node(node).Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/dev")
		for s := bufio.NewScanner(bytes.NewReader(text)); err == nil && s.Scan(); {
			f := strings.Fields(s.Text())
			if len(f) < 17 || f[0] != "eth0:" {
				continue
			}
			for i, to := range map[int]*float64{1: &r.bytes, 9: &r.bytes, 2: &r.packets, 10: &r.packets} {
				n, _ := strconv.ParseFloat(f[i], 64)
				*to += n
			}
		}
		return err
	})
}

// rest measures every agent for a while in which nothing happens.
func (c *theCluster) rest(ctx context.Context, span time.Duration, cell *Cell) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	part := map[string]string{}
	for _, n := range st.Nodes {
		switch {
		case n.Leader:
			part[n.Name] = partLeader
		case n.Voter:
			part[n.Name] = partVoter
		default:
			part[n.Name] = partNonvoter
		}
	}
	before, begun := map[string]reading{}, map[string]time.Time{}
	for _, name := range c.names {
		begun[name] = time.Now()
		if before[name], err = c.read(name); err != nil {
			return err
		}
	}
	leader := st.Leader
	if !clock.Sleep(ctx, span) {
		return ctx.Err()
	}
	costs := map[string][]Cost{}
	for _, name := range c.names {
		r, err := c.read(name)
		if err != nil {
			return err
		}
		took := time.Since(begun[name]).Seconds()
		b := before[name]
		one := Cost{CPU: (r.cpu - b.cpu).Seconds() / took * 100, PSS: r.pss, Bytes: (r.bytes - b.bytes) / took,
			Packets: (r.packets - b.packets) / took}
		costs[part[name]] = append(costs[part[name]], one)
		cell.Total += one.CPU
	}
	cell.Rest = mean(costs)
	if st, err = c.Status(ctx); err == nil && st.Leader != leader {
		cell.Elections++
	}
	return err
}

// die gives all groups to the first node, cuts its power and waits until all are online elsewhere.
func (c *theCluster) die(ctx context.Context, groups int, cell *Cell) error {
	victim, witness := c.names[0], c.names[len(c.names)-1]
	if err := c.gather(ctx, groups, victim); err != nil {
		return err
	}
	before, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if before.LastEvent == nil {
		return errors.New("there is no history")
	}
	if err := c.Lab.Node(victim).PowerCut(); err != nil {
		return err
	}
	var online time.Time
	if err := c.poll(ctx, "the groups of the dead node are online", func(st api.Status) string {
		online = st.At
		for _, g := range st.Groups {
			if g.State != api.GroupOnline || g.Owner == victim {
				return fmt.Sprintf("group %s is %s on %s", g.Name, g.State, g.Owner)
			}
		}
		return ""
	}); err != nil {
		return err
	}
	client := api.NewSocketClient(c.Lab.Node(witness).Path("run", "had.sock"))
	defer client.Close()
	events, err := client.Events(ctx, before.LastEvent.Seq)
	if err != nil {
		return err
	}
	var first, last time.Time
	for _, e := range events {
		if e.Kind == string(cluster.CmdTakeover) && e.From == victim {
			if cell.Moved++; first.IsZero() {
				first = e.Time
			}
			if done := e.Time.Add(e.Took.Decided + e.Took.Committed); done.After(last) {
				last = done
			}
		}
	}
	cell.Committed, cell.Online = last.Sub(first), online.Sub(first)
	return nil
}
