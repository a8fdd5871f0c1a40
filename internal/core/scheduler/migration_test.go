package scheduler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func shopVersion(version string) []cluster.Archive {
	return []cluster.Archive{{ContextPath: "/shop", SHA256: version}}
}

func deploymentOfVersion(version string) cluster.Deployment {
	return cluster.Deployment{Group: "web", Resource: "tomcat", Upload: version, Result: cluster.DeploymentSucceeded,
		Files: []cluster.DeployedFile{{Name: "shop.war", SHA256: version}}}
}

// newMigratedFixture returns a pair to which v0 was deployed, v1 was copied, and v2 was deployed with --no-rollback.
// The standby n2 has then been reverted to v1.
func newMigratedFixture(t *testing.T) *incidentFixture {
	fx := newIncidentFixture(t)
	fx.addDeployment(deploymentOfVersion("v0"))
	d := deploymentOfVersion("v2")
	d.Migration = fx.state.NewMigration(d, slices.Concat(shopVersion("v1"), shopVersion("v2")))
	fx.addDeployment(d)
	fx.setVersion("n1", "v2")
	fx.setVersion("n2", "v1")
	return fx
}

func (fx *incidentFixture) addDeployment(d cluster.Deployment) {
	fx.state.Deployments = append(fx.state.Deployments, d)
}

func (fx *incidentFixture) setVersion(node, version string) {
	fx.editReport(node, func(r *cluster.GroupReport) {
		r.Archives = cluster.ArchiveReport{IsChecked: true, Loaded: shopVersion(version)}
	})
}

func TestFailoverAfterMigration(t *testing.T) {
	rollBack := func(fx *incidentFixture, result cluster.DeploymentResult) {
		d := deploymentOfVersion("v2")
		d.Reverts, d.Result = true, result
		fx.addDeployment(d)
	}
	for name, c := range map[string]struct {
		set       func(fx *incidentFixture)
		failsOver bool
	}{
		"the replaced version":   {func(*incidentFixture) {}, false},
		"an earlier version":     {func(fx *incidentFixture) { fx.setVersion("n2", "v0") }, false},
		"not checked yet":        {func(fx *incidentFixture) { fx.setService("n2", upResource) }, false},
		"abandoned deployment":   {func(fx *incidentFixture) { fx.state.Deployments[1].Result = cluster.DeploymentFailed }, false},
		"two deployments missed": {func(fx *incidentFixture) { fx.addDeployment(deploymentOfVersion("v3")) }, false},
		"failed rollback":        {func(fx *incidentFixture) { rollBack(fx, cluster.DeploymentRolledBack) }, false},

		"repaired":                     {func(fx *incidentFixture) { fx.setVersion("n2", "v2") }, true},
		"an unknown version":           {func(fx *incidentFixture) { fx.setVersion("n2", "v3") }, true},
		"rollback":                     {func(fx *incidentFixture) { rollBack(fx, cluster.DeploymentSucceeded) }, true},
		"older version deployed again": {func(fx *incidentFixture) { fx.addDeployment(deploymentOfVersion("v1")) }, true},
		"older version on the owner":   {func(fx *incidentFixture) { fx.setVersion("n1", "v1") }, true},
		"override": {func(fx *incidentFixture) {
			fx.state = clustertest.Apply(t, fx.state, PlanMigrationOverride(fx.state, fx.view, fx.now, "web", "").Proposal)
		}, true},
	} {
		for failure, fail := range map[string]func(*incidentFixture){
			"lost":    func(fx *incidentFixture) { fx.setSilent("n1", time.Minute) },
			"crashed": func(fx *incidentFixture) { fx.setService("n1", restartingResource) },
		} {
			fx := newMigratedFixture(t)
			c.set(fx)
			for _, p := range fx.decide().Commands {
				fx.state = clustertest.Apply(t, fx.state, p)
			}

			fail(fx)
			if got := formatCommands(fx.decide()); strings.Contains(got, "n2") != c.failsOver {
				t.Errorf("%s, owner %s: commands %q", name, failure, got)
			}
		}
	}
}

func TestMissedMigrationAlertsBeforeTheOwnerFails(t *testing.T) {
	fx := newMigratedFixture(t)
	fx.run(time.Minute)
	open := fx.state.Incidents.Open
	if len(open) != 1 || open[0].Cause.Code != catalog.NodeMissedMigration || !open[0].Notified {
		t.Errorf("incidents: %+v", open)
	}
}

func TestOverrideKeepsAMigrationThatIsNoObstacle(t *testing.T) {
	fx := newMigratedFixture(t)
	fx.setVersion("n2", "v2")
	if override := PlanMigrationOverride(fx.state, fx.view, fx.now, "web", "n2"); override != nil {
		t.Errorf("got %+v", override)
	}
}

func TestMigrationRevealsOnlyTheChecksumsOfArchives(t *testing.T) {
	settings := deploymentOfVersion("secret")
	settings.Files[0].Name = "database.properties"
	s := cluster.State{Deployments: []cluster.Deployment{settings}}
	if m := s.NewMigration(deploymentOfVersion("v2"), shopVersion("v1")); !slices.Equal(m.Older, shopVersion("v1")) {
		t.Errorf("got %+v", m.Older)
	}
}
