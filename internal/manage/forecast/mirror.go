package forecast

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// A forecast copies no files. It assumes that a complete copy of a mirrored directory is current, and that an incomplete one
// stays so.

// withoutMirrors returns a state in which the groups start without a permit for their mirrored directories.
func withoutMirrors(st cluster.State) cluster.State {
	st.Policy.Groups = slices.Clone(st.Policy.Groups)
	for i := range st.Policy.Groups {
		st.Policy.Groups[i].MirroredData = nil
	}
	return st
}

// findMissingCopy returns the obstacle of a standby of the real cluster that has no complete copy, or the zero Obstacle.
func (c *Cluster) findMissingCopy(group, node string) cluster.Obstacle {
	if c.Nodes == nil || len(c.State.Groups[group].Mirror.Directories) == 0 || c.State.Groups[group].Owner == node {
		return cluster.Obstacle{}
	}
	g, _ := c.State.Policy.Group(group)
	for _, path := range g.MirroredData {
		dir := c.Nodes[node].Report.Groups[group].Mirror.Directories[path]
		if !c.State.ReadMirrorRecord(group, path, node, dir.Record).IsComplete() {
			return cluster.Obstacle{Resource: g.Resources[0].Name, Why: catalog.New(catalog.CopyIncomplete, "group", group, "node", node, "path", path)}
		}
	}
	return cluster.Obstacle{}
}
