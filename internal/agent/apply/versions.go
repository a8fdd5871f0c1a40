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

// read parses a draft as an agent does: without what the leader knows of the nodes.
func (d draft) read() error {
	_, err := config.ParseApplied(cluster.State{ConfigText: d.Text,
		KernelLease: d.KernelLease})
	return err
}

// faults are what this version cannot read of a draft.
func faults(_ context.Context, d draft) []string {
	if err := d.read(); err != nil {
		return strings.Split(err.Error(), "\n") // each fault has one line
	}
	return nil
}

// checkVersions refuses a configuration that agents cannot read, also those of another version during an upgrade.
func (l *Leader) checkVersions(ctx context.Context, st cluster.State, d draft) error {
	if err := d.read(); err != nil {
		return faulty(err, "fix the file, and apply it again")
	}
	_, reports, _, _ := l.Controller.NodeReports()
	ask := map[string]draft{}
	for name, node := range st.Nodes {
		if node.Role == cluster.RoleMember && reports[name].Version != reports[l.Self.Node].Version {
			ask[name] = d
		}
	}
	return unread(askEach(ctx, l, ask, askFaults, faults, placesWait))
}

// unread is the refusal for what other versions have found; nil: nothing.
func unread(said map[string][]string) error {
	for _, node := range slices.Sorted(maps.Keys(said)) {
		if len(said[node]) > 0 {
			return refuse(said[node], "finish the upgrade first: `hactl upgrade status`",
				"node %s runs another version, which cannot read the configuration", node)
		}
	}
	return nil
}

// perhapsOlder ends the remedy for a file that this node cannot read. It is empty unless the nodes differ in version.
func perhapsOlder(self string, reports map[string]cluster.Report) string {
	for _, r := range reports { // order-free: any will do
		if r.Version != reports[self].Version {
			return "; if `hactl check` finds no fault in it, " + self + " may run an older version: `hactl upgrade status`"
		}
	}
	return ""
}
