package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/deployer"
	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// startSync compares the members of a group with the source, has the source send the files that they lack, and then hands
// the sync to the scheduler.
func (b *Backend) startSync(ctx context.Context, req api.SyncRequest) (api.Reply, error) {
	if runtime.GOOS != "linux" {
		return api.Reply{}, api.Errorf(api.CodeRefused, "list the differences with `hactl config drift`, and "+deploy.UnsupportedRemedy,
			"%v", deploy.ErrSyncUnsupported)
	}

	// A client repeats its request if the response was lost.
	if started := b.findStarted(req.Upload, false); started != nil && started.Sync != nil {
		return api.Reply{Message: "the sync has already been started", Unchanged: true, Deployment: started}, nil
	}

	st := b.Raft.State()
	plan, err := b.selectSyncedFiles(ctx, st, req)
	if err != nil {
		return api.Reply{}, err
	}
	if err := b.checkReceivers(ctx, plan, rand.Text(), false); err != nil {
		return api.Reply{}, err
	}
	plan.dropUnusedFiles()
	if len(plan.receivers) == 0 {
		return plan.explainNothingToCopy()
	}

	// The ID of the upload ties the request to the plan that the administrator has confirmed.
	upload := cmp.Or(req.Upload, plan.fingerprint()+rand.Text())
	if !strings.HasPrefix(upload, plan.fingerprint()) {
		return api.Reply{}, api.Errorf(api.CodeRefused, "run the command again", "the files have changed since the plan was made. Nothing was copied")
	}
	d, proposal, err := b.proposeSync(ctx, st, plan, upload)
	if err != nil {
		return api.Reply{}, err
	}

	if !req.DryRun {
		if err := b.transferSyncedFiles(ctx, plan, upload); err != nil {
			return api.Reply{}, err
		}
		if d, proposal, err = b.proposeSync(ctx, st, plan, upload); err != nil {
			return api.Reply{}, err
		}
	}
	if err := b.Controller.Submit(ctx, req, proposal); err != nil {
		return api.Reply{}, err
	}

	reply := plan.describe(st, d)
	reply.Message, reply.Deployment = proposal.Reason.Message.String(), cmp.Or(b.findStarted(upload, false), &d)
	return reply, nil
}

// selectSyncedFiles compares each member with the source, and decides which files it receives.
func (b *Backend) selectSyncedFiles(ctx context.Context, st cluster.State, req api.SyncRequest) (*syncPlan, error) {
	if err := checkNamesExist(st, api.Names{Node: req.From}); err != nil {
		return nil, err
	}
	group, _ := st.Policy.Group(req.Group)
	members := st.PossibleOwners(group)
	plan := &syncPlan{req: req, source: cmp.Or(req.From, st.Groups[req.Group].Owner), owner: st.Groups[req.Group].Owner}
	switch {
	case plan.source == "":
		return nil, api.Errorf(api.CodeRefused, "name the member that has the right files with --from, or select another group with --group",
			"group %s has no owner whose files could be copied", req.Group)
	case !slices.Contains(members, plan.source) && plan.source != st.Groups[req.Group].Owner:
		return nil, api.Errorf(api.CodeRefused, "name another member with --from, or select another group with --group",
			"%s cannot run group %s, so it has no files to copy", plan.source, req.Group)
	case st.RunningDeployment() != nil: // The files are changing.
		return nil, api.Errorf(api.CodeNotReady, "run `hactl rolling status` to see its progress", "a deployment or a sync is in progress")
	}

	// A comparison with a member that is powered off would only time out, which hides the cause.
	if status, err := b.Status(ctx); err == nil {
		if err := checkMembersAreUp(status.Nodes, members); err != nil {
			return nil, err
		}
	}

	for _, table := range listFileTables(st, req.Group) {
		plan.excluded = append(plan.excluded, table.Except...)
	}
	query := deployer.OfferQuery{Group: req.Group, Paths: req.Paths}
	for _, member := range members {
		if member == plan.source {
			continue
		}
		report := b.CompareFiles(ctx, req.Group, member, plan.source)
		plan.advice = append(plan.advice, report.Advice...)
		for _, d := range report.Differences {
			if d.Progress.IsReading() {
				return nil, readingError(d.Progress)
			}
			if d.Kind == drift.NotCompared {
				return nil, api.Errorf(api.CodeNotReady, "check both members with `hactl status`, and run the command again",
					"cannot compare the files of %s and %s: %s", plan.source, member, d.Why)
			}
			switch {
			case d.Kind == drift.Version:
				plan.versions = append(plan.versions, d)
			case d.Remedy() == drift.Restart:
				plan.notLoaded = append(plan.notLoaded, d)
			case d.Remedy() == drift.UpdatePackages:

			// An unreadable file matters only to an administrator who names it.
			case d.State != "", d.Remedy() == drift.Unpack, d.Kind == drift.Unreadable && len(req.Paths) > 0:
				plan.differences = append(plan.differences, d)
				if !slices.Contains(query.IDs, d.ID) {
					query.IDs = append(query.IDs, d.ID)
				}
			}
		}
	}

	offer, err := b.queryOffer(ctx, plan, query)
	if err != nil {
		return nil, syncRefusal(plan.source, err, "")
	}

	// hactl sets SkipNewer to check the result of a sync, which may have removed the last copy of a named file.
	if len(offer.UnknownPaths) > 0 && !req.SkipNewer {
		return nil, api.Errorf(api.CodeRefused, "give the full path, as `hactl config drift --list` shows it. "+
			"To compare more files, add them to [[group.files]]",
			"the cluster compares no file at %s on %s. Nothing was copied", strings.Join(offer.UnknownPaths, ", "), plan.source)
	}
	plan.assignFiles(offer.Files)
	if err := plan.checkVersions(); err != nil {
		return nil, err
	}
	err = plan.checkDamage(offer.Files, func(member string, id drift.FileID) bool {
		own, _ := b.Deployer.QueryOffer(ctx, member, deployer.OfferQuery{Group: req.Group, IDs: []drift.FileID{id}})
		return len(own.Files) == 1 && own.Files[0].IsBrokenXML
	})
	if err != nil {
		return nil, err
	}
	return plan, plan.checkDirection(&st)
}

