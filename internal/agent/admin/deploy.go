package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/agent/controller"
	"hacluster/internal/app/deploy"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
	"hacluster/resources"
)

// Deployments returns the deployments in this node's copy of the state, oldest first.
func (b *Backend) Deployments() []cluster.Deployment {
	st := b.Raft.State()
	if running := st.RunningDeployment(); running != nil {
		return append(slices.Clone(st.Deployments), *running)
	}
	return st.Deployments
}

// findStarted returns the deployment that a request has started, or nil. A rollback that has failed can be tried again.
func (b *Backend) findStarted(upload string, reverts bool) *cluster.Deployment {
	for _, d := range slices.Backward(b.Deployments()) {
		isFailedRollback := d.Reverts && d.Result != "" && d.Result != cluster.DeploymentSucceeded
		if d.Upload == upload && d.Reverts == reverts && !isFailedRollback {
			return &d
		}
	}
	return nil
}

// startDeployment has every member check a deployment, and then hands it to the scheduler.
func (b *Backend) startDeployment(ctx context.Context, req api.DeployRequest) (api.Reply, error) {
	// A client repeats its request if the response was lost.
	if started := b.findStarted(req.Upload, req.Rollback); started != nil {
		return api.Reply{Message: "the deployment has already been started", Unchanged: true, Deployment: started}, nil
	}

	st := b.Raft.State()
	group, resource, err := selectResource(st, req)
	if err != nil {
		return api.Reply{}, err
	}
	d := cluster.Deployment{Upload: cmp.Or(req.Upload, rand.Text()), Group: group.Name, Resource: resource, Files: req.Files,
		Reverts: req.Rollback, NoRollback: req.NoRollback, By: api.CallerName(ctx)}
	if req.Rollback {
		last := st.RevertibleDeployment(d.Group, d.Resource)
		if last == nil {
			return api.Reply{}, api.Errorf(api.CodeRefused, "deploy the version that you want with `hactl deploy FILE`",
				"resource %s has no deployment that can be rolled back. A rollback undoes only the latest `hactl deploy`, "+
					"and only once. It does not undo a sync or a manual change", resource)
		}
		if req.Upload != "" && req.Upload != last.Upload {
			return api.Reply{}, api.Errorf(api.CodeRefused, "check `hactl deploy --list`", "another version was deployed in the meantime")
		}
		d.Upload, d.Files = last.Upload, last.Files
	}
	if _, err := b.planDeployment(st, d); err != nil {
		return api.Reply{}, err
	}

	check, err := b.checkDeployment(ctx, st, req, d)
	if err != nil {
		return api.Reply{}, err
	}
	if check.isUnchanged() {
		return describeUnchanged(d), nil
	}
	members, skipped := check.members, check.skippedMembers()

	if !req.AllowOlder {
		warnings, err := b.refuseOlderFiles(ctx, b.planDeploymentHandovers(d, check))
		if err != nil {
			return api.Reply{}, err
		}
		check.reply.Warnings = append(check.reply.Warnings, warnings...)
	}

	// The checks can take minutes, and hold only for the members and the files that they have seen.
	now := b.Raft.State()
	if now.ConfigVersion != st.ConfigVersion || !slices.Equal(now.PossibleOwners(group), members) || lastNumber(now) != lastNumber(st) {
		return api.Reply{}, api.Errorf(api.CodeRefused, "run the command again", "the cluster has changed while the files were checked")
	}
	d.Migration = check.newMigration(now, d)
	proposal, err := b.planDeployment(now, d, skipped...)
	if err != nil {
		return api.Reply{}, err
	}
	proposal.Command.(cluster.StartRollingRun).Run.AllowOlder = req.AllowOlder
	if err := b.Controller.Submit(ctx, req, proposal); err != nil {
		return api.Reply{}, err
	}

	reply := check.reply
	reply.Message, reply.Deployment = proposal.Reason.Message.String(), cmp.Or(b.findStarted(d.Upload, d.Reverts), &d)
	if req.DryRun {
		reply.Message = fmt.Sprintf("all members of resource %s have passed the checks", resource)
	}
	if undone := now.RevertibleDeployment(group.Name, resource); d.Reverts && undone != nil {
		reply.Effects = slices.Insert(reply.Effects, 0, fmt.Sprintf("Undoes deployment %d (%s).", undone.Number, strings.Join(undone.FileNames(), ", ")))
	}
	policy, _ := group.Resource(resource)
	switch {
	case !group.IsWantedOnline(now.Groups[group.Name], resource):
		reply.Warnings = append(reply.Warnings, fmt.Sprintf("resource %s is offline, so the cluster cannot check whether the files work", resource))
	case len(skipped) > 0:
		reply.KeepsOwner = true
		reply.Effects = append(reply.Effects, fmt.Sprintf("The group stays on %s, which runs these files already.", skipped[0]))
	case len(members) == 1:
		reply.Outage = true
		reply.Effects = append(reply.Effects, fmt.Sprintf("There is no standby, so %s is down until it has restarted with these files.", resource))
	case policy.RunOn != cluster.RunOnEveryNode || group.NeedsColdStart():
		reply.Outage = true
		reply.Effects = append(reply.Effects, "The standby gets the files first, and takes over.",
			"During that move, "+describeDowntime(&now, group.Name)+".")
	default:
		reply.Effects = append(reply.Effects, fmt.Sprintf("Resource %s restarts on one member at a time, while another member handles the requests.", resource))
	}
	return reply, nil
}

