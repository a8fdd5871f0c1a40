package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// The order of two files says which one was changed last, but not which one works. This file decides which way a changed
// file should be copied. The result is only advice for an administrator: the cluster itself copies nothing, and no recovery
// depends on it.

// An Outcome says how a group has fared with the content of a file.
type Outcome string

const (
	OutcomeWorked       Outcome = "worked"        // The group has passed its probes for a minute with the content, on any member.
	OutcomeNotLoaded    Outcome = "not-loaded"    // No service is known to have read the content.
	OutcomeLoaded       Outcome = "loaded"        // A service has read the content, and there is no result yet.
	OutcomeFailed       Outcome = "failed"        // A service has failed with the content, which has never worked.
	OutcomePartlyFailed Outcome = "partly-failed" // Like OutcomeFailed, but only one application or connector has failed.
)

// IsFailure reports whether the content has never worked, and a service has failed with it.
func (o Outcome) IsFailure() bool { return o == OutcomeFailed || o == OutcomePartlyFailed }

// A FileChange describes files that were last changed on one member, from the point of view of a copy to one other member.
type FileChange struct {
	Outcome Outcome `json:"outcome,omitempty"` // How the group has fared with the changed files.
	// For a failure, the time from the change to the beginning of the failure. It is negative for an attempt at a repair.
	Lead time.Duration `json:"lead_ns,omitempty"`
	// The resource that runs, but reads the files only at its next start.
	AwaitsRestart string `json:"awaits_restart,omitempty"`
	// True if that resource is an Apache, which needs only a reload. A reload with a mistake leaves the service running.
	NeedsOnlyReload bool `json:"needs_only_reload,omitempty"`

	IsAdded       bool `json:"is_added,omitempty"`       // True if the other member does not have the files.
	IsRemoved     bool `json:"is_removed,omitempty"`     // True if the change has removed the files.
	IsApplication bool `json:"is_application,omitempty"` // True if a file is an application or a part of one.
	IsKey         bool `json:"is_key,omitempty"`         // True if a file is a key, a keystore or a certificate.
	IsAccessOnly  bool `json:"is_access_only,omitempty"` // True if only the mode or the owner of the files has changed.

	// True if the version of the other member has worked.
	HasPrevious bool `json:"has_previous,omitempty"`
	// True if that version is no way back in any case, because it is the member's own key or ID, or has expired.
	IsPreviousUnfit bool `json:"is_previous_unfit,omitempty"`
	// When the certificate of the other member expires, if that is known.
	PreviousExpiry time.Time `json:"previous_expiry,omitzero"`
	// True if `hactl sync` does not copy the other member's version, for example because of per-node values.
	NeedsManualUndo bool `json:"needs_manual_undo,omitempty"`
	// True if the member has further changes. A sync that undoes only these files does not move the group away from them (L6).
	HasOtherChanges bool `json:"has_other_changes,omitempty"`

	Files []string `json:"files,omitempty"` // The first few files.
	More  int      `json:"more,omitempty"`  // The number of the other files.
	Paths string   `json:"paths,omitempty"` // All files, quoted for a shell. Absent if they do not fit into the message.
}

// IsZero reports whether c describes no file.
func (c FileChange) IsZero() bool { return c.Outcome == "" && len(c.Files) == 0 }

func (c FileChange) equal(o FileChange) bool {
	return c.Outcome == o.Outcome && c.Lead == o.Lead && c.AwaitsRestart == o.AwaitsRestart && c.IsRemoved == o.IsRemoved &&
		c.NeedsOnlyReload == o.NeedsOnlyReload && c.IsAdded == o.IsAdded && c.IsPreviousUnfit == o.IsPreviousUnfit &&
		c.IsApplication == o.IsApplication && c.IsKey == o.IsKey && c.IsAccessOnly == o.IsAccessOnly && c.HasPrevious == o.HasPrevious &&
		c.PreviousExpiry.Equal(o.PreviousExpiry) && c.NeedsManualUndo == o.NeedsManualUndo && c.HasOtherChanges == o.HasOtherChanges &&
		slices.Equal(c.Files, o.Files) && c.More == o.More && c.Paths == o.Paths
}

