package admin

import (
	"context"
	"fmt"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// newMigration returns the Migration of a deployment that the members have checked. It is nil for an ordinary deployment.
func (c *deploymentCheck) newMigration(st cluster.State, d cluster.Deployment) *cluster.Migration {
	if !d.NoRollback {
		return nil
	}

	var replaced []cluster.Archive
	for _, result := range c.results {
		replaced = append(replaced, result.ReplacedArchives...)
	}
	return st.NewMigration(d, replaced)
}

// overrideMigration lets the target of a switchover with --allow-older run a version from before a migration. isAnswered
// is false if the switchover has to continue.
func (b *Backend) overrideMigration(ctx context.Context, req api.MoveRequest) (reply api.Reply, isAnswered bool, err error) {
	view, leads := b.Controller.View()
	if !req.AllowOlder || !req.At.IsZero() || !leads {
		return api.Reply{}, false, nil
	}
	st := b.Raft.State()
	override := scheduler.PlanMigrationOverride(st, view, b.Clock(), req.Group, req.Node)
	if override == nil {
		return api.Reply{}, false, nil
	}
	if err := b.Controller.Submit(ctx, req, override.Proposal); err != nil {
		return api.Reply{}, true, err
	}

	verb := "starting"
	if req.DryRun {
		verb = "would start"
	}
	reply = api.Reply{Target: override.Target, Epoch: st.Groups[req.Group].Epoch,
		Message:  fmt.Sprintf("%s group %s on %s", verb, req.Group, override.Target),
		Warnings: []string{fmt.Sprintf("the older version on %s may damage a database that a newer version has migrated", override.Target)}}
	return reply, override.FailsOver || req.DryRun, nil
}