// describeUnchanged returns the reply for files that every member has already.
func describeUnchanged(d cluster.Deployment) api.Reply {
	d.Result = cluster.DeploymentSucceeded
	return api.Reply{Unchanged: true, Deployment: &d,
		Message: fmt.Sprintf("all members already have this version of %s, so there is nothing to deploy", strings.Join(d.FileNames(), ", "))}
}

// lastNumber returns the number of the latest deployment that has ended, or 0.
func lastNumber(st cluster.State) uint64 {
	if len(st.Deployments) == 0 {
		return 0
	}
	return st.Deployments[len(st.Deployments)-1].Number
}

func (b *Backend) planDeployment(st cluster.State, d cluster.Deployment, skipped ...string) (cluster.Proposal, error) {
	view, leads := b.Controller.View()
	if !leads {
		return cluster.Proposal{}, controller.NoLeader()
	}
	proposal, why := scheduler.PlanDeployment(st, view, b.Clock(), d, skipped...)
	if !why.IsZero() {
		return proposal, api.Errorf(api.CodeRefused, api.HintFor(why), "%s", why)
	}
	return proposal, nil
}

// proxyUnits are the usual units of the proxies that hactl protect adds to the group of an application.
var proxyUnits = []string{"apache2", "httpd", "nginx", "haproxy"}

func isJavaArchive(file cluster.DeployedFile) bool {
	return strings.HasSuffix(file.Name, ".jar") || strings.HasSuffix(file.Name, ".war")
}

// selectResource returns the resource that a request names, or the only one that it can mean.
func selectResource(st cluster.State, req api.DeployRequest) (group cluster.GroupPolicy, resource string, err error) {
	c, err := config.ParseApplied(st)
	if err != nil && st.ConfigVersion > 0 {
		return group, "", err
	}
	var all, matching, likely, withoutProxies []string
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Spec.Kind == resources.KindWindowsService {
				return group, "", api.Errorf(api.CodeRefused, deploy.UnsupportedRemedy, "%v", deploy.ErrUnsupported)
			}
			if !r.Spec.Kind.AcceptsDeployments() {
				continue
			}
			name := g.Name + "/" + r.Name
			all = append(all, name)
			if req.Resource != "" && req.Resource != r.Name && req.Resource != name {
				continue
			}
			matching = append(matching, name)
			if !slices.Contains(proxyUnits, strings.TrimSuffix(r.Spec.Unit, ".service")) {
				withoutProxies = append(withoutProxies, name)
			}
			isTomcat := r.Spec.Kind == resources.KindTomcat || strings.Contains(r.Name+r.Spec.Unit, "tomcat")
			if !req.Rollback && isTomcat || req.Rollback && st.RevertibleDeployment(g.Name, r.Name) != nil {
				likely = append(likely, name)
			}
		}
	}

	// A proxy has no use for a Java archive.
	if len(likely) == 0 && slices.ContainsFunc(req.Files, isJavaArchive) {
		likely = withoutProxies
	}
	if len(likely) == 1 {
		matching = likely
	}
	hint := "use --resource with one of: " + strings.Join(all, ", ")
	switch {
	case len(all) == 0:
		return group, "", api.Errorf(api.CodeRefused, "add the service with `hactl protect`", "the cluster has no resource of type tomcat, systemd or process")
	case len(matching) == 0:
		return group, "", api.Errorf(api.CodeNotFound, hint, "there is no resource %q of type tomcat, systemd or process", req.Resource)
	case len(matching) > 1:
		return group, "", api.Errorf(api.CodeInvalid, hint, "the files could belong to more than one resource")
	}
	groupName, resource, _ := strings.Cut(matching[0], "/")
	group, _ = st.Policy.Group(groupName)
	return group, resource, nil
}
