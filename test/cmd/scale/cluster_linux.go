package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/test/e2e"
)

// theCluster is a running cluster of members only.
type theCluster struct {
	*e2e.Cluster
	profile string
	names   []string
}

// form founds a cluster and lets the other nodes in, one after the other.
func form(ctx context.Context, bin, profile string, nodes int) (*theCluster, error) {
	c := &theCluster{profile: profile}
	for i := range nodes {
		c.names = append(c.names, fmt.Sprintf("n%02d", i+1))
	}
	var err error
	if c.Cluster, err = e2e.StartCluster(ctx, e2e.Options{Name: "scale", Members: c.names, Bin: bin,
		NoApply: true}); err != nil {
		return nil, err
	}
	return c, c.poll(ctx, "all nodes are up", func(st api.Status) string {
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

// step is how many groups start at once when the cluster is filled, and move at once before a death.
const step = 200

// fill gives the cluster so many groups, step at a time, and waits for each step: that a thousand start within a
// second is not what is measured at rest.
func (c *theCluster) fill(ctx context.Context, groups int) error {
	for n := min(step, groups); ; n = min(n+step, groups) {
		if err := c.apply(ctx, n, "", 0); err != nil {
			return err
		}
		if err := c.online(ctx, n, "", 0); err != nil || n == groups {
			return err
		}
	}
}

// gather moves them all to one node, step at a time.
func (c *theCluster) gather(ctx context.Context, groups int, only string) error {
	for n := min(step, groups); ; n = min(n+step, groups) {
		if err := c.apply(ctx, groups, only, n); err != nil {
			return err
		}
		if err := c.online(ctx, groups, only, n); err != nil || n == groups {
			return err
		}
	}
}

// apply gives the cluster so many groups of one address each; the first few prefer one node.
func (c *theCluster) apply(ctx context.Context, groups int, only string, few int) error {
	var text strings.Builder
	fmt.Fprintf(&text, "name = \"scale\"\ntiming = %q\n", c.profile)
	for i := range groups {
		fmt.Fprintf(&text, "\n[[group]]\nname = \"g%04d\"\n", i)
		if i < few {
			fmt.Fprintf(&text, "preferred_owners = [%q]\nauto_failback = \"allow\"\n", only)
		}
		fmt.Fprintf(&text, "\n[[group.resource]]\nname = \"vip\"\ntype = \"address\"\naddress = \"198.19.%d.%d/32\"\n"+
			"interface = \"eth0\"\n", i/200, 1+i%200)
	}
	return c.Apply(ctx, text.String())
}

// An answer is followed by a rest of pollRest times as long as it took, of pollMost at most.
const (
	pollRest = 4
	pollMost = 100 * time.Millisecond
)

// poll asks until the status is as wanted; wrong says what is not.
func (c *theCluster) poll(ctx context.Context, what string, wrong func(api.Status) string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	last := "no answer"
	for {
		asked := time.Now()
		st, err := c.Status(ctx)
		if err == nil {
			if last = wrong(st); last == "" {
				return nil
			}
		}
		// the answer for a thousand groups is work for both sides
		if !clock.Sleep(ctx, min(max(20*time.Millisecond, pollRest*time.Since(asked)), pollMost)) {
			return fmt.Errorf("waiting until %s: %s: %w", what, last, errors.Join(ctx.Err(), err))
		}
	}
}

// online waits until every group is online, the first few on one node; where those are all, until that node does not
// lead.
func (c *theCluster) online(ctx context.Context, groups int, only string, few int) error {
	return c.poll(ctx, "every group is online", func(st api.Status) string {
		if st.Stale || len(st.Groups) != groups {
			return fmt.Sprintf("stale %v, %d groups", st.Stale, len(st.Groups))
		}
		for _, n := range st.Nodes {
			if n.Config != st.Config {
				return fmt.Sprintf("%s follows configuration %d", n.Name, n.Config)
			}
		}
		for i, g := range st.Groups { // by name
			if g.State != api.GroupOnline || i < few && (g.Owner != only || few == groups && st.Leader == only) {
				return fmt.Sprintf("group %s is %s on %s, %s leads", g.Name, g.State, g.Owner, st.Leader)
			}
		}
		return ""
	})
}
