package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// Upgrade is the progress of a rolling upgrade of had, as printed by `hactl cluster upgrade-status`.
type Upgrade struct {
	Cluster string `json:"cluster"` // The name of the cluster.
	Done    bool   `json:"done"`    // True if every node responds and runs version `to`.
	// The oldest version on a responding node. Absent if versions are not comparable.
	Oldest string `json:"oldest,omitempty"`
	// The latest version on a responding node. Absent if versions are not comparable.
	Latest string `json:"latest,omitempty"`
	To     string `json:"to,omitempty"` // The target version. Absent if unknown.
	// The nodes, in upgrade order.
	Nodes    []UpgradeNode `json:"nodes"`
	Next     string        `json:"next,omitempty"`     // The node to upgrade now. If absent, see `blockers`.
	Blockers []string      `json:"blockers,omitempty"` // The problems to fix before the next node, with advice.
}

// UpgradeNode is one node of an Upgrade.
type UpgradeNode struct {
	Name      string       `json:"name"`              // The name of the node.
	Role      cluster.Role `json:"role"`              // Either member or witness.
	Addresses []string     `json:"addresses"`         // The node's addresses as host:port, in order of preference.
	Groups    []string     `json:"groups,omitempty"`  // The groups that the node owns.
	Responds  bool         `json:"reachable"`         // False if the node is unreachable, so `version` may be stale.
	Version   string       `json:"version,omitempty"` // The last reported version of the agent. Absent if unknown.
	Done      bool         `json:"done"`              // True if the node responds and runs version `to`.
}

// UpgradeStatus returns the progress of an upgrade to a version. If to is empty, the target is the latest
// version that any node runs.
func UpgradeStatus(st api.Status, to string) Upgrade {
	u := Upgrade{Cluster: st.Cluster, To: normalizeVersion(to), Nodes: []UpgradeNode{}}
	var versions []string // of the nodes that respond, oldest first
	for _, n := range st.Nodes {
		u.Nodes = append(u.Nodes, UpgradeNode{Name: n.Name, Role: n.Role, Addresses: n.Addresses, Groups: n.Groups,
			Responds: n.Responds(), Version: n.Version})
		if n.Responds() && n.Version != "" && !slices.Contains(versions, n.Version) {
			versions = append(versions, n.Version)
		}
	}
	slices.SortStableFunc(u.Nodes, func(a, b UpgradeNode) int { return cmp.Compare(a.upgradeRank(), b.upgradeRank()) })
	slices.SortFunc(versions, func(a, b string) int { return semver.Compare(normalizeVersion(a), normalizeVersion(b)) })
	ordered := !slices.ContainsFunc(versions, func(v string) bool { return !semver.IsValid(normalizeVersion(v)) })
	if len(versions) == 1 || len(versions) > 1 && ordered {
		u.Oldest, u.Latest = versions[0], versions[len(versions)-1]
		u.To = cmp.Or(u.To, u.Latest)
	}
	left := slices.DeleteFunc(slices.Clone(u.Nodes), func(n UpgradeNode) bool { return n.runs(u.To) })
	for i := range u.Nodes {
		u.Nodes[i].Done = u.Nodes[i].runs(u.To)
	}
	switch {
	case st.Stale || st.Leader == "":
		u.Blockers = []string{st.Node + " cannot reach a leader, so the state of the other nodes is unknown. " +
			"First follow the advice of `hactl status`"}
	case u.To == "":
		u.Blockers = []string{"cannot determine which of " + strings.Join(versions, " and ") + " is the latest version. Specify the target " +
			"version: `hactl cluster upgrade-status VERSION`"}
	case len(left) == 0:
		u.Done = true
	default:
		if u.Blockers = u.blockers(st, left[0]); len(u.Blockers) == 0 {
			u.Next = left[0].Name
		}
	}
	return u
}

// upgradeRank orders the nodes for an upgrade: witnesses first, then standbys, then owners.
func (n UpgradeNode) upgradeRank() int {
	switch {
	case n.Role == cluster.RoleWitness:
		return 0
	case len(n.Groups) == 0:
		return 1
	}
	return 2
}

// runs reports whether the node is known to run a version now.
func (n UpgradeNode) runs(version string) bool {
	return n.Responds && n.Version != "" && normalizeVersion(n.Version) == normalizeVersion(version)
}

// normalizeVersion converts a version to Go's format. Users often omit the leading "v" or a trailing ".0".
func normalizeVersion(version string) string {
	version = strings.ToLower(strings.TrimSpace(version))
	if strings.Contains(version, ".") && !strings.HasPrefix(version, "v") {
		version = "v" + version
	}
	return cmp.Or(semver.Canonical(version), version)
}

