package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"hacluster/internal/agent/deployer"
	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// A deploymentCheck holds what the members have found for a deployment or a rollback.
type deploymentCheck struct {
	*Backend
	req        api.DeployRequest
	state      cluster.State
	deployment cluster.Deployment
	members    []string
	results    []deploy.Result // by member
	// reference is the index of the member whose earlier files a rollback restores everywhere. It is normally the owner.
	reference int
	// lacksUpload lists the members that have no record of the deployment that is rolled back.
	lacksUpload []string
	differences map[int][]drift.Difference // from the reference, by member; filled when needed
	reply       api.Reply                  // collects effects and warnings
}

// checkDeployment has every member check a deployment. Unless the request is a dry run, it also gives each member the files
// that the member needs for a rollback.
func (b *Backend) checkDeployment(ctx context.Context, st cluster.State, req api.DeployRequest, d cluster.Deployment) (*deploymentCheck, error) {
	group, _ := st.Policy.Group(d.Group)
	c := &deploymentCheck{Backend: b, req: req, state: st, deployment: d, members: st.PossibleOwners(group)}
	c.reference = max(0, slices.Index(c.members, st.Groups[d.Group].Owner))
	c.differences = map[int][]drift.Difference{}

	for _, member := range c.members {
		if unsupported, found := errors.AsType[drift.UnsupportedPeerError](b.CheckPeer(ctx, d.Group, member)); found {
			return nil, api.Errorf(api.CodeRefused, api.HintFor(unsupported.Why), "%s. Nothing was changed", unsupported.Why)
		}
	}

	if d.Reverts {
		c.results = c.checkRestore(ctx)
		if err := c.replaceLostUploads(ctx); err != nil {
			return nil, err
		}
	} else {
		check := deployer.Check{Deployment: d, IsUploaded: !req.DryRun, Allow: deploy.Overrides{Unused: req.AllowUnused}}
		c.results = b.Deployer.CheckMembers(ctx, c.members, check)
	}
	for i, result := range c.results {
		if result.Error != "" {
			return nil, api.Errorf(api.CodeRefused, cmp.Or(result.Remedy, "correct the problem, and run the command again"),
				"cannot deploy to resource %s on %s: %s. Nothing was changed", d.Resource, c.members[i], result.Error)
		}
		if len(result.Details) != len(d.Files) { // The later steps index the details by file.
			return nil, api.Errorf(api.CodeRefused, "check `hactl cluster upgrade-status`", "%s has not checked every file. Nothing was changed", c.members[i])
		}
	}
	if c.isUnchanged() {
		return c, nil
	}

	if err := c.checkJava(); err != nil {
		return nil, err
	}

	c.describeChanges()
	if err := c.checkLosses(); err != nil {
		return nil, err
	}
	if d.Reverts {
		return c, c.alignRollback(ctx)
	}
	if !req.DryRun {
		c.prepareRollback(ctx)
	}
	return c, nil
}

// checkRestore returns what a rollback of the latest deployment would do on each member, or nil if there is none.
func (c *deploymentCheck) checkRestore(ctx context.Context) []deploy.Result {
	last := c.state.RevertibleDeployment(c.deployment.Group, c.deployment.Resource)
	if last == nil {
		return nil
	}
	check := deployer.Check{Deployment: *last, WasInstalled: last.Result == cluster.DeploymentSucceeded}
	check.Deployment.Reverts = true
	return c.Deployer.CheckMembers(ctx, c.members, check)
}

// isCurrent reports whether a member has the files already, and works with them if it runs the service.
func (c *deploymentCheck) isCurrent(member int) bool {
	d, node := c.deployment, c.members[member]
	if d.Reverts {
		return false
	}
	view, _ := c.Controller.View()
	report := view.Nodes[node].Report.Groups[d.Group].Resources[d.Resource]
	for _, detail := range c.results[member].Details {
		if _, hasFailed := report.FailedParts[detail.Application]; hasFailed || !detail.IsCurrent {
			return false
		}
	}

	group, _ := c.state.Policy.Group(d.Group)
	if gs := c.state.Groups[d.Group]; node == gs.Owner && group.IsWantedOnline(gs, d.Resource) {
		return report.OverallHealth().Works()
	}
	return !report.OverallHealth().IsDown()
}

// isUnchanged reports whether the deployment would change nothing on any member.
func (c *deploymentCheck) isUnchanged() bool {
	for member := range c.members {
		if !c.isCurrent(member) {
			return false
		}
	}
	return true
}

// skippedMembers returns the owner if it runs the files already. Only the standbys then get the files, and clients have no
// downtime. A current standby keeps its turn, in which the cluster verifies it before the owner changes.
func (c *deploymentCheck) skippedMembers() []string {
	if owner := c.state.Groups[c.deployment.Group].Owner; c.members[c.reference] == owner && c.isCurrent(c.reference) {
		return []string{owner}
	}
	return nil
}

func (c *deploymentCheck) warnf(format string, args ...any) {
	c.reply.Warnings = append(c.reply.Warnings, fmt.Sprintf(format, args...))
}

