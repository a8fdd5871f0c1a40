package admin

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/manage/api"
)

// planSyncOf returns the plan for copying from member a to member b.
func planSyncOf(req api.SyncRequest, differences ...drift.Difference) *syncPlan {
	p := &syncPlan{req: req, source: "a"}
	var offered []deploy.SyncedFile
	for _, d := range differences {
		d.Owner, d.Node, d.ID.Name = "a", "b", d.File
		p.differences, offered = append(p.differences, d), append(offered, deploy.SyncedFile{ID: d.ID, Path: d.File})
	}
	p.assignFiles(offered)
	return p
}

func TestSyncReplacesNewerFilesOnlyWithFrom(t *testing.T) {
	var all []drift.Difference
	for _, state := range []drift.State{drift.Behind, drift.Ahead, drift.Undecided, drift.Diverged, drift.Expired, drift.Inherited} {
		all = append(all, drift.Difference{File: string(state), State: state})
	}
	for from, want := range map[string]string{"": "behind undecided expired inherited", "a": "behind ahead undecided diverged expired inherited"} {
		d := planSyncOf(api.SyncRequest{From: from}, all...).buildDeployment(nil)
		if got := strings.Join(d.FileNames(), " "); got != want {
			t.Errorf("with --from %q, the sync copies %s, want %s", from, got, want)
		}
	}

	_, err := planSyncOf(api.SyncRequest{Paths: []string{"/etc"}}, all[1]).explainNothingToCopy()
	if err == nil || !strings.Contains(api.AsError(err).Hint, "`hactl sync --from b /etc`") {
		t.Errorf("the only difference is a newer file: %+v", err)
	}
}

func TestSyncNamesAMemberThatIsDown(t *testing.T) {
	nodes := []api.NodeStatus{{Name: "a", State: api.NodeUp}, {Name: "b", State: api.NodeDown}}
	if err := checkMembersAreUp(nodes, []string{"a", "b"}); err == nil || !strings.Contains(err.Error(), "b is down") {
		t.Errorf("a member is down: %v", err)
	}
	if err := checkMembersAreUp(nodes, []string{"a"}); err != nil {
		t.Errorf("a node outside the group is down: %v", err)
	}
}

func TestSyncWarnsBeforeItReplacesAMembersOwnKey(t *testing.T) {
	for _, from := range []string{"", "a"} {
		p := planSyncOf(api.SyncRequest{From: from}, drift.Difference{File: "key.pem", State: drift.Inherited})
		if len(p.warnings) != 1 || !strings.Contains(p.warnings[0], "key.pem") {
			t.Errorf("with --from %q, the warnings are %q", from, p.warnings)
		}
	}
}

func TestSyncNamesWhatDiffersBesidePerNodeValues(t *testing.T) {
	p := planSyncOf(api.SyncRequest{From: "a"}, drift.Difference{File: "server.xml", State: drift.Behind, Key: "@port", HasPerNodeValues: true})
	if _, err := p.explainNothingToCopy(); len(p.receivers) > 0 || err == nil || !strings.Contains(err.Error(), "@port") {
		t.Errorf("%d receivers, %v", len(p.receivers), err)
	}
}

func TestSyncStopsOnlyTheServicesThatMayReadTheFiles(t *testing.T) {
	certificate := drift.Difference{File: "/live/fullchain.pem", State: drift.Behind, ID: drift.FileID{Resource: "apache"}}
	for listed, want := range map[string][]string{"/live/cert.pem": {"apache"}, "/etc/shop.conf": {"tomcat", "apache"}} {
		p := planSyncOf(api.SyncRequest{}, certificate, drift.Difference{File: listed, State: drift.Behind})
		if got := p.buildDeployment([]string{"tomcat", "apache"}).Sync.Resources; !slices.Equal(got, want) {
			t.Errorf("with %s, the sync stops %v, want %v", listed, got, want)
		}
	}
}

func TestSyncDoesNotMoveAwayFromOtherNewerFiles(t *testing.T) {
	for _, allowOlder := range []bool{false, true} {
		p := planSyncOf(api.SyncRequest{From: "a", AllowOlder: allowOlder}, drift.Difference{File: "shop.war", State: drift.Ahead})
		if err := p.checkMoveFrom("b"); err != nil {
			t.Errorf("the sync replaces the only newer file: %v", err)
		}

		p.differences = append(p.differences, drift.Difference{Node: "b", File: "web.xml", State: drift.Ahead})
		if err := p.checkMoveFrom("b"); (err == nil) != allowOlder {
			t.Errorf("with allow-older %v: %v", allowOlder, err)
		}
	}
}
