package longrun

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// deploymentTest is a pair on which a test starts deployments.
type deploymentTest struct {
	*pair
	t     *testing.T
	trace strings.Builder
}

func newDeploymentTest(t *testing.T, s setup) *deploymentTest {
	d := &deploymentTest{t: t}
	d.pair = newPair(scenario{setup: s}, Options{Trace: &d.trace})
	d.runUntil(warmUp + time.Second)
	for _, n := range d.members {
		d.poll(250*time.Millisecond, func() bool {
			if n.process != nil && d.files[n.name] == halfInstalled {
				t.Fatalf("Tomcat runs with incomplete files on %s", n.name)
			}
			return false
		})
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.trace.String())
		}
	})
	return d
}

func (d *deploymentTest) deploy(v version, options cluster.Deployment) {
	d.t.Helper()
	if refusal := d.startDeployment(v, options); !refusal.IsZero() {
		d.t.Fatal(refusal)
	}
}

// finish waits for the end of the deployment, checks that it has left nothing behind, and returns its result.
func (d *deploymentTest) finish() cluster.DeploymentResult {
	d.t.Helper()
	for deadline := d.now + 10*time.Minute; d.state.Rolling != nil; d.runUntil(d.now + time.Second) {
		if d.now > deadline {
			d.t.Fatalf("the deployment has not ended: %+v", d.state.Rolling.Turns)
		}
	}
	for _, n := range d.members {
		if d.state.Nodes[n.name].Admin != cluster.AdminUp || d.group().IsResourceOffline(serviceName, n.name) {
			d.t.Errorf("%s is out of service", n.name)
		}
	}
	return d.state.LatestDeployment(groupName).Result
}

// expect checks the result, that both members have a version, and that users are served if that version works.
func (d *deploymentTest) expect(result cluster.DeploymentResult, v version) {
	d.t.Helper()
	if got := d.finish(); got != result || d.files["n1"] != v || d.files["n2"] != v {
		d.t.Errorf("result %s with versions %d and %d, want %s with %d", got, d.files["n1"], d.files["n2"], result, v)
	}
	if v >= faultKinds && !d.group().Offline && d.users.share < 1 {
		d.t.Error("users are not served")
	}
}

func forEachStandby(t *testing.T, test func(*testing.T, setup)) {
	for _, standby := range []cluster.Standby{cluster.StandbyCold, cluster.StandbyHot} {
		t.Run(string(standby), func(t *testing.T) { test(t, setup{standby: standby, reports: reportsDecide}) })
	}
}

func TestDeploymentMovesOnceAndCanBeReverted(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		d := newDeploymentTest(t, s)
		d.deploy(goodVersion, cluster.Deployment{})
		d.expect(cluster.DeploymentSucceeded, goodVersion)
		limit := map[cluster.Standby]float64{cluster.StandbyCold: 45, cluster.StandbyHot: 0.1}[s.standby]
		if d.moves != 1 || d.users.lost.Seconds > limit {
			t.Errorf("%d moves, %.1f s lost", d.moves, d.users.lost.Seconds)
		}

		d.deploy(goodVersion, cluster.Deployment{Reverts: true})
		d.expect(cluster.DeploymentSucceeded, oldVersion)
		if d.state.RevertibleDeployment(groupName, serviceName) != nil {
			t.Error("the deployment can be reverted twice")
		}
	})
}

func TestBrokenDeploymentNeverReachesTheLastMember(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		for _, v := range []version{brokenWAR, badEdit, probeBroken, reportsBroken} {
			for _, s.reports = range []reportsMode{reportsDecide, reportsOnlyAlert, noReports} {
				if v == reportsBroken && s.reports == noReports {
					continue
				}
				t.Run(v.String(), func(t *testing.T) {
					d := newDeploymentTest(t, s)
					d.deploy(v, cluster.Deployment{})
					d.expect(cluster.DeploymentRolledBack, oldVersion)
					if strings.Contains(d.trace.String(), "files on n1") || s.standby == cluster.StandbyHot && d.users.lost != (Loss{}) {
						t.Errorf("the owner was changed, or users have lost %+v", d.users.lost)
					}

					d.deploy(goodVersion, cluster.Deployment{})
					d.expect(cluster.DeploymentSucceeded, goodVersion)
				})
			}
		}
	})
}

func TestDeploymentThatDoesNotRepairTheServiceFails(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		s.reports = noReports
		d := newDeploymentTest(t, s)
		for _, n := range d.members {
			n.beginFault(probeBroken)
		}
		d.runUntil(d.now + time.Minute)
		d.deploy(goodVersion, cluster.Deployment{})
		d.expect(cluster.DeploymentRolledBack, oldVersion)
	})
}

