package apply

import (
	"context"
	"fmt"
	"slices"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/backup"
)

// Restore applies the configuration of a backup with all the checks of Apply. The same Raft entry restores the users and
// what is offline.
func (l *Leader) Restore(ctx context.Context, req api.RestoreRequest) (api.Reply, error) {
	return l.apply(ctx, api.ApplyRequest{Config: req.Backup.Config, File: req.File, IfVersion: req.IfVersion,
		DryRun: req.DryRun}, &req.Backup)
}

// restorePlan is what a backup changes besides the configuration. It is zero for an ordinary configuration change.
type restorePlan struct {
	restoration       *cluster.Restoration
	changes, warnings []string
	stops             []string // what stops in groups that are running
}

// planRestore compares a backup, which may be nil, with the current state. next is the backup's configuration.
func planRestore(st cluster.State, b *backup.Backup, next config.Cluster) (plan restorePlan, err error) {
	if b == nil {
		return plan, nil
	}
	if err := b.CheckOfflineItems(next); err != nil {
		return plan, api.Errorf(api.CodeRefused, "restore the backup with the original names, and rename or remove "+
			"groups and resources afterwards", "%v", err)
	}
	plan.restoration = b.Restoration()
	current := st.OfflineItems()
	for _, item := range addedItems(current, slices.Clone(b.Offline)) {
		plan.changes = append(plan.changes, fmt.Sprintf("%s: offline, as in the backup", item))
		if st.Groups[item.Group].Owner != "" {
			plan.stops = append(plan.stops, fmt.Sprintf("%s: stops", item))
		}
	}
	policy := next.Policy()
	for _, item := range addedItems(b.Offline, current) {
		if _, kept := policy.Group(item.Group); kept {
			plan.changes = append(plan.changes, fmt.Sprintf("%s: online, as in the backup", item))
		}
	}
	for _, name := range b.UserNames() {
		if _, exists := st.Users[name]; exists {
			continue
		}
		plan.changes = append(plan.changes, fmt.Sprintf("user %s: added with the role %s", name, b.Users[name].Role))
		plan.warnings = append(plan.warnings, fmt.Sprintf("user %s needs a new certificate for remote access. "+
			"To create it, run `hactl user renew %[1]s`", name))
	}
	return plan, nil
}