// queryOffer returns the offer of the source. A remedy names a file by its path on the receiver, which may have Tomcat in
// another directory, so such a path selects the file too.
func (b *Backend) queryOffer(ctx context.Context, plan *syncPlan, query deployer.OfferQuery) (deployer.Offer, error) {
	offer, err := b.Deployer.QueryOffer(ctx, plan.source, query)
	byID, selectedBy := deployer.OfferQuery{Group: query.Group}, map[drift.FileID]int{}
	for _, d := range plan.differences {
		if i := slices.Index(offer.UnknownPaths, d.File); i >= 0 {
			offer.UnknownPaths, byID.IDs = slices.Delete(offer.UnknownPaths, i, i+1), append(byID.IDs, d.ID)
			selectedBy[d.ID] = slices.Index(query.Paths, d.File)
		}
	}
	if err != nil || len(byID.IDs) == 0 {
		return offer, err
	}

	more, err := b.Deployer.QueryOffer(ctx, plan.source, byID)
	for _, f := range more.Files {
		if !slices.ContainsFunc(offer.Files, func(other deploy.SyncedFile) bool { return other.ID == f.ID }) {
			f.SelectedBy = []int{selectedBy[f.ID]}
			offer.Files = append(offer.Files, f)
		}
	}
	return offer, err
}

// checkMembersAreUp returns an error if one of the members is down. The error is temporary, because the member may be booting.
func checkMembersAreUp(nodes []api.NodeStatus, members []string) error {
	for _, n := range nodes {
		if n.State == api.NodeDown && slices.Contains(members, n.Name) {
			return api.Errorf(api.CodeNotReady, "start "+n.Name+", and run the command again. If users need a file before then, "+
				"copy the file to the owner manually", "cannot sync while %s is down", n.Name)
		}
	}
	return nil
}

func syncRefusal(node string, err error, remedy string) error {
	return api.Errorf(api.CodeRefused, cmp.Or(remedy, "correct the problem, and run the command again"),
		"cannot sync the files on %s: %v. Nothing was changed", node, err)
}

// checkReceivers has each receiver choose and check the destinations of its files.
func (b *Backend) checkReceivers(ctx context.Context, plan *syncPlan, upload string, isUploaded bool) (err error) {
	for _, r := range plan.receivers {
		r.check, err = b.Deployer.CheckSync(ctx, deployer.SyncCheck{SyncTransfer: plan.transferTo(r, upload), IsUploaded: isUploaded,
			IsFollowUp: plan.req.SkipNewer})
		if err != nil {
			return syncRefusal(r.node, err, "")
		}
		if r.check.Error != "" {
			return syncRefusal(r.node, errors.New(r.check.Error), r.check.Remedy)
		}
	}
	return nil
}

// transferSyncedFiles has the source send the files, and the receivers verify them.
func (b *Backend) transferSyncedFiles(ctx context.Context, plan *syncPlan, upload string) (err error) {
	for _, r := range plan.receivers {
		r.files, err = b.Deployer.RequestTransfer(ctx, plan.source, plan.transferTo(r, upload))
		if err != nil {
			return syncRefusal(plan.source, err, "")
		}
	}
	if err := b.checkReceivers(ctx, plan, upload, true); err != nil {
		return err
	}
	return plan.checkJava()
}