// checkLosses refuses a deployment that would remove files which exist only in an unpacked application.
func (c *deploymentCheck) checkLosses() error {
	var losses []string
	for i, result := range c.results {
		if slices.Contains(c.skippedMembers(), c.members[i]) {
			continue
		}
		for _, detail := range result.Details {
			files := strings.Join(detail.Lost, ", ")
			if detail.MoreLost > 0 {
				files += fmt.Sprintf(" and %d more", detail.MoreLost)
			}
			if files != "" {
				losses = append(losses, files+" on "+c.members[i])
			}
		}
	}

	files := strings.Join(losses, "; ")
	switch {
	case len(losses) == 0:
	case c.deployment.Reverts, c.req.AllowDataLoss:
		c.warnf("these files were added or edited in the unpacked application, which is replaced: %s", files)
	case c.req.Upload == "":
		c.reply.NeedsUpload = true
		c.warnf("the deployment will be refused unless the WAR file contains these added or edited files: %s", files)
	default:
		return api.Errorf(api.CodeRefused, fmt.Sprintf("store the application's data outside its directory, and add edited files to "+
			"the WAR file. To deploy anyway, add --allow-data-loss. The members then keep the files for %d days", deploy.KeptDays),
			"the deployment would remove files that were added or edited in the unpacked application: %s. Nothing was changed", files)
	}
	return nil
}

// needsEarlier reports whether a rollback of a file must give a member the earlier version of the reference. Applications
// must be equal on all members. Other files may differ on purpose, unless the comparison reports them.
func (c *deploymentCheck) needsEarlier(ctx context.Context, member, file int) bool {
	own, wanted := c.results[member].Details[file], c.results[c.reference].Details[file]
	if own.Earlier == wanted.Earlier {
		return false
	}
	if wanted.Application != "" {
		return true
	}

	if _, isCompared := c.differences[member]; !isCompared {
		c.differences[member] = c.CompareFiles(ctx, c.deployment.Group, c.members[member], c.members[c.reference]).Differences
	}
	return slices.ContainsFunc(c.differences[member], func(d drift.Difference) bool {
		isChange := d.State.BlocksMove() || d.State == drift.Ahead
		return isChange && !d.HasPerNodeValues && slices.Contains(own.Paths, d.File)
	})
}

func (c *deploymentCheck) storedFile(member, file int) deployer.StoredFile {
	return deployer.StoredFile{Member: c.members[member], Upload: c.deployment.Upload, File: file}
}

// prepareRollback gives every member the files that users have before a deployment. That cannot wait for the rollback,
// because the owner may have been reverted to a snapshot by then. A failure does not prevent the deployment.
func (c *deploymentCheck) prepareRollback(ctx context.Context) {
	// If the owner has the files already, the deployment only repairs a member. The version to roll back to must stay.
	var last []deploy.Result
	isNew := func(d deploy.Detail) bool { return !d.IsInstalled }
	if !slices.ContainsFunc(c.results[c.reference].Details, isNew) {
		last = c.checkRestore(ctx)
	}
	findInLast := func(member, file int) (deployer.StoredFile, bool) {
		for i := range last { // The member's own record comes first, because its file may differ on purpose.
			holder := (member + i) % len(last)
			isSamePath := func(d deploy.Detail) bool { return slices.Contains(d.Paths, c.results[holder].Changes[file].Path) }
			if index := slices.IndexFunc(last[holder].Details, isSamePath); index >= 0 {
				upload := c.state.RevertibleDeployment(c.deployment.Group, c.deployment.Resource).Upload
				return deployer.StoredFile{Member: c.members[holder], Upload: upload, File: index}, true
			}
		}
		return deployer.StoredFile{}, false
	}

	for member, node := range c.members {
		for file := range c.results[member].Details {
			from, isNeeded := findInLast(member, file)
			if !isNeeded {
				from, isNeeded = c.storedFile(c.reference, file), c.needsEarlier(ctx, member, file)
			}
			if !isNeeded {
				continue
			}
			if err := c.Deployer.CopyEarlier(ctx, c.deployment.Group, from, c.storedFile(member, file)); err != nil {
				c.warnf("a rollback cannot give %s the previous version of %s that users had: %v", node, c.deployment.Files[file].Name, err)
			}
		}
	}
}

// replaceLostUploads lets the members take part in a rollback that were reverted or rebuilt since the deployment.
func (c *deploymentCheck) replaceLostUploads(ctx context.Context) (err error) {
	hasUpload := func(r deploy.Result) bool { return len(r.Details) > 0 }
	if !hasUpload(c.results[c.reference]) {
		holder := slices.IndexFunc(c.results, hasUpload)
		if holder < 0 {
			return nil
		}
		c.reference = holder
	}

	for i, node := range c.members {
		if !c.results[i].LacksUpload {
			continue
		}
		c.lacksUpload = append(c.lacksUpload, node)
		if c.req.DryRun {
			c.results[i] = c.Deployer.CheckLostUpload(ctx, c.deployment, node, false)
		} else if c.results[i], err = c.Deployer.CopyUpload(ctx, c.deployment, c.members[c.reference], node); err != nil {
			return api.Errorf(api.CodeRefused, "correct the problem, and run the command again",
				"cannot copy the files of the deployment to %s: %v. Nothing was changed", node, err)
		}
	}
	return nil
}

