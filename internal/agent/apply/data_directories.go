package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/agent/shares"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// checkDataDirectories checks the directories that next adds to shared_data and local_data. The members monitor the
// earlier ones, so a file server that is down does not prevent other changes.
func (l *Leader) checkDataDirectories(ctx context.Context, st cluster.State, old, next config.Cluster) (warnings []string, err error) {
	for _, g := range next.Groups {
		var before config.Group
		if i := slices.IndexFunc(old.Groups, func(o config.Group) bool { return o.Name == g.Name }); i >= 0 {
			before = old.Groups[i]
		}
		shared := addedItems(before.SharedData, slices.Clone(g.SharedData))
		local := addedItems(before.LocalData, slices.Clone(g.LocalData))
		if len(shared)+len(local) == 0 {
			continue
		}

		c := directoryCheck{call: l.CheckDirectory}
		for _, node := range st.PossibleOwners(g.GroupPolicy) {
			if l.isReachable(node) {
				c.members = append(c.members, node)
			} else {
				c.warn("the data directories of group %s were not checked on %s, which is unreachable", g.Name, node)
			}
		}

		for _, path := range shared {
			if err := c.checkShared(ctx, shares.NewDirectory(g, path)); err != nil {
				return nil, err
			}
		}
		for _, path := range local {
			if err := c.checkLocal(ctx, shares.Directory{Path: path}); err != nil {
				return nil, err
			}
		}
		warnings = append(warnings, c.warnings...)
	}
	return warnings, nil
}

// directoryCheck checks the new data directories of one group.
type directoryCheck struct {
	call     func(ctx context.Context, node string, r shares.Request) (shares.Response, error)
	members  []string // the reachable possible owners
	warnings []string
}

func (c *directoryCheck) warn(format string, args ...any) {
	c.warnings = append(c.warnings, fmt.Sprintf(format, args...))
}

// findProblem returns the first problem that a member has, and all members that have the same problem.
func (c *directoryCheck) findProblem(ctx context.Context, r shares.Request) (problem catalog.Message, nodes []string, err error) {
	for _, node := range c.members {
		resp, err := c.call(ctx, node, r)
		if err != nil {
			return problem, nil, api.Errorf(api.CodeRefused, "nothing was changed. Run `hactl status`, and try again",
				"failed to check the directory %s on %s: %v", r.Directory.Path, node, err)
		}
		if resp.UnconfiguredMount != "" {
			c.warn("on %s, systemd knows no /etc/fstab entry and no mount unit for %s. Unless another program mounts the share, "+
				"the service cannot start there after a reboot. Add the share to /etc/fstab", node, resp.UnconfiguredMount)
		}

		if problem.IsZero() {
			problem = resp.Problem
		}
		if !problem.IsZero() && problem.Equal(resp.Problem) {
			nodes = append(nodes, node)
		}
	}
	return problem, nodes, nil
}

func (c *directoryCheck) checkShared(ctx context.Context, d shares.Directory) error {
	problem, nodes, err := c.findProblem(ctx, shares.Request{Action: shares.CheckShare, Directory: d})
	if err != nil {
		return err
	}
	if !problem.IsZero() {
		return refuseDirectory(problem, nodes...)
	}

	for i := 1; i < len(c.members); i++ {
		first, node := c.members[0], c.members[i]
		resp, err := c.call(ctx, node, shares.Request{Action: shares.Compare, Directory: d, Peer: first})
		if err != nil {
			c.warn("it is unknown whether %s is the same storage on %s and %s: %v", d.Path, first, node, err)
		} else if !resp.Problem.IsZero() {
			return refuseDirectory(resp.Problem, node)
		}
	}
	return nil
}

// checkLocal accepts a directory that at least one member has. A service may create its cache only when it first runs.
func (c *directoryCheck) checkLocal(ctx context.Context, d shares.Directory) error {
	problem, nodes, err := c.findProblem(ctx, shares.Request{Action: shares.CheckExists, Directory: d})
	if err != nil || problem.IsZero() {
		return err
	}
	if len(nodes) == len(c.members) {
		return refuseDirectory(problem, nodes...)
	}
	c.warn("on %s, %s. Create the directory there, unless the service creates it", strings.Join(nodes, " and "), problem)
	return nil
}

func refuseDirectory(problem catalog.Message, nodes ...string) error {
	names := strings.Join(nodes, " and ")
	remedy := strings.TrimSuffix(problem.Remedy(catalog.NewArgs("node", names), nil), ".")
	return api.Errorf(api.CodeRefused, "nothing was changed. "+remedy, "on %s, %s", names, problem)
}