// A Direction says what an administrator should do about the newer file of a member.
type Direction string

const (
	DirectionCopy         Direction = "copy"          // Copy the file to the other member.
	DirectionRestartFirst Direction = "restart-first" // Copy it after a restart has shown that it works.
	DirectionWait         Direction = "wait"          // Copy nothing until the group works on the member.
	DirectionDoNotCopy    Direction = "do-not-copy"   // The member is a standby that has failed, perhaps for another reason.
	DirectionUndo         Direction = "undo"          // The file may be the cause of a failure.
)

// AdvisesCopy reports whether a message may name the command that copies the newer file.
func (d Direction) AdvisesCopy() bool {
	return d == "" || d == DirectionCopy || d == DirectionRestartFirst
}

// A WayBack says how a change with DirectionUndo can be undone. It is empty if the cluster offers no way.
type WayBack string

const (
	WayBackSync   WayBack = "sync"   // The cluster would accept `hactl sync` from the other member now.
	WayBackManual WayBack = "manual" // The other member has the previous version, but the cluster cannot copy it now.
)

// A Copy is the possible copy of changed files from the member that has them to one that does not.
type Copy struct {
	Group    string
	From, To string
	Change   FileChange
	// Source and Target describe From and To.
	Source, Target MemberCondition
}

// CopyAdvice is the result of AdviseOnCopy.
type CopyAdvice struct {
	Copy
	Direction Direction
	WayBack   WayBack
	// IsFromOwner means that the changed files are on the owner, so the way back moves the users.
	IsFromOwner bool
	// IsOnTrial means that the owner is starting with the files for the first time. The alert about that outage names them.
	IsOnTrial bool
	// IsUnreachable means that the probes pass with the files, but the other nodes cannot use the group. Clients may still be served.
	IsUnreachable bool
	// NeedsFrom means that a sync makes the copy only if the administrator names its source, and IsRefused that it does not
	// even then.
	NeedsFrom, IsRefused bool
}