func TestDeploymentIsUncheckedOnlyIfTheGroupWasOffline(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		d := newDeploymentTest(t, s)
		d.deploy(brokenWAR, cluster.Deployment{})
		d.runUntil(d.now + 10*time.Second)
		d.submit(cluster.SetGroupAdmin{Group: groupName, Offline: true})
		d.expect(cluster.DeploymentRolledBack, oldVersion)

		d.deploy(goodVersion, cluster.Deployment{})
		d.expect(cluster.DeploymentSucceeded, goodVersion)
	})
}

func TestFailedInstallationIsRolledBack(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		for _, member := range []string{"n1", "n2"} {
			d := newDeploymentTest(t, s)
			d.diskFull = member
			d.deploy(goodVersion, cluster.Deployment{})
			d.expect(cluster.DeploymentRolledBack, oldVersion)
		}
	})
}

// The previous version must not start with a migrated database. A later deployment repairs the group while it is down.
func TestDeploymentWithoutRollback(t *testing.T) {
	d := newDeploymentTest(t, setup{standby: cluster.StandbyCold})
	d.deploy(brokenWAR, cluster.Deployment{NoRollback: true})
	original := d.members[0].process
	d.poll(100*time.Millisecond, func() bool {
		if p := d.members[0].process; p != nil && p != original && d.files["n1"] == oldVersion {
			t.Fatal("the previous version was started")
		}
		return false
	})
	d.expect(cluster.DeploymentFailed, brokenWAR)

	d.runUntil(d.now + 5*time.Minute)
	d.deploy(goodVersion, cluster.Deployment{})
	d.expect(cluster.DeploymentSucceeded, goodVersion)
}

// The deployment continues on the remaining member, so the group needs no administrator.
func TestPowerCutAfterMigrationNeverStartsThePreviousVersion(t *testing.T) {
	d := newDeploymentTest(t, setup{standby: cluster.StandbyCold})
	d.deploy(goodVersion, cluster.Deployment{NoRollback: true, Migration: &cluster.Migration{}})
	for deadline := d.now + 10*time.Minute; d.members[1].process == nil; d.runUntil(d.now + 100*time.Millisecond) {
		if d.now > deadline {
			t.Fatal("the new version was not started")
		}
	}

	d.members[1].powerOff()
	d.poll(100*time.Millisecond, func() bool {
		if d.members[0].process != nil && d.files["n1"] == oldVersion {
			t.Fatal("the previous version was started")
		}
		return false
	})
	d.runUntil(d.now + 5*time.Minute)
	if d.users.share < 1 {
		t.Error("the remaining member does not serve users")
	}
}

// atEveryMoment runs a test for each command that an undisturbed deployment commits, and for every tenth second.
func atEveryMoment(t *testing.T, s setup, v version, test func(*deploymentTest)) {
	undisturbed := newDeploymentTest(t, s)
	undisturbed.deploy(v, cluster.Deployment{})
	var previous time.Duration
	for seq := uint64(0); undisturbed.state.Rolling != nil; undisturbed.runUntil(undisturbed.now + commitTime) {
		if seq == undisturbed.state.Seq && undisturbed.now < previous+10*time.Second {
			continue
		}
		seq, previous = undisturbed.state.Seq, undisturbed.now
		if passed := t.Run(fmt.Sprint(previous), func(t *testing.T) {
			d := newDeploymentTest(t, s)
			d.deploy(v, cluster.Deployment{})
			d.runUntil(previous)
			test(d)
		}); !passed {
			return
		}
	}
}

func TestCanceledDeploymentIsRolledBack(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		atEveryMoment(t, s, goodVersion, func(d *deploymentTest) {
			d.submit(cluster.EndRollingRun{})
			d.expect(cluster.DeploymentRolledBack, oldVersion)
		})
	})
}

// The remaining member must serve users while the other one is off, even if it has just got a broken version.
func TestPowerCutAtEveryStepOfDeployment(t *testing.T) {
	forEachStandby(t, func(t *testing.T, s setup) {
		s.reports = noReports
		for _, v := range []version{goodVersion, brokenWAR, probeBroken} {
			for member := range 2 {
				t.Run(fmt.Sprintf("version %d, n%d", v, member+1), func(t *testing.T) {
					atEveryMoment(t, s, v, func(d *deploymentTest) {
						d.members[member].powerOff()
						d.runUntil(d.now + 5*time.Minute)
						if d.users.share < 1 {
							d.t.Error("the remaining member does not serve users")
						}

						d.members[member].boot()
						if v == goodVersion {
							d.expect(cluster.DeploymentSucceeded, v)
						} else {
							d.expect(cluster.DeploymentRolledBack, oldVersion)
						}
					})
				})
			}
		}
	})
}