// HasValidTarget reports whether the target is absent, a version number, or what a node reports as its version.
func (u Upgrade) HasValidTarget() bool {
	isReported := slices.ContainsFunc(u.Nodes, func(n UpgradeNode) bool { return normalizeVersion(n.Version) == normalizeVersion(u.To) })
	return u.To == "" || semver.IsValid(u.To) || isReported
}

// IsOlderVersion reports whether a and b are comparable versions and a precedes b.
func IsOlderVersion(a, b string) bool {
	a, b = normalizeVersion(a), normalizeVersion(b)
	return semver.IsValid(a) && semver.IsValid(b) && semver.Compare(a, b) < 0
}

// minorOf returns a version such as "2.1", or "" if the version is not comparable.
func minorOf(version string) string {
	return strings.TrimPrefix(semver.MajorMinor(normalizeVersion(version)), "v")
}

// findSkippedVersion returns the first minor version between two versions of the same major version, or "".
func findSkippedVersion(from, to string) string {
	var major, minor int
	if _, err := fmt.Sscanf(minorOf(from), "%d.%d", &major, &minor); err != nil {
		return ""
	}
	next := fmt.Sprintf("%d.%d", major, minor+1)
	if !strings.HasPrefix(minorOf(to), fmt.Sprint(major, ".")) || !IsOlderVersion(next, minorOf(to)) {
		return ""
	}
	return next
}

// SkipsVersion reports whether a node would skip a minor version on its way to the target.
func (u Upgrade) SkipsVersion() bool { return findSkippedVersion(u.Oldest, u.To) != "" }

// findUnsupportedVersion returns a note about the nodes that would skip a minor version on their way to target, or the
// zero Message. It uses only the versions in the status, so it also works if one of those nodes is the leader.
func findUnsupportedVersion(st api.Status, target string) catalog.Message {
	var oldest string
	for _, n := range st.Nodes {
		if n.Responds() && IsOlderVersion(n.Version, cmp.Or(oldest, target)) {
			oldest = n.Version
		}
	}
	next := findSkippedVersion(oldest, target)
	if next == "" {
		return catalog.Message{}
	}

	var nodes []string
	for _, n := range st.Nodes {
		if n.Responds() && minorOf(n.Version) == minorOf(oldest) {
			nodes = append(nodes, n.Name)
		}
	}
	return catalog.New(catalog.NoteUnsupportedVersion, "nodes", nodes, "old", minorOf(oldest), "next", next, "new", minorOf(target))
}

// blockers returns the problems to fix before the next agent is restarted, since the restart could turn them
// into an outage.
func (u Upgrade) blockers(st api.Status, next UpgradeNode) (blockers []string) {
	if IsOlderVersion(minorOf(u.To), st.MinVersion) {
		return []string{fmt.Sprintf("%s cannot read the cluster state, because a feature of version %s has been used. "+
			"If you have already downgraded a node, reinstall %s on it", u.To, st.MinVersion, u.Latest)}
	}
	if note := findUnsupportedVersion(st, u.To); !note.IsZero() {
		return []string{note.Explain(nil)}
	}
	for _, n := range st.Nodes {
		switch {
		case slices.Contains(n.Flags, api.FlagMustRejoin):
			blockers = append(blockers, catalog.New(catalog.NoteMustRejoin, "node", n.Name).Explain(nil))
		case n.State == api.NodeJoining:
			blockers = append(blockers, n.Name+" has joined, but has not responded yet. Start had on that node")
		case !n.Responds():
			blockers = append(blockers, fmt.Sprintf("%s is unreachable. Check its log with `%s`. If its version of had is "+
				"too old for the cluster, install %s on that node now", n.Name, text.TailLogCommand("had"), u.To))
		}
	}
	for _, g := range st.Groups {
		if !g.IsComplete() && !g.IsOfflineAsRequested() {
			state := g.State
			if state == api.GroupOnline { // The resources run, but do not work.
				state = string(g.OwnerAvailability)
			}
			blockers = append(blockers, fmt.Sprintf("group %s is %s. For details, run `hactl why %s`", g.Name, state, g.Name))
		}
	}
	if len(blockers) > 0 {
		return blockers
	}
	for _, g := range st.Groups {
		if g.Owner != next.Name || g.HasReadyStandby() {
			continue
		}
		var not []string
		for _, s := range g.Standbys {
			if s.Why.Code != catalog.NodeAntiAffinity { // that would not pass
				not = append(not, s.Node+" ("+s.Why.String()+")")
			}
		}
		if len(not) > 0 {
			blockers = append(blockers, fmt.Sprintf("%s owns group %s, and no standby is ready: %s", next.Name, g.Name,
				strings.Join(not, ", ")))
		}
	}
	return blockers
}