// AdviseOnCopy is the one place that decides in which direction a file should be copied. internal/app/deploy/DESIGN.md has
// its outcomes as a table.
func (s *State) AdviseOnCopy(c Copy) CopyAdvice {
	gs := s.Groups[c.Group]
	a := CopyAdvice{Copy: c, IsFromOwner: c.From == gs.Owner}
	change, service := c.Change, c.Source.Service
	advise := func(d Direction) CopyAdvice {
		a.Direction = d
		if d == DirectionUndo {
			a.WayBack = s.findWayBack(a)
		}
		return a
	}

	// A standby is where a failover has left the changed files. Users lack them, unless the files may have caused that failover.
	// The outcome is known some seconds later than the condition, so a service that is not up may just have failed with them.
	if !a.IsFromOwner {
		_, hasFailure := gs.Recovery.Failures[c.From]
		isUntried := change.Outcome == OutcomeNotLoaded || change.Outcome == OutcomeLoaded
		isOnTrial := isUntried && (service == ServiceStarting || service == ServiceDeploying || service == ServiceStopped)
		switch {
		case change.Outcome.IsFailure():
			a.IsRefused = hasFailure
			return advise(DirectionUndo)
		case gs.HasFailedOnStandby(c.From), service == ServiceFailing, s.IsReportedUnreachable(c.Group, c.From):
			return advise(DirectionDoNotCopy)
		case hasFailure && service == ServiceIdle && change.Outcome == OutcomeLoaded: // The group has left before the files had worked.
			return advise(DirectionDoNotCopy)
		case isOnTrial:
			return advise(DirectionWait)
		}
		return advise(DirectionCopy)
	}

	// If the member is unreachable or has observed nothing yet, only a failure of the whole group counts.
	if service == ServiceUnknown && gs.Down {
		service = ServiceFailing
	}
	isRepair := change.Lead < 0
	hasSharedCause := len(gs.Recovery.Unreachable) > 0 || len(gs.Recovery.SharedProbes) > 0
	isSuspect := change.Outcome.IsFailure() && !isRepair && !hasSharedCause

	// The probes connect from the owner itself, so they pass an access rule that denies everyone else.
	if service == ServiceWorks && s.IsReportedUnreachable(c.Group, c.From) {
		a.IsUnreachable = true
		if isSuspect || change.Outcome == OutcomeLoaded {
			return advise(DirectionUndo)
		}
		return advise(DirectionWait)
	}

	// The group works, which includes a repair that has just ended an outage. One of several applications may still fail.
	if service == ServiceWorks || service == ServiceUnknown {
		switch {
		case change.Outcome == OutcomePartlyFailed && isSuspect:
			return advise(DirectionUndo)
		case change.Outcome == OutcomePartlyFailed:
			return advise(DirectionWait)
		case change.AwaitsRestart != "" && c.Target.Service == ServiceIdle: // A hot standby would try the file itself.
			return advise(DirectionRestartFirst)
		}
		return advise(DirectionCopy)
	}

	// The group does not work. A new attempt to start it does not clear a file with which an earlier attempt has failed.
	switch {
	case isSuspect:
		a.NeedsFrom = change.Outcome == OutcomeFailed
		return advise(DirectionUndo)
	case service == ServiceDeploying && change.Outcome == OutcomeLoaded:
		return advise(DirectionUndo)
	case service == ServiceStopped && change.Outcome == OutcomeWorked:
		return advise(DirectionCopy)
	}
	a.IsOnTrial = service == ServiceStarting && change.Outcome == OutcomeLoaded
	return advise(DirectionWait)
}

// findWayBack returns how the change of an advice can be undone now.
func (s *State) findWayBack(a CopyAdvice) WayBack {
	running := s.RunningDeployment()
	servesUsersNow := a.To == s.Groups[a.Group].Owner && a.Target.Service == ServiceWorks
	switch {
	case a.Change.IsPreviousUnfit, !a.Change.HasPrevious && !servesUsersNow:
		return ""

	// A deployment has its own way back.
	case running != nil && running.Group == a.Group:
		return ""

	// The new version may be migrating a database, or an administrator has said that it does.
	case a.Source.Service == ServiceDeploying:
		return ""
	case a.Change.IsApplication && (a.Target.MissedMigration || s.hasFailedMigration(a.Group)):
		return ""

	// It will be known in a moment whether the other member works.
	case a.Target.Service == ServiceStarting, a.Target.Service == ServiceDeploying:
		return ""
	}

	policy, _ := s.Policy.Group(a.Group)
	undo := Deployment{Group: a.Group, Sync: &Sync{From: a.To, MovesGroup: a.IsFromOwner}}
	for _, res := range policy.Resources {
		if !res.Address {
			undo.Sync.Resources = append(undo.Sync.Resources, res.Name)
		}
	}
	isLost := func(node string) bool { return s.Nodes[node].Lost }
	isUsable := a.Target.Service == ServiceWorks || a.Target.Service == ServiceIdle
	switch {
	case !isUsable, a.Source.NeedsManualCopy, a.Target.NeedsManualCopy:
	case a.Change.NeedsManualUndo, a.Change.HasOtherChanges && a.IsFromOwner:
	case a.Change.IsAdded && a.IsFromOwner && a.Source.Service == ServiceWorks: // Removing a file is no reason to move the users.
	case slices.ContainsFunc(s.PossibleOwners(policy), isLost), !s.RefuseSync(undo, []string{a.From}).IsZero():
	default:
		return WayBackSync
	}
	return WayBackManual
}

