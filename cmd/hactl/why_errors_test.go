package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// readOnlyDatabase is the diagnostics of a service that passes its probes.
type readOnlyDatabase struct{ api.Diagnostics }

func (readOnlyDatabase) Excerpts(context.Context, string) []api.Excerpt { return nil }

func (readOnlyDatabase) RecentErrors(context.Context, string) []api.Excerpt {
	return []api.Excerpt{{Nodes: []string{"n1"}, Resource: "tomcat", Service: "Tomcat", Kind: api.ExcerptErrors, Time: noon,
		Lines: []string{"cannot execute INSERT in a read-only transaction"}}}
}

func TestWhyShowsErrorsThatNoProbeDetectsInPlaceOfAnOldOutage(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		ended := incident.Incident{Condition: incident.New(catalog.GroupDown, incident.Subject{Group: "web"}), End: s.At.Add(-20 * time.Minute)}
		ended.Since, ended.Cause = ended.End.Add(-time.Minute), catalog.Quote("the earlier cause")
		s.Groups[0].LastOutage, s.Groups[0].CheckedPages = new(ended.Describe(s.At, nil)), []string{"/shop/"}
	})
	f := &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1", Memory: readOnlyDatabase{}})}
	f.hactl(testContext(t), "why")

	got := f.Out.String()
	for _, want := range []string{"/shop/", "read-only transaction", "hactl resource restart web/tomcat", "--long"} {
		if !strings.Contains(got, want) || strings.Contains(got, "the earlier cause") {
			t.Errorf("want %q, and not the earlier cause:\n%s", want, got)
		}
	}
}

func TestWhyOffersTheRollbackOfARecentDeployment(t *testing.T) {
	w := healthyBackend()
	var now time.Time
	w.Update(func(s *api.Status) { now = s.At })
	deployments := func() []cluster.Deployment {
		return []cluster.Deployment{{Number: 1, Group: "web", Resource: "tomcat", Files: []cluster.DeployedFile{{Name: "shop.war"}},
			Until: now.Add(-time.Minute), Result: cluster.DeploymentSucceeded}}
	}
	f := &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1", Memory: readOnlyDatabase{}, Deployments: deployments})}
	f.hactl(testContext(t), "why")

	if got := f.Out.String(); !strings.Contains(got, "hactl deploy --rollback") || strings.Contains(got, "resource restart") {
		t.Errorf("want the rollback instead of a restart:\n%s", got)
	}
}

func TestWhyAdvisesNoRestartBesideAnIncident(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		open := incident.Incident{Condition: incident.New(catalog.FilesDiffer, incident.Subject{Group: "web", Node: "n2"})}
		s.Incidents = []incident.Description{open.Describe(s.At, nil)}
	})
	f := &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1", Memory: readOnlyDatabase{}})}
	f.hactl(testContext(t), "why")

	if got := f.Out.String(); !strings.Contains(got, "read-only transaction") || strings.Contains(got, "resource restart") {
		t.Errorf("want the errors without a restart:\n%s", got)
	}
}
