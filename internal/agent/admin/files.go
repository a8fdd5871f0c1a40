package admin

import (
	"context"
	"slices"
	"sync"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// The scheduler checks the files before each planned move (L6). A request that only leads to such a move gets the same
// check in advance, so that it is refused before anything changes. That check writes nothing to the Raft log.

// A handover is a move of clients that a request would cause.
type handover struct {
	scheduler.Handover
	replaced map[string][]string // by member, the paths that the request itself changes
}

// planHandovers returns where the clients of a node go if it is drained. Unless they are empty, group selects one group,
// and to is the requested target.
func (b *Backend) planHandovers(group, node, to string) []handover {
	view, _ := b.Controller.View()
	var handovers []handover
	for _, h := range scheduler.PlanHandovers(b.Raft.State(), view, b.Clock(), node, to) {
		if group == "" || h.Group == group {
			handovers = append(handovers, handover{Handover: h})
		}
	}
	return handovers
}

// planDeploymentHandovers returns the handovers of a deployment that the members have checked.
func (b *Backend) planDeploymentHandovers(d cluster.Deployment, check *deploymentCheck) (handovers []handover) {
	replaced := map[string][]string{}
	for i, member := range check.members {
		for _, detail := range check.results[i].Details {
			replaced[member] = append(replaced[member], detail.Paths...)
		}
	}

	for _, node := range check.members {
		if slices.Contains(check.skippedMembers(), node) {
			continue
		}
		for _, h := range b.planHandovers(d.Group, node, "") {
			h.replaced, h.Deployment = replaced, &d
			handovers = append(handovers, h)
		}
	}
	return handovers
}

// checkHandovers compares the files now. It returns the refusal if users could lose files, or nil, and warnings about
// what was not compared. The error is that of readingError.
func (b *Backend) checkHandovers(ctx context.Context, handovers []handover) (refusal *scheduler.Refusal, warnings []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.FileComparisonTimeout)
	defer cancel()
	st := b.Raft.State()
	view, _ := b.Controller.View()

	checks := make([]scheduler.Obstacles, len(handovers))
	var all sync.WaitGroup
	for i, h := range handovers {
		all.Go(func() {
			checks[i] = h.CheckNow(st, view, func(to string) cluster.FileComparison {
				return b.CompareFiles(ctx, h.Group, to, h.From, h.replaced[to]...).Summarize()
			})
		})
	}
	all.Wait()

	for i, obstacles := range checks {
		switch {
		case obstacles.HasLoss():
			return obstacles.RefuseLosses(handovers[i].Group), nil, nil
		case obstacles.Has(scheduler.Comparing):
			err = readingError(obstacles.Find(scheduler.Comparing).Progress)
		case obstacles.Has(scheduler.PartlyCompared):
			warnings = append(warnings, obstacles.Why().String())
		}
	}
	return nil, warnings, err
}

// readingError makes hactl show the progress of a comparison, and repeat its request.
func readingError(progress cluster.FileProgress) error {
	err := api.Errorf(api.CodeNotReady, "run the command again in a moment", "%s", progress.Describe())
	err.InProgress = true
	return err
}

// refuseOlderFiles is checkHandovers for a request that older files refuse.
func (b *Backend) refuseOlderFiles(ctx context.Context, handovers []handover) (warnings []string, err error) {
	refusal, warnings, err := b.checkHandovers(ctx, handovers)
	if refusal != nil {
		return nil, olderFilesError(refusal)
	}
	return warnings, err
}

func olderFilesError(refusal *scheduler.Refusal) error {
	older := refusal.Why
	if refusal.Obstacles.Has(scheduler.UnknownFiles) || refusal.Obstacles.Has(scheduler.OwnerReboots) { // Their remedies name the override.
		return api.Errorf(api.CodeRefused, api.HintFor(older), "%s. Nothing was changed", older)
	}
	return api.Errorf(api.CodeRefused, api.HintFor(older)+". Then repeat this command. "+api.DescribeOverride(older)+", add "+
		"--allow-older", "%s. Nothing was changed", older)
}

// describeWait returns the text of a reason to wait. A loss comes with its remedy, because waiting does not help.
func describeWait(why catalog.Message, isLoss bool) string {
	if isLoss {
		return why.String() + ". To continue, " + api.HintFor(why)
	}
	return why.String()
}