// alignRollback makes sure that a rollback leaves the same version on every member.
func (c *deploymentCheck) alignRollback(ctx context.Context) error {
	source := c.members[c.reference]
	for member, node := range c.members {
		for file, own := range c.results[member].Details {
			wanted, name := c.results[c.reference].Details[file], c.deployment.Files[file].Name
			if own.Earlier == wanted.Earlier {
				continue
			}

			// If the members have kept different files, nothing says which one users had.
			canCopy := slices.Contains(c.lacksUpload, node) && !wanted.Earlier.IsDirectory
			mayDifferOnPurpose := !own.IsInstalled && !c.needsEarlier(ctx, member, file)
			problem := fmt.Errorf("%s and %s have different previous versions of %s", source, node, name)
			switch {
			case !canCopy, mayDifferOnPurpose:
			case c.req.DryRun:
				problem = nil
			default:
				problem = c.Deployer.CopyEarlier(ctx, c.deployment.Group, c.storedFile(c.reference, file), c.storedFile(member, file))
			}

			switch {
			case problem == nil:
				c.reply.Effects = append(c.reply.Effects, fmt.Sprintf("Copies the previous version of %s from %s to %s.", name, source, node))
			case mayDifferOnPurpose, c.req.AllowDifferent:
				c.warnf("%v. Each member gets its own version back", problem)
			default:
				return api.Errorf(api.CodeRefused, "deploy the version that you want with `hactl deploy FILE`. To give each member its "+
					"own previous version, add --allow-different", "cannot roll back to one version: %v. Nothing was changed", problem)
			}
		}
	}
	return nil
}

// describeChanges adds one effect for each distinct change on the members.
func (c *deploymentCheck) describeChanges() {
	var effects, newApplications, ownFiles []string
	nodes := map[string][]string{}
	note := func(list *[]string, text, node string) {
		if nodes[text] == nil {
			*list = append(*list, text)
		}
		nodes[text] = slices.Compact(append(nodes[text], node))
	}

	reverts := c.deployment.Reverts
	for member, node := range c.members {
		if slices.Contains(c.skippedMembers(), node) {
			continue
		}
		result := c.results[member]
		isPreviewOnly := slices.Contains(c.lacksUpload, node)
		for i, change := range result.Changes {
			detail := result.Details[i]
			change.Existed = detail.Earlier != deploy.Version{}
			c.reply.EndsSessions = c.reply.EndsSessions || detail.Earlier.Name != ""
			if detail.IsReplicated && !slices.Contains(c.reply.ReplicatedFiles, i) {
				c.reply.ReplicatedFiles = append(c.reply.ReplicatedFiles, i)
			}

			verb := "Adds the new file "
			switch {
			case reverts && change.Existed:
				verb = "Restores the previous version of "
			case reverts:
				verb = "Removes "
			case change.Existed && detail.Earlier.Name == "":
				verb = "Replaces "
			case change.IsApplication && !change.Existed:
				note(&newApplications, path.Base(change.Path), node)
			}
			if isPreviewOnly { // alignRollback describes what this member gets.
				continue
			}
			note(&effects, verb+change.Path, node)
			if detail.IsExcluded && !detail.IsInstalled {
				note(&ownFiles, change.Path, node)
			}
			for _, other := range detail.Superseded {
				note(&effects, "Removes the other version "+other, node)
			}
		}
	}
	for member, node := range c.members {
		keepsFiles := slices.ContainsFunc(c.results[member].Details, func(d deploy.Detail) bool { return d.KeepsFiles })
		if keepsFiles && !slices.Contains(c.skippedMembers(), node) {
			dir := path.Join(path.Dir(c.results[member].KeptDir), c.deployment.Upload)
			note(&effects, fmt.Sprintf("Keeps the previous files for up to %d days in %s", deploy.KeptDays, dir), node)
		}
	}

	for _, effect := range effects {
		c.reply.Effects = append(c.reply.Effects, effect+" on "+strings.Join(nodes[effect], ", ")+".")
	}
	for _, result := range c.results {
		if slices.ContainsFunc(result.Details, func(d deploy.Detail) bool { return d.KeepsLargeFile }) {
			c.reply.Effects = append(c.reply.Effects, largeFileLimit)
			break
		}
	}
	for _, file := range ownFiles {
		c.warnf("%s is excluded from the comparison, so each member may need its own. The deployment replaces it on %s",
			file, strings.Join(nodes[file], ", "))
	}
	for _, name := range newApplications {
		c.warnf("%s adds a NEW application on %s, and the existing applications stay as they are. To replace an application, "+
			"name its file with --to NAME.war", name, strings.Join(nodes[name], ", "))
	}
}
