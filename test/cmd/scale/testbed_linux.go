package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/manage/api"
	"hacluster/test/e2e"
)

// testbed is a running cluster in which all nodes are members.
type testbed struct {
	cluster *e2e.Cluster
	profile string
	names   []string
}

// startTestbed starts a cluster without groups and waits until all nodes are up.
func startTestbed(ctx context.Context, bin, profile string, nodes int) (*testbed, error) {
	c := &testbed{profile: profile}
	for i := range nodes {
		c.names = append(c.names, fmt.Sprintf("n%02d", i+1))
	}
	var err error
	if c.cluster, err = e2e.StartCluster(ctx, e2e.Options{Name: "scale", Members: c.names, Bin: bin,
		NoApply: true}); err != nil {
		return nil, err
	}
	return c, c.waitForStatus(ctx, "all nodes are up", func(st api.Status) string {
		if st.Stale || len(st.Nodes) != nodes {
			return fmt.Sprintf("stale %v, %d nodes", st.Stale, len(st.Nodes))
		}
		for _, n := range st.Nodes {
			if n.State != api.NodeUp {
				return n.Name + " is " + n.State
			}
		}
		return ""
	})
}

// batchSize is the number of groups that are created or moved at a time.
const batchSize = 200

// createGroups adds the groups in batches and waits for each batch, because starting a thousand groups at the
// same time is not the subject of the measurement.
func (c *testbed) createGroups(ctx context.Context, groups int) error {
	for n := min(batchSize, groups); ; n = min(n+batchSize, groups) {
		if err := c.applyConfig(ctx, n, "", 0); err != nil {
			return err
		}
		if err := c.waitOnline(ctx, n, "", 0); err != nil || n == groups {
			return err
		}
	}
}

// moveAllGroups moves the groups to the target node in batches.
func (c *testbed) moveAllGroups(ctx context.Context, groups int, target string) error {
	for n := min(batchSize, groups); ; n = min(n+batchSize, groups) {
		if err := c.applyConfig(ctx, groups, target, n); err != nil {
			return err
		}
		if err := c.waitOnline(ctx, groups, target, n); err != nil || n == groups {
			return err
		}
	}
}

// applyConfig configures the given number of groups with one VIP each. The first onTarget groups prefer the
// target node.
func (c *testbed) applyConfig(ctx context.Context, groups int, target string, onTarget int) error {
	var text strings.Builder
	fmt.Fprintf(&text, "name = \"scale\"\ntiming = %q\n", c.profile)
	for i := range groups {
		fmt.Fprintf(&text, "\n[[group]]\nname = \"g%04d\"\n", i)
		if i < onTarget {
			fmt.Fprintf(&text, "preferred_owners = [%q]\nauto_failback = \"allow\"\n", target)
		}
		fmt.Fprintf(&text, "\n[[group.resource]]\nname = \"vip\"\ntype = \"address\"\naddress = \"198.19.%d.%d/32\"\n"+
			"interface = \"eth0\"\n", i/200, 1+i%200)
	}
	return c.cluster.Apply(ctx, text.String())
}

// The delay between status requests is pollDelayFactor times the duration of the last request, up to
// maxPollDelay.
const (
	pollDelayFactor = 4
	maxPollDelay    = 100 * time.Millisecond
)

// waitForStatus polls the cluster status until check returns "". Any other result describes what is still
// missing.
func (c *testbed) waitForStatus(ctx context.Context, what string, check func(api.Status) string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	last := "no answer"
	for {
		start := time.Now()
		st, err := c.cluster.Status(ctx)
		if err == nil {
			if last = check(st); last == "" {
				return nil
			}
		}
		// The status of a thousand groups is expensive, so poll less often when it is slow.
		if !clock.Sleep(ctx, min(max(20*time.Millisecond, pollDelayFactor*time.Since(start)), maxPollDelay)) {
			return fmt.Errorf("waiting until %s: %s: %w", what, last, errors.Join(ctx.Err(), err))
		}
	}
}

// waitOnline waits until all groups are online and the first onTarget groups are on the target node. If those
// are all the groups, it also waits until the target is not the leader.
func (c *testbed) waitOnline(ctx context.Context, groups int, target string, onTarget int) error {
	return c.waitForStatus(ctx, "every group is online", func(st api.Status) string {
		if st.Stale || len(st.Groups) != groups {
			return fmt.Sprintf("stale %v, %d groups", st.Stale, len(st.Groups))
		}
		for _, n := range st.Nodes {
			if n.Config != st.Config {
				return fmt.Sprintf("%s follows configuration %d", n.Name, n.Config)
			}
		}
		leaderMustMove := onTarget == groups && st.Leader == target
		for i, g := range st.Groups { // The groups are sorted by name.
			misplaced := i < onTarget && g.Owner != target
			if g.State != api.GroupOnline || misplaced || leaderMustMove {
				return fmt.Sprintf("group %s is %s on %s, %s leads", g.Name, g.State, g.Owner, st.Leader)
			}
		}
		return ""
	})
}
