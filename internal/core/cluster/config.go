package cluster

import (
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
)

// ApplyConfig replaces the cluster configuration.
type ApplyConfig struct {
	// BaseVersion is the State.ConfigVersion that the proposer saw. The command is stale if that has changed.
	BaseVersion uint64 `json:"version,omitempty"`
	// Text is the content of cluster.toml, and Policy is what the proposer derived from it.
	Text   string  `json:"config,omitempty"`
	Policy *Policy `json:"policy,omitempty"`
	// LeaseEnforcement is the new value of State.LeaseEnforcement.
	LeaseEnforcement string `json:"lease_enforcement,omitempty"`
	// FoundRunningOn lists, for each new group, the nodes on which its service already runs.
	FoundRunningOn map[string][]string `json:"found_running_on,omitempty"`
	Renames        []Rename            `json:"renames,omitempty"`
	// ChangedGroups lists the existing groups whose settings change, by their new names.
	ChangedGroups []string `json:"changed_groups,omitempty"`
	// Colocated lists pairs of groups where an owner-only resource moves from the first to the second. If the first
	// has an owner, the second must have the same one, or the resource could run twice.
	Colocated [][2]string `json:"colocated,omitempty"`
	// MirrorSources holds, by newly mirrored path, the member whose files an administrator has chosen.
	MirrorSources map[string]string `json:"mirror_sources,omitempty" format:"3"`
	// Restore is set if the configuration comes from a backup.
	Restore *Restoration `json:"restore,omitempty"`
}

// Kind implements Command.
func (ApplyConfig) Kind() CommandKind { return CmdConfig }

func (ApplyConfig) subject() subject { return subject{} }

func (c ApplyConfig) apply(s State, p Proposal) (State, Result) {
	if c.BaseVersion != s.ConfigVersion {
		return s, stale(catalog.ConfigChanged, "version", s.ConfigVersion, "expected", c.BaseVersion)
	}
	if c.Policy == nil {
		return s, incomplete(c)
	}
	if d := s.RunningDeployment(); d != nil && !c.Policy.hasResourcesOf(d) {
		return s, refuse(catalog.DeployInProgress)
	}
	s, res := s.withRenames(c.Renames)
	if res.isRejected() {
		return s, res
	}
	if res := c.checkOwners(s); res.isRejected() {
		return s, res
	}
	s, res = s.retireRemovedGroups(*c.Policy)
	if res.isRejected() {
		return s, res
	}
	s = c.updateGroups(s, p.At).archiveConfig()
	s.ConfigVersion++
	s.ConfigText = c.Text
	s.ConfigAt, s.ConfigBy = p.At, p.By
	s.LeaseEnforcement = c.LeaseEnforcement
	s.Policy = *c.Policy
	s.Maintenance = s.Maintenance.reconfigure(s.Policy, c.Renames)
	s.Receivers = s.Receivers.reconfigure(s.Policy.Receivers, s.Seq)
	s = s.withEvent(p)
	if c.Restore != nil {
		return c.Restore.apply(s, p)
	}
	return s, Result{}
}

// checkOwners rejects the configuration while it could give a resource to a second node.
func (c ApplyConfig) checkOwners(s State) Result {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		// The previous owner may still hold a VIP that the new configuration gives to another group.
		if s.Groups[name].TakeoverIndex > 0 {
			return stale(catalog.TakeoverPending, "group", name)
		}
	}
	for _, pair := range c.Colocated {
		from, to := pair[0], pair[1]
		//safeguard:moved-apart
		if owner := s.Groups[from].Owner; owner != "" && owner != s.Groups[to].Owner {
			return stale(catalog.GroupsSeparated, "from", from, "to", to)
		}
	}
	return Result{}
}

// retireRemovedGroups deletes the groups that policy does not have, and remembers their epochs. It refuses to delete
// a group that has an owner.
func (s State) retireRemovedGroups(policy Policy) (State, Result) {
	configured := policy.groupNames()
	s.Groups = maps.Clone(s.Groups)
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		if configured[name] {
			continue
		}
		g := s.Groups[name]
		if g.Phase != PhaseUnowned {
			return s, refuse(catalog.RemovedGroupRunning, "group", name, "owner", g.Owner)
		}
		s.RetiredEpochs = writableCopy(s.RetiredEpochs)
		s.RetiredEpochs[name] = g.Epoch
		delete(s.Groups, name)
	}
	return s, Result{}
}

