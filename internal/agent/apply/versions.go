package apply

import (
	"context"
	"maps"
	"slices"
	"strings"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

// draft is a proposed configuration in the form in which agents would receive it.
type draft struct {
	Text             string `json:"text"`
	LeaseEnforcement string `json:"lease_enforcement"`
}

// parse parses the draft as an agent does, without the leader's knowledge of the nodes.
func (d draft) parse() error {
	_, err := config.ParseApplied(cluster.State{ConfigText: d.Text,
		LeaseEnforcement: d.LeaseEnforcement})
	return err
}

// parseErrors handles parseRPC. It returns the errors that this version finds in the draft.
func parseErrors(_ context.Context, d draft) []string {
	if err := d.parse(); err != nil {
		return strings.Split(err.Error(), "\n") // one problem per line
	}
	return nil
}

// checkVersions refuses a configuration that an agent cannot parse, including agents of another version
// during an upgrade.
func (l *Leader) checkVersions(ctx context.Context, st cluster.State, d draft) error {
	if err := d.parse(); err != nil {
		return invalidConfigError(err, "correct the file and apply it again")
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

// refuseUnparsable returns a refusal for the first node that reported parse errors, or nil.
func refuseUnparsable(responses map[string][]string) error {
	for _, node := range slices.Sorted(maps.Keys(responses)) {
		if len(responses[node]) > 0 {
			return refuseIfAny(responses[node], "finish the upgrade first. Run `hactl cluster upgrade-status` to see its progress",
				"node %s runs a different version of had, which cannot parse this configuration", node)
		}
	}
	return nil
}

// mixedVersionHint returns a suffix for the hint of a parse error if the nodes run different versions, and
// otherwise "".
func mixedVersionHint(self string, reports map[string]cluster.Report) string {
	for _, r := range reports {
		if r.Version != reports[self].Version {
			return ". If `hactl config check` accepts the file, " + self + " may run an older version of had: run `hactl " +
				"cluster upgrade-status`"
		}
	}
	return ""
}
