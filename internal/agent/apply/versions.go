package apply

import (
	"context"
	"maps"
	"slices"
	"strings"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
)

// draft is a configuration as agents would read it.
type draft struct {
	Text        string `json:"text"`
	KernelLease string `json:"kernel_lease"`
}

// parse parses a draft as an agent does: without what the leader knows of the nodes.
func (d draft) parse() error {
	_, err := config.ParseApplied(cluster.State{ConfigText: d.Text,
		KernelLease: d.KernelLease})
	return err
}

// parseErrors are what this version cannot read of a draft.
func parseErrors(_ context.Context, d draft) []string {
	if err := d.parse(); err != nil {
		return strings.Split(err.Error(), "\n") // each fault has one line
	}
	return nil
}

// checkVersions refuses a configuration that agents cannot read, also those of another version during an upgrade.
func (l *Leader) checkVersions(ctx context.Context, st cluster.State, d draft) error {
	if err := d.parse(); err != nil {
		return invalidConfigError(err, "fix the file, and apply it again")
	}
	_, reports, _, _ := l.Controller.NodeReports()
	requests := map[string]draft{}
	for name, node := range st.Nodes {
		if node.Role == cluster.RoleMember && reports[name].Version != reports[l.Self.Node].Version {
			requests[name] = d
		}
	}
	return refuseUnparsable(callNodes(ctx, l, requests, parseRPC, parseErrors, preflightTimeout))
}

// refuseUnparsable is the refusal for what other versions have found; nil: nothing.
func refuseUnparsable(responses map[string][]string) error {
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		if len(responses[node]) > 0 {
			return refuseIfAny(responses[node], "finish the upgrade first: `hactl upgrade status`",
				"node %s runs another version, which cannot read the configuration", node)
		}
	}
	return nil
}

// mixedVersionHint ends the remedy for a file that this node cannot read. It is empty unless the nodes differ in version.
func mixedVersionHint(self string, reports map[string]cluster.Report) string {
	for _, r := range reports { // order-free: any will do
		if r.Version != reports[self].Version {
			return "; if `hactl check` finds no fault in it, " + self + " may run an older version: `hactl upgrade status`"
		}
	}
	return ""
}
