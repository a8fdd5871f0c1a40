package drift

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// The members may give a file different modes and owners, so those are not compared. But a chmod or a chown can break a service like
// an edit. Each member therefore tries its own changes of them like those of the content, and reports one with which a service has failed.

// accessRecord is what a member has recorded about the mode and the owner of a file.
type accessRecord struct {
	Current string `json:"current,omitempty"` // see fsutil.DescribeAccess
	// Trial is zero unless Current is new and has not worked yet. Its Worked holds the previous value.
	Trial trial `json:"trial,omitzero"`
}

// update returns the record for a fresh reading of the file.
func (a accessRecord) update(file File) accessRecord {
	switch {
	case file.access == a.Current, file.access == "":
		return a
	case a.Current == "", slices.Contains(a.Trial.Worked, file.access):
		return accessRecord{Current: file.access}
	}

	worked := a.Trial.Worked
	if len(worked) == 0 {
		worked = []string{a.Current}
	}
	return accessRecord{Current: file.access, Trial: trial{ChangedAt: file.changeTime, Outcome: cluster.OutcomeNotLoaded, Worked: worked}}
}

// judgeAccess is the part of judgeFiles for the mode and the owner. A file that the service can no longer read has only this trial.
func (h *history) judgeAccess(local *reading, key string, now time.Time) {
	r, file := h.Files[key], local.Files[key]
	before := r.Access.Trial
	if before.Outcome == "" {
		return
	}

	after := h.Observed.judge(before, local.findUse(key), before.ChangedAt, now)
	if after.Outcome.IsFailure() {
		file.FailedAccess = trial{Outcome: after.Outcome, Lead: after.Lead}
	}
	if after.Outcome == cluster.OutcomeWorked {
		after = trial{}
	}
	r.Access.Trial = after
	h.Files[key], local.Files[key], h.isDirty = r, file, h.isDirty || !after.hasSameResult(before)
}

// hasFailedAccess reports whether a service has failed on either member since the file got another mode or owner there.
func (c *comparison) hasFailedAccess(key string) bool {
	return c.here.blamesAccess(key) || c.there.blamesAccess(key)
}

// blamesAccess reports whether the mode or the owner of a file is the likeliest cause of a failure. A new content of any file is
// likelier, because package updates set modes too. It can also be undone with a command.
func (inv Inventory) blamesAccess(key string) bool {
	if inv.Files[key].FailedAccess.Outcome == "" {
		return false
	}
	for _, file := range inv.Files { // order-free: searches for any match
		if file.Trial.Outcome.IsFailure() && !file.IsPackaged {
			return false
		}
	}
	return true
}

// gatherAccessEvidence is gatherEvidence for a difference that is not about the content.
func (c *comparison) gatherAccessEvidence(key string) Evidence {
	describe := func(t trial) cluster.FileChange {
		if t.Outcome == "" {
			return cluster.FileChange{}
		}
		return cluster.FileChange{Outcome: t.Outcome, Lead: roundAway(t.Lead), IsAccessOnly: true, HasPrevious: true, NeedsManualUndo: true}
	}
	return Evidence{Node: c.here.Member, Owner: c.there.Member,
		OnNode: describe(c.here.Files[key].FailedAccess), OnOwner: describe(c.there.Files[key].FailedAccess)}
}

// isAboutAccess reports whether the members differ in who can use the file, rather than in its content.
func (d Difference) isAboutAccess() bool { return d.Kind == Unreadable || d.Kind == OtherAccess }
