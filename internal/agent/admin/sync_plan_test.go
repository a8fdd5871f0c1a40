package admin

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// planSyncOf returns the plan for copying from member a to member b.
func planSyncOf(req api.SyncRequest, differences ...drift.Difference) *syncPlan {
	p := &syncPlan{req: req, source: "a", owner: "a"}
	var offered []deploy.SyncedFile
	for _, d := range differences {
		d.Group, d.Owner, d.Node, d.ID.Name = "web", "a", "b", d.File
		p.differences, offered = append(p.differences, d), append(offered, deploy.SyncedFile{ID: d.ID, Path: d.File, Stamp: "1", Size: 1,
			IsRemoved: d.Kind == drift.Extra, SelectedBy: []int{0}})
	}
	p.assignFiles(offered)
	return p
}

func TestSyncReplacesNewerFilesOnlyWithFrom(t *testing.T) {
	var all []drift.Difference
	for _, state := range []drift.State{drift.Behind, drift.Ahead, drift.Undecided, drift.Diverged, drift.Expired, drift.Inherited} {
		all = append(all, drift.Difference{File: "/" + string(state), State: state})
	}
	for from, want := range map[string]string{"": "behind undecided expired inherited", "a": "behind ahead undecided diverged expired inherited"} {
		d := planSyncOf(api.SyncRequest{From: from, Paths: []string{"/"}}, all...).buildDeployment(nil)
		if got := strings.Join(d.FileNames(), " "); got != want {
			t.Errorf("with --from %q, the sync copies %s, want %s", from, got, want)
		}
	}

	_, err := planSyncOf(api.SyncRequest{Paths: []string{"/etc"}}, all[1]).explainNothingToCopy()
	if err == nil || !strings.Contains(api.AsError(err).Hint, "`hactl sync --from b /ahead`") {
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

func listCopied(p *syncPlan) string {
	d := p.buildDeployment(nil)
	return strings.Join(d.FileNames(), " ")
}

func TestSyncWithoutAPathLeavesWhatMayDifferOnPurpose(t *testing.T) {
	for _, from := range []string{"", "a"} {
		for _, own := range []drift.Difference{{State: drift.Inherited}, {State: drift.Undecided}, {State: drift.Diverged},
			{State: drift.Behind, HasAlwaysDiffered: true}, {State: drift.Undecided, Kind: drift.Extra}} {
			own.File = "/node.p12"
			p := planSyncOf(api.SyncRequest{From: from}, own, drift.Difference{File: "/changed.xml", State: drift.Behind},
				drift.Difference{File: "/new.xml", State: drift.Undecided, Kind: drift.Missing})
			if got := listCopied(p); got != "changed.xml new.xml" {
				t.Errorf("%s with --from %q: the sync copies %s", own.State, from, got)
			}

			advice := []string{strings.Join(p.listWarnings(), " ")}
			_, err := planSyncOf(api.SyncRequest{From: from}, own).explainNothingToCopy()
			if (err != nil) != own.State.BlocksMove() {
				t.Errorf("%s: the sync of only that file returns %v", own.State, err)
			}
			if err != nil {
				advice = append(advice, api.AsError(err).Hint)
			}
			command := "`hactl sync --from a /node.p12`"
			if own.Kind == drift.Extra { // That command would remove the only copy.
				command = "`hactl sync --from b /node.p12`"
			}
			for _, text := range advice {
				if !strings.Contains(text, command) || !strings.Contains(text, "`hactl group exclude web /node.p12`") {
					t.Errorf("%s: the advice is %q", own.State, text)
				}
			}
		}
	}
}

func TestSyncCopiesAKeyOnlyWithItsCompanions(t *testing.T) {
	changed := func(file, key string) drift.Difference {
		return drift.Difference{File: file, Key: key, State: drift.Behind}
	}
	own := func(file string) drift.Difference { return drift.Difference{File: file, State: drift.Inherited} }
	ofApache := func(d drift.Difference) drift.Difference {
		d.ID.Resource = "apache"
		return d
	}
	for _, c := range []struct {
		all            []drift.Difference
		copied, remedy string
	}{
		{[]drift.Difference{changed("/certs/shop.crt", ""), own("/private/shop.key"), changed("/a.xml", "")}, "a.xml", "/certs/shop.crt /private/shop.key"},
		{[]drift.Difference{ofApache(changed("/certs/shop.crt", "")), ofApache(own("/private/tls.key"))}, "", "/certs/shop.crt /private/tls.key"},
		{[]drift.Difference{changed("/shop/ldap-ca.crt", ""), own("/shop/node.key")}, "ldap-ca.crt", ""},
		{[]drift.Difference{changed("/shop/shop.properties", "saml.keystore.password"), own("/tomcat/node.p12")}, "shop.properties", ""},
		{[]drift.Difference{changed("/live/privkey.pem", ""), changed("/live/cert.pem", ""), own("/live/fullchain.pem")}, "",
			"/live/privkey.pem /live/cert.pem /live/fullchain.pem"},
		{[]drift.Difference{changed("/server.xml", "/@port"), changed("/server.xml", "/@keystorePass"), own("/site.p12")}, "", "/server.xml /site.p12"},
		{[]drift.Difference{ofApache(drift.Difference{File: "/bin/setenv.sh", Key: "line 1", State: drift.Behind, HasOtherKeyPassword: true}),
			ofApache(own("/conf/site.p12"))}, "", "/bin/setenv.sh /conf/site.p12"},
		{[]drift.Difference{changed("/a.crt", ""), changed("/a.key", ""), own("/b.crt"), own("/b.key")}, "a.crt a.key", ""},
		{[]drift.Difference{changed("/server.xml", "/@port"), changed("/site.p12", ""), own("/node.p12")}, "server.xml site.p12", ""},
	} {
		p := planSyncOf(api.SyncRequest{}, c.all...)
		if got := listCopied(p); got != c.copied {
			t.Errorf("the sync copies %q, want %q", got, c.copied)
		}
		if (p.remedy == "") != (c.remedy == "") || c.remedy != "" && !strings.Contains(p.remedy, "`hactl sync --from a "+c.remedy+"`") {
			t.Errorf("the remedy is %q, want one for %q", p.remedy, c.remedy)
		}
	}
}

func TestSyncRefusesADamagedSource(t *testing.T) {
	for _, c := range []struct {
		file                 deploy.SyncedFile
		kind                 drift.Kind
		wasBroken, isRefused bool
	}{
		{deploy.SyncedFile{Path: "/site.p12"}, drift.Changed, false, true},
		{deploy.SyncedFile{Path: "/site.p12", Size: 1}, drift.Changed, false, false},
		{deploy.SyncedFile{Path: "/server.xml", IsRemoved: true, IsNeeded: true}, drift.Extra, false, true},
		{deploy.SyncedFile{Path: "/old.p12", IsRemoved: true}, drift.Extra, false, false},
		{deploy.SyncedFile{Path: "/empty.properties"}, drift.Changed, false, false},
		{deploy.SyncedFile{Path: "/server.xml", IsBrokenXML: true}, drift.Changed, false, true},
		{deploy.SyncedFile{Path: "/template.xml", IsBrokenXML: true}, drift.Changed, true, false},
		{deploy.SyncedFile{Path: "/template.xml", IsBrokenXML: true}, drift.Missing, false, false},
	} {
		c.file.ID.Name, c.file.Stamp = c.file.Path, "1"
		p := planSyncOf(api.SyncRequest{}, drift.Difference{File: c.file.Path, Kind: c.kind, State: drift.Behind})
		if err := p.checkDamage([]deploy.SyncedFile{c.file}, func(string, drift.FileID) bool { return c.wasBroken }); (err != nil) != c.isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestSyncPlanNamesFilesOfTheServiceAndTheKeptFiles(t *testing.T) {
	p := planSyncOf(api.SyncRequest{}, drift.Difference{File: "/of-root.xml", State: drift.Behind}, drift.Difference{File: "/x.jsp", State: drift.Behind})
	r := p.receivers[0]
	r.files[1].ChangeableBy = "tomcat"
	r.check.KeptDir, r.check.Details = "/removed/preview", []deploy.Detail{{KeepsFiles: true}}

	effects := strings.Join(p.describe(cluster.State{}, cluster.Deployment{Upload: "id", Sync: &cluster.Sync{}}).Effects, " ")
	if !strings.Contains(effects, "/x.jsp") || strings.Contains(effects, "/of-root.xml") || !strings.Contains(effects, "/removed/id") {
		t.Errorf("the plan is %q", effects)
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

func TestSyncLeavesThePasswordOfAnExcludedKeystore(t *testing.T) {
	for key, isCopied := range map[string]bool{"/@port": true, "/@certificateKeystorePassword": false} {
		d := drift.Difference{Node: "b", File: "/conf/server.xml", Key: key, State: drift.Behind}
		p := &syncPlan{source: "a", differences: []drift.Difference{d}, excluded: []string{"/etc/ssl/node.p12"}}
		p.assignFiles([]deploy.SyncedFile{{Path: d.File}})
		if got := len(p.receivers) > 0; got != isCopied {
			t.Errorf("with a change of %s, the file is copied: %v", key, got)
		}
	}
}

func TestSyncCopiesOnlyKeysToAnotherMajorVersionOfTomcat(t *testing.T) {
	for _, c := range []struct {
		program, version, file string
		isRefused              bool
	}{
		{"Tomcat of web", "9.0.43.0", "/webapps/shop.war", true},
		{"Tomcat of web", "11.0.22.0", "/conf/server.xml", true},
		{"Tomcat of web", "9.0.43.0", "/conf/cert.pem", false},
		{"Tomcat of web", "10.1.6.0", "/webapps/shop.war", false},
		{"Java of web", "8.0.1", "/webapps/shop.war", false},
	} {
		p := planSyncOf(api.SyncRequest{}, drift.Difference{File: c.file, State: drift.Behind})
		p.versions = []drift.Difference{{Kind: drift.Version, File: c.program, Owner: "a", OwnerValue: "10.1.60.0", Node: "b", NodeValue: c.version}}
		if err := p.checkVersions(); (err != nil) != c.isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestSyncLeavesThePasswordOfAnExcludedKeystoreInTheEnvironment(t *testing.T) {
	for _, file := range []string{"/bin/setenv.sh", "/etc/default/tomcat10", "/etc/systemd/system/tomcat10.service.d/override.conf"} {
		d := drift.Difference{Node: "b", File: file, Key: "line 1", State: drift.Behind, HasOtherKeyPassword: true}
		p := &syncPlan{source: "a", differences: []drift.Difference{d}, excluded: []string{"/etc/ssl/node.p12"}}
		if p.assignFiles([]deploy.SyncedFile{{Path: d.File}}); len(p.receivers) > 0 {
			t.Errorf("%s is copied", file)
		}
	}
}

func TestSyncRemovesNothingBelowAMountThatTheSourceLacks(t *testing.T) {
	upload := func(name string) drift.Difference {
		return drift.Difference{File: "/www/uploads/" + name, Kind: drift.Extra, State: drift.Behind, MissingMount: "/www/uploads"}
	}
	for _, req := range []api.SyncRequest{{}, {From: "a", Paths: []string{"/www"}}} {
		if got := listCopied(planSyncOf(req, upload("1"), drift.Difference{File: "/www/old.html", Kind: drift.Extra, State: drift.Behind})); got != "old.html" {
			t.Errorf("%+v: the sync removes %s", req, got)
		}
		shadowed := upload("2")
		shadowed.Kind = drift.Changed
		_, err := planSyncOf(req, upload("1"), shadowed).explainNothingToCopy()
		if err == nil || !strings.Contains(api.AsError(err).Hint, "mount /www/uploads on a") {
			t.Errorf("%+v: %+v", req, err)
		}
	}
}

func TestSyncOfAPathFailsIfNothingOfItIsCopied(t *testing.T) {
	for _, d := range []drift.Difference{{State: drift.Inherited, HasPerNodeValues: true}, {Kind: drift.Unreadable}} {
		d.File = "/server.xml"
		if _, err := planSyncOf(api.SyncRequest{Paths: []string{d.File}}, d).explainNothingToCopy(); err == nil {
			t.Errorf("%+v: the sync succeeds", d)
		}
	}

	p := planSyncOf(api.SyncRequest{Paths: []string{"/newer.xml", "/older.xml", "/equal.xml"}})
	for i, state := range []drift.State{drift.Ahead, drift.Behind} {
		id := drift.FileID{Name: p.req.Paths[i]}
		p.differences = append(p.differences, drift.Difference{Node: "b", ID: id, State: state})
		p.offered = append(p.offered, deploy.SyncedFile{ID: id, SelectedBy: []int{i}})
	}
	p.assignFiles(p.offered)
	if got := p.listUncopiedPaths(); !slices.Equal(got, []string{"/newer.xml"}) {
		t.Errorf("nothing is copied of %q", got)
	}
}

func TestSyncNamesTheFilesThatStillPreventAMove(t *testing.T) {
	p := planSyncOf(api.SyncRequest{SkipNewer: true}, drift.Difference{File: "/edited.xml", State: drift.Undecided},
		drift.Difference{File: "/node.key", State: drift.Inherited}, drift.Difference{File: "/newer.xml", State: drift.Ahead})
	if reply, err := p.explainNothingToCopy(); err != nil || !slices.Equal(reply.BlockingFiles, []string{"/edited.xml"}) {
		t.Errorf("got %+v, %v", reply, err)
	}
}

func TestSyncNamesAllDamagedFiles(t *testing.T) {
	p := planSyncOf(api.SyncRequest{}, drift.Difference{File: "/a.xml", Kind: drift.Changed, State: drift.Behind},
		drift.Difference{File: "/b.xml", Kind: drift.Changed, State: drift.Behind})
	p.offered[0].IsBrokenXML, p.offered[1].IsBrokenXML = true, true
	err := p.checkDamage(p.offered, func(string, drift.FileID) bool { return false })
	if err == nil || !strings.Contains(api.AsError(err).Hint, "`hactl sync --from b /a.xml /b.xml`") {
		t.Errorf("got %+v", err)
	}
}