// hasFailedMigration reports whether the latest `hactl deploy` of a group had --no-rollback, and has not succeeded.
func (s *State) hasFailedMigration(group string) bool {
	for _, d := range slices.Backward(s.deploymentsOf(group)) {
		if d.Sync == nil {
			return d.NoRollback && d.Result != DeploymentSucceeded
		}
	}
	return false
}

// Args returns the arguments with which another message or an incident names the changed files and the way back, or advises a
// restart. They are nil for all other advice.
func (a CopyAdvice) Args() catalog.Args {
	if a.Direction == DirectionRestartFirst && a.Change.NeedsOnlyReload {
		return catalog.NewArgs("reload_on", a.From)
	}
	if a.Direction == DirectionRestartFirst {
		return catalog.NewArgs("restart_first", a.Group+"/"+a.Change.AwaitsRestart, "restart_on", a.From)
	}
	if a.Direction != DirectionUndo && !a.IsOnTrial {
		return nil
	}

	c := a.Change
	args := []any{"changed", c.Files, "changed_on", a.From}
	if !a.IsOnTrial {
		args = append(args, "unchanged_on", a.To)
	}
	if a.IsUnreachable {
		args = append(args, "admit_on", a.From)
	}
	if c.More > 0 {
		args = append(args, "changed_more", c.More)
	}
	if c.IsAccessOnly {
		args = append(args, "changed_how", "given another mode or owner")
	}
	if c.IsRemoved { // The time of a removal is not known.
		args = append(args, "changed_how", "removed")
	} else if c.Lead > 0 {
		args = append(args, "changed_lead", c.Lead)
	}

	switch {
	case a.WayBack == "":
		return catalog.NewArgs(args...)
	case c.IsAccessOnly:
		args = append(args, "undo_access", a.From)
	case a.WayBack == WayBackManual && c.IsAdded:
		args = append(args, "undo_addition", a.From)
	case a.WayBack == WayBackManual:
		args = append(args, "undo_manually", a.From)
	case c.Paths == "":
		args = append(args, "undo_listed", a.To)
	default:
		args = append(args, "undo_paths", c.Paths)
	}
	if a.WayBack == WayBackSync && a.IsFromOwner {
		args = append(args, "undo_moves_to", a.To)
	}
	if a.WayBack == WayBackSync && !c.IsRemoved {
		args = append(args, "undo_keeps_on", a.From)
	}
	if c.IsApplication && !c.IsRemoved && !c.IsAdded {
		args = append(args, "undo_application", a.To)
	}
	if c.IsKey && !c.IsRemoved && !c.IsAdded {
		args = append(args, "undo_key", a.To, "undo_expiry", c.PreviousExpiry)
	}
	return catalog.NewArgs(args...)
}

// Describe returns the message whose remedy takes the place of the command that copies the files. It is zero for
// DirectionCopy.
func (a CopyAdvice) Describe() catalog.Message {
	args := []any{"group", a.Group, "node", a.From, "files", a.Change.Files}
	if a.Change.More > 0 {
		args = append(args, "more", a.Change.More)
	}
	switch a.Direction {
	case DirectionRestartFirst:
		return catalog.Message{Code: catalog.ChangeNotLoaded, Args: a.Args()}
	case DirectionWait:
		return catalog.New(catalog.ChangeUntested, args...)
	case DirectionDoNotCopy:
		return catalog.New(catalog.NodeFailedWithFiles, args...)
	case DirectionUndo:
		return catalog.Message{Code: catalog.ChangeSuspected, Args: a.Args()}
	}
	return catalog.Message{}
}

// MayMoveGroup reports whether a move can be part of a deployment, which may be nil. During a sync to a standby, a move has
// another cause, such as a drain that waits for the files.
func (d *Deployment) MayMoveGroup() bool { return d != nil && (d.Sync == nil || d.Sync.MovesGroup) }
