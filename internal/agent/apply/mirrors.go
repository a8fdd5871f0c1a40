package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"hacluster/internal/agent/mirror"
	"hacluster/internal/agent/shares"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/resources"
)

// checkMirrors checks the directories that next adds to mirrored_data, and notes in findings from where they are copied.
func (l *Leader) checkMirrors(ctx context.Context, st cluster.State, old, next config.Cluster, from string, findings *preflightResult) error {
	for _, g := range next.Groups {
		gs := st.Groups[g.Name]
		if _, exists := st.Groups[g.Name]; !exists {
			gs.FoundRunningOn = findings.runningOn[g.Name]
		}

		var before config.Group
		if i := slices.IndexFunc(old.Groups, func(o config.Group) bool { return o.Name == g.Name }); i >= 0 {
			before = old.Groups[i]
		}

		for _, path := range g.MirroredData {
			if _, isDeclared := gs.Mirror.Directories[path]; isDeclared {
				continue
			}
			c := mirrorCheck{leader: l, group: g, before: before, path: path, members: st.PossibleOwners(g.GroupPolicy), source: cmp.Or(from, gs.MirrorSource(path)),
				isChosen: from != ""}
			if err := c.run(ctx); err != nil {
				return err
			}

			if c.isChosen {
				if findings.mirrorSources == nil {
					findings.mirrorSources = map[string]string{}
				}
				findings.mirrorSources[path] = c.source
			}
			if c.source != "" {
				findings.effects = append(findings.effects, fmt.Sprintf("%s is copied from %s. The other member can take over "+
					"when that copy is complete", path, c.source))
			}
			if c.isChosen && gs.Owner != "" && gs.Owner != c.source {
				findings.effects = append(findings.effects, fmt.Sprintf("group %s first moves to %s, and is unavailable until it has started "+
					"there. The files that only %s has are set aside", g.Name, c.source, gs.Owner))
				findings.movesToSource = true
			}
		}
	}
	return nil
}

// mirrorCheck checks one new mirrored directory.
type mirrorCheck struct {
	leader  *Leader
	group   config.Group
	before  config.Group // The current configuration of the group, which is empty if the group is new.
	path    string
	members []string
	// source is the member whose files count, or "" if the group has never run. isChosen means that the cluster would not know
	// it by itself.
	source   string
	isChosen bool
}

func (c *mirrorCheck) run(ctx context.Context) error {
	if c.isChosen && !slices.Contains(c.members, c.source) {
		return api.UnknownNameError("possible owner", c.source, c.members)
	}

	results := map[string]mirror.CheckResult{}
	for _, node := range c.members {
		result, err := c.query(ctx, node, nil)
		if err != nil {
			return err
		}
		results[node] = result
	}

	// A group that has never run could start on either member, and must not make an empty directory the data.
	withFiles := slices.DeleteFunc(slices.Clone(c.members), func(node string) bool { return len(results[node].NewestFiles) == 0 })
	mayChoose := !c.isChosen
	if c.source == "" && len(withFiles) > 0 {
		c.source, c.isChosen = withFiles[0], true
	}
	isMissing := func(node string) bool { return results[node].IsMissing }
	if missing := slices.DeleteFunc(slices.Clone(c.members), func(node string) bool { return !isMissing(node) }); isMissing(c.source) {
		return refuseDirectory(catalog.New(catalog.DataDirectoryMissing, "directory", c.path), c.source)
	} else if len(missing) == len(c.members) {
		return refuseDirectory(catalog.New(catalog.DataDirectoryMissing, "directory", c.path), missing...)
	}

	for _, other := range withFiles {
		if other == c.source || !mayChoose {
			continue
		}
		compared, err := c.query(ctx, c.source, results[other].NewestFiles)
		if err != nil {
			return err
		}
		if compared.Lacked != "" {
			return api.Errorf(api.CodeRefused, fmt.Sprintf("nothing was changed. If the group is new, first protect it without this directory. "+
				"To choose the member whose files the users need, run `%[1]s --from %[2]s` or `%[1]s --from %[3]s`. "+
				"The files that only the other member has are set aside, and never deleted", c.formatDeclaration(), c.source, other),
				"%s has files in %s that %s lacks or has only in an older version, such as %s", other, c.path, c.source, compared.Lacked)
		}
	}
	return nil
}

// formatDeclaration returns the command that declares all data directories that the group is about to get.
func (c *mirrorCheck) formatDeclaration() string {
	command := "hactl group data " + c.group.Name
	addOptions := func(option string, dirs, declared []string) {
		for _, dir := range dirs {
			if !slices.Contains(declared, dir) {
				command += " " + option + " " + text.QuotePath(dir)
			}
		}
	}
	addOptions("--mirrored", c.group.MirroredData, c.before.MirroredData)
	addOptions("--shared", c.group.SharedData, c.before.SharedData)
	addOptions("--local", c.group.LocalData, c.before.LocalData)
	return command
}

// query returns an error unless the directory can be mirrored on a member.
func (c *mirrorCheck) query(ctx context.Context, node string, otherFiles []mirror.FileStamp) (mirror.CheckResult, error) {
	dir := shares.NewDirectory(c.group, c.path)
	dir.Services = slices.DeleteFunc(dir.Services, func(s resources.Spec) bool {
		return !slices.ContainsFunc(c.group.Resources, func(r config.Resource) bool { return r.Name == s.Name && c.group.IsColdService(r.ResourcePolicy) })
	})

	result, err := c.leader.CheckMirror(ctx, node, mirror.CheckRequest{Directory: dir, LeftOut: mirror.ListLeftOut(c.group, c.path),
		OtherFiles: otherFiles})
	switch {
	case err != nil:
		return result, api.Errorf(api.CodeRefused, "nothing was changed. Both members must be up. Run `hactl status`, and try again",
			"failed to check the directory %s on %s: %v", c.path, node, err)
	case !result.Problem.IsZero():
		return result, refuseDirectory(result.Problem, node)
	}
	return result, nil
}
