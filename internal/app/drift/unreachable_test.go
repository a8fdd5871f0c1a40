package drift

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// lockOut starts Tomcat with a setting that only the other nodes notice, and lets ten minutes pass.
func lockOut(t *testing.T) *servingPair {
	p := newServingPair(t)
	p.n1.write(t, testSettings, "a=localhost")
	p.startTomcat(p.n1, tomcatWorks)
	p.n1.state.Incidents.Open = []incident.Incident{{Condition: incident.New(catalog.GroupUnreachable, incident.Subject{Group: "idm"})}}
	p.report(p.n1, tomcatWorks)
	p.wait(10 * time.Minute)
	return p
}

func TestUnreachableGroupNeitherProvesNorFailsAFile(t *testing.T) {
	p := lockOut(t)
	expectOutcome := func(want cluster.Outcome) {
		t.Helper()
		if got := p.syncAdvice().Change.Outcome; got != want {
			t.Errorf("the outcome is %s, want %s", got, want)
		}
	}
	expectOutcome(cluster.OutcomeLoaded)
	p.expectAdvice(cluster.DirectionUndo, true)
	p.expectSyncAccepted()

	// Only the nodes were locked out, and an administrator has admitted them.
	p.n1.state.Incidents.Open = nil
	p.report(p.n1, tomcatWorks)
	expectOutcome(cluster.OutcomeLoaded)
	p.expectAdvice(cluster.DirectionCopy, false)
	p.wait(2 * time.Minute)
	expectOutcome(cluster.OutcomeWorked)
}

func TestFileOfAnUnreachableGroupIsNotCopiedAfterTheFailover(t *testing.T) {
	p := lockOut(t)
	p.n1.state.Incidents.Open = nil
	p.failOver(cluster.FailedProbes)
	p.expectAdvice(cluster.DirectionDoNotCopy, false)
}