// updateGroups creates the state of new groups, and removes the traces of deleted resources from the others.
func (c ApplyConfig) updateGroups(s State, now time.Time) State {
	s.Groups = writableCopy(s.Groups)
	s.RetiredEpochs = maps.Clone(s.RetiredEpochs)
	for _, policy := range c.Policy.Groups {
		g, exists := s.Groups[policy.Name]
		if !exists {
			// A group that reuses a name continues with the epoch of its predecessor (S3).
			//
			//safeguard:apply-retired-forgotten
			epoch := s.RetiredEpochs[policy.Name]
			delete(s.RetiredEpochs, policy.Name)
			g = GroupState{
				Phase:          PhaseUnowned,
				Epoch:          epoch,
				InitialEpoch:   epoch,
				FoundRunningOn: c.FoundRunningOn[policy.Name],
				Offline:        policy.Priority == 0,
				Since:          now,
				Trigger:        TriggerConfig,
				Why:            Reason{Rule: RuleConfig, Message: catalog.New(catalog.GroupAdded, "group", policy.Name)},
			}
		}
		g.Reconfigured = slices.Contains(c.ChangedGroups, policy.Name)
		g.Mirror = c.declareMirror(g, policy, s.Index)
		s.Groups[policy.Name] = g.withoutRemovedResources(policy)
	}
	return s
}

// Limits of State.PreviousConfigs.
const (
	maxPreviousConfigs     = 10
	maxPreviousConfigBytes = 1 << 20 // all texts together
)

// archiveConfig adds the current configuration to PreviousConfigs and drops the oldest ones beyond the limits.
func (s State) archiveConfig() State {
	if s.ConfigVersion == 0 {
		return s
	}
	current := PreviousConfig{Version: s.ConfigVersion, Text: s.ConfigText, At: s.ConfigAt, By: s.ConfigBy,
		LeaseEnforcement: s.LeaseEnforcement}
	s.PreviousConfigs = appendBounded(s.PreviousConfigs, current, maxPreviousConfigs)
	size := 0
	for i, config := range slices.Backward(s.PreviousConfigs) {
		size += len(config.Text)
		if size > maxPreviousConfigBytes {
			s.PreviousConfigs = s.PreviousConfigs[i+1:]
			break
		}
	}
	return s
}

// Rename is a new name for a group or a resource in a new configuration. Renaming does not restart anything.
type Rename struct {
	// Group is the group to rename. If Resource is set, it is the resource's group, by its new name.
	Group    string `json:"group"`
	Resource string `json:"resource,omitempty"`
	To       string `json:"to"`
}

// withRenames moves the state of groups and resources to their new names. A group keeps its owner.
func (s State) withRenames(renames []Rename) (State, Result) {
	s.Groups = maps.Clone(s.Groups)
	for _, r := range renames {
		g, ok := s.Groups[r.Group]
		if !ok {
			return s, stale(catalog.NoSuchGroup, "group", r.Group)
		}
		if r.Resource != "" {
			s.Groups[r.Group] = g.withResourceRenamed(r.Resource, r.To)
			continue
		}
		if _, exists := s.Groups[r.To]; exists {
			return s, stale(catalog.GroupExists, "group", r.To)
		}
		if g.Phase == PhaseReleasing {
			return s, refuse(catalog.RenamedGroupMoving, "group", r.Group, "owner", g.Owner)
		}
		s.RetiredEpochs = writableCopy(s.RetiredEpochs)
		s.RetiredEpochs[r.Group] = g.Epoch
		// The group must not reuse an epoch of an earlier group that had the new name (S3).
		if retired, ok := s.RetiredEpochs[r.To]; ok && retired >= g.Epoch {
			g.Epoch = retired + 1
		}
		delete(s.Groups, r.Group)
		delete(s.RetiredEpochs, r.To)
		g.Drain = nil
		s.Groups[r.To] = g
	}
	return s, Result{}
}

func (g GroupState) withResourceRenamed(from, to string) GroupState {
	g.OfflineResources = renameResourceKeys(g.OfflineResources, from, to)
	g.OnlineRequests = renameResourceKeys(g.OnlineRequests, from, to)
	g.Proven = renameResourceKeys(g.Proven, from, to)
	return g
}

// renameResourceKeys copies a map whose keys are RESOURCE or RESOURCE@NODE, and renames one resource in the copy.
func renameResourceKeys[V any](m map[string]V, from, to string) map[string]V {
	if m == nil {
		return nil
	}
	out := make(map[string]V, len(m))
	// order-free: the loop only fills another map.
	for key, value := range m {
		if resourceOfKey(key) == from {
			key = to + strings.TrimPrefix(key, from)
		}
		out[key] = value
	}
	return out
}