// proposeSync returns the deployment for a plan, and the proposal that starts it. The plan was made in the state before.
func (b *Backend) proposeSync(ctx context.Context, before cluster.State, plan *syncPlan,
	upload string) (d cluster.Deployment, proposal cluster.Proposal, err error) {
	view, leads := b.Controller.View()
	if !leads {
		return d, proposal, controller.NoLeader()
	}

	// A transfer can take minutes, and the direction holds only while the group stays where it is.
	st, group := b.Raft.State(), plan.req.Group
	owner := st.Groups[group].Owner
	if st.ConfigVersion != before.ConfigVersion || owner != before.Groups[group].Owner || lastNumber(st) != lastNumber(before) {
		return d, proposal, api.Errorf(api.CodeRefused, "run the command again", "the cluster has changed while the files were checked")
	}
	if err := plan.checkMoveFrom(owner); err != nil {
		return d, proposal, err
	}

	c, err := config.ParseApplied(st)
	if err != nil {
		return d, proposal, err
	}
	var services []string
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if g.Name == group && r.Spec.Kind.AcceptsDeployments() {
				services = append(services, r.Name)
			}
		}
	}

	d = plan.buildDeployment(services)
	d.Upload, d.By = upload, api.CallerName(ctx)
	var receivers []string
	for _, r := range plan.receivers {
		receivers = append(receivers, r.node)
	}
	proposal, why := scheduler.PlanSync(st, view, b.Clock(), d, receivers)
	if !why.IsZero() {
		return d, proposal, api.Errorf(api.CodeRefused, api.HintFor(why), "%s", why)
	}
	proposal.Command.(cluster.StartRollingRun).Run.AllowOlder = plan.req.AllowOlder
	return d, proposal, nil
}

// largeFileLimit keeps a plan from promising more than deploy.Store.Prune leaves.
var largeFileLimit = fmt.Sprintf("If a file over 1 MB is replaced again, its earlier copy stays for at most %d days, and only while "+
	"a fifth of the disk is free.", deploy.EarlierLargeDays)

// describe returns a reply with the effects and the warnings of a plan.
func (p *syncPlan) describe(st cluster.State, d cluster.Deployment) api.Reply {
	reply := api.Reply{Warnings: slices.Concat(p.listWarnings(), p.obstacles), UncopiedPaths: p.listUncopiedPaths()}
	group, _ := st.Policy.Group(d.Group)
	gs := st.Groups[d.Group]
	addEffect := func(format string, args ...any) {
		reply.Effects = append(reply.Effects, text.WithoutBackticks(fmt.Sprintf(format, args...)))
	}

	for _, r := range p.receivers {
		for i, c := range r.check.Changes {
			detail := r.check.Details[i]
			if len(detail.Lost) > 0 {
				reply.Warnings = append(reply.Warnings, fmt.Sprintf("the sync of %s also removes %d files that were added or edited on %s: %s",
					text.WithoutBackticks(c.Path), len(detail.Lost)+detail.MoreLost, r.node, text.WithoutBackticks(strings.Join(detail.Lost, ", "))))
			}

			switch {
			case detail.IsRemoved:
				addEffect("Removes %s from %s.", c.Path, r.node)
			case c.IsApplication && p.onlyUnpacks(r, func(d drift.Difference) bool { return path.Base(d.File) == path.Base(c.Path) }):
				addEffect("Unpacks %s on %s, so that the welcome page of Tomcat's package cannot take its place.", c.Path, r.node)
			case c.Existed:
				addEffect("Replaces %s on %s with the file from %s.", c.Path, r.node, p.source)
			default:
				addEffect("Adds %s on %s, from %s.", c.Path, r.node, p.source)
			}
		}
		for _, f := range r.check.Deferred {
			addEffect("Copies %s from %s to %s, if the new configuration uses the file.", f.Path, p.source, r.node)
		}
		var changeable []string
		for _, f := range r.files {
			if f.ChangeableBy != "" && !f.IsRemoved && !p.onlyUnpacks(r, func(d drift.Difference) bool { return d.ID == f.ID }) {
				changeable = append(changeable, f.Path)
			}
		}
		if len(changeable) > 0 {
			addEffect("The service's user can have written these files on %s, so check that they are not an intruder's: %s.",
				p.source, joinFirst(changeable, ", "))
		}
		if slices.ContainsFunc(r.check.Details, func(detail deploy.Detail) bool { return detail.KeepsFiles }) {
			addEffect("%s keeps its previous files for up to %d days in %s.", r.node, deploy.KeptDays, path.Join(path.Dir(r.check.KeptDir), d.Upload))
		}
		if slices.ContainsFunc(r.check.Details, func(detail deploy.Detail) bool { return detail.KeepsLargeFile }) {
			addEffect("%s", largeFileLimit)
		}

		if r.node == gs.Owner {
			addEffect("Group %s first moves away from %s.", d.Group, r.node)
			reply.Outage = group.NeedsColdStart()
			if reply.Outage {
				addEffect("During that move, %s.", describeDowntime(&st, d.Group))
			}
		}
		for _, name := range d.Sync.Resources {
			if res, _ := group.Resource(name); res.RunOn == cluster.RunOnEveryNode && group.IsWantedOnline(gs, name) {
				addEffect("Resource %s restarts on %s. If it then fails, the previous files are restored.", name, r.node)
			}
		}
	}
	return reply
}
