package forecast

import (
	"testing"

	"hacluster/internal/core/cluster"
)

func TestMirroredGroupFailsOverOnlyToACompleteCopy(t *testing.T) {
	for kind, isDown := range map[cluster.CopyKind]bool{cluster.CopyComplete: false, cluster.CopyIncomplete: true} {
		c := runningCluster(t)
		c.State.Policy.Groups[0].MirroredData = []string{"/srv/db"}
		gs := c.State.Groups["db"]
		gs.Mirror.Directories = map[string]cluster.MirrorDeclaration{"/srv/db": {Index: 1, IsSeeded: true}}
		c.State.Groups["db"] = gs

		report := c.Nodes["n1"].Report.Groups["db"]
		report.Mirror.Directories = map[string]cluster.DirectoryReport{
			"/srv/db": {Record: cluster.MirrorRecord{Cluster: c.State.ID, Declaration: 1, Kind: kind}}}
		c.Nodes["n1"].Report.Groups["db"] = report

		if r := play(t, c, "n2 dies"); r.outcome("db").Down != isDown {
			t.Errorf("with the record %q on the standby:\n%s", kind, r)
		}
	}
}
