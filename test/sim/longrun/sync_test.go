package longrun

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// sync copies files from one member to the other, where they behave like version v.
func (d *deploymentTest) sync(from, to string, v version) {
	d.t.Helper()
	if refusal := d.startSync(from, to, v); !refusal.IsZero() {
		d.t.Fatal(refusal)
	}
}

func TestSyncLeavesTheOwnerAndTheRollbackAlone(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		d := newDeploymentTest(t, s)
		d.deploy(goodVersion, cluster.Deployment{})
		d.finish()
		d.runUntil(d.now + 5*time.Minute)
		moves, lost := d.moves, d.users.lost

		for range 12 { // more than the history holds
			d.files["n1"] = oldVersion
			d.sync("n2", "n1", goodVersion)
			d.expect(cluster.DeploymentSucceeded, goodVersion)
		}
		if d.moves != moves || d.users.lost != lost {
			t.Errorf("%d more moves, and users have lost %+v instead of %+v", d.moves-moves, d.users.lost, lost)
		}
		if revertible := d.state.RevertibleDeployment(groupName, serviceName); revertible == nil || revertible.Number != 1 {
			t.Errorf("a rollback would undo %+v", revertible)
		}
	})
}

func TestHotStandbyThatFailsAfterASyncGetsItsFilesBack(t *testing.T) {
	for _, v := range []version{brokenWAR, badEdit, probeBroken} {
		d := newDeploymentTest(t, setup{standby: cluster.StandbyHot, reports: reportsDecide})
		d.sync("n1", "n2", v)
		d.expect(cluster.DeploymentRolledBack, oldVersion)
		if d.moves != 0 {
			t.Errorf("%s: the group has moved", v)
		}
	}
}

func TestSyncToTheOwnerMovesTheGroupFirst(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		d := newDeploymentTest(t, s)
		d.files["n2"] = goodVersion
		d.sync("n2", "n1", goodVersion)
		d.expect(cluster.DeploymentSucceeded, goodVersion)
		if d.moves != 1 {
			t.Errorf("the group has moved %d times", d.moves)
		}
	})
}

func TestSuspendedStandbyStaysSuspendedAfterASync(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		for _, admin := range []cluster.Admin{cluster.AdminPaused, cluster.AdminDrain} {
			d := newDeploymentTest(t, s)
			d.commit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: "n2", Admin: admin}, At: d.clock()})
			d.runUntil(d.now + time.Minute)
			d.sync("n1", "n2", goodVersion)
			d.runUntil(d.now + 5*time.Minute)
			if got := d.state.Nodes["n2"].Admin; d.state.Rolling != nil || d.files["n2"] != goodVersion || got != admin {
				t.Errorf("the standby is %s instead of %s, and has version %d. The run: %+v", got, admin, d.files["n2"], d.state.Rolling)
			}
		}
	})
}
