package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestProtectGivesOnlyAdviceThatApplies(t *testing.T) {
	const refusal, details, failure, move = "is refused", "hactl config drift", "not compared", "hactl switchover"
	const syncAll, syncOne = "`hactl sync --group tomcat10`", "`hactl sync --from n1 /etc/shop.xml`"
	for name, c := range map[string]struct {
		found drift.Difference
		want  []string
	}{
		"setting":       {drift.Difference{Kind: drift.Changed, State: drift.Undecided, Owner: "n1"}, []string{refusal, details, syncOne}},
		"default":       {drift.Difference{Kind: drift.Changed, State: drift.Behind}, []string{refusal, details, syncAll}},
		"package":       {drift.Difference{Kind: drift.Changed, State: drift.Packaged}, []string{details}},
		"another group": {drift.Difference{Group: "web", Kind: drift.Changed, State: drift.Behind}, []string{move}},
		"no result":     {drift.Difference{Kind: drift.NotCompared}, []string{failure, details}},
	} {
		c.found.Group, c.found.File = cmp.Or(c.found.Group, "tomcat10"), cmp.Or(c.found.File, "/etc/shop.xml")
		f := &fixture{sock: apitest.Serve(t, newProtectBackend(), api.Options{Node: "n1",
			Drift: func(context.Context) drift.Report { return drift.Report{Differences: []drift.Difference{c.found}} }})}
		if code := runProtect(t, f, "yes", "tomcat10", "--address", "10.0.0.5/24"); code != exitOK {
			t.Fatalf("%s: exit code %d: %s", name, code, f.Err)
		}

		_, out, _ := strings.Cut(f.Out.String(), "Clients can connect")
		for _, phrase := range []string{refusal, details, failure, move, syncAll, syncOne} {
			if strings.Contains(out, phrase) != slices.Contains(c.want, phrase) {
				t.Errorf("%s: the advice %q is wrong or missing in:\n%s", name, phrase, out)
			}
		}
	}
}

func TestProtectSyncsOnlyTheWARFileThatNeedsUnpacking(t *testing.T) {
	backend, synced := newProtectBackend(), make(chan []string, 1)
	apply := backend.OnWrite
	d := cluster.Deployment{Number: 1, Upload: "0123456789abcdef", Sync: &cluster.Sync{From: "n1"}, Result: cluster.DeploymentSucceeded}
	backend.OnWrite = func(b *apitest.Backend, r api.Request) (api.Reply, error) {
		req, isSync := r.(api.SyncRequest)
		if !isSync {
			return apply(b, r)
		}
		if !req.DryRun {
			synced <- req.Paths
		}
		return api.Reply{Deployment: &d, Unchanged: req.SkipNewer}, nil
	}
	compare := func(context.Context) drift.Report {
		return drift.Report{Differences: []drift.Difference{
			{Group: "tomcat10", File: "/ROOT.war", ID: drift.FileID{Name: "/ROOT.war"}, Kind: drift.NotUnpacked},
			{Group: "tomcat10", File: "/server.xml", ID: drift.FileID{Name: "/server.xml"}, Kind: drift.Changed, State: drift.Behind}}}
	}

	f := &fixture{sock: apitest.Serve(t, backend, api.Options{Node: "n1", Drift: compare,
		Deployments: func() []cluster.Deployment { return []cluster.Deployment{d} }})}
	code := runProtect(t, f, "yes", "tomcat10", "--address", "10.0.0.5/24")
	if code != exitOK || len(synced) != 1 || !slices.Equal(<-synced, []string{"/ROOT.war"}) || strings.Contains(f.Out.String(), "ROOT.war") {
		t.Errorf("exit code %d:\n%s%s", code, f.Out, f.Err)
	}
}
