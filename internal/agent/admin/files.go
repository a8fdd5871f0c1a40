package admin

import (
	"context"
	"slices"
	"sync"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/drift"
	"hacluster/internal/scheduler"
)

// The scheduler checks the files before each planned move (L6). A request that only leads to such a move gets the same
// check in advance, so that it is refused before anything changes. That check writes nothing to the Raft log.

// planHandovers returns where the clients of a node go if it is drained. Unless they are empty, group selects one group,
// and to is the requested target.
func (b *Backend) planHandovers(group, node, to string) []scheduler.Handover {
	view, _ := b.Controller.View()
	all := scheduler.PlanHandovers(b.Raft.State(), view, b.Clock(), node, to)
	return slices.DeleteFunc(all, func(h scheduler.Handover) bool { return group != "" && h.Group != group })
}

// checkHandovers compares the files now. It returns why users would get older files, or the zero Message, and a warning
// for each comparison that could not run.
func (b *Backend) checkHandovers(ctx context.Context, handovers []scheduler.Handover) (older catalog.Message, warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, cluster.FileComparisonTimeout)
	defer cancel()
	st := b.Raft.State()
	view, _ := b.Controller.View()

	checks := make([]scheduler.FileCheck, len(handovers))
	var all sync.WaitGroup
	for i, h := range handovers {
		all.Go(func() {
			checks[i] = h.CheckNow(st, view, func(to string) cluster.FileComparison {
				return drift.Summarize(b.CompareFiles(ctx, h.Group, to, h.From))
			})
		})
	}
	all.Wait()

	for i, check := range checks {
		if !check.Older.IsZero() {
			return catalog.New(catalog.MoveToOlderFiles, "group", handovers[i].Group).With(check.Older), nil
		}
		if !check.Warning.IsZero() {
			warnings = append(warnings, check.Warning.String())
		}
	}
	return catalog.Message{}, warnings
}

// refuseOlderFiles is checkHandovers for a request that older files refuse.
func (b *Backend) refuseOlderFiles(ctx context.Context, handovers []scheduler.Handover) (warnings []string, err error) {
	older, warnings := b.checkHandovers(ctx, handovers)
	if !older.IsZero() {
		return nil, olderFilesError(older)
	}
	return warnings, nil
}

func olderFilesError(older catalog.Message) error {
	return api.Errorf(api.CodeRefused, api.HintFor(older)+". Then repeat this command. To accept the older files instead, add "+
		"--allow-older", "%s. Nothing was changed", older)
}

// describeWait returns the text of a reason to wait. Older files come with their remedy, because waiting does not help.
func describeWait(why catalog.Message) string {
	if why.NamesOlderFiles() {
		return why.String() + ". To continue, " + api.HintFor(why)
	}
	return why.String()
}
