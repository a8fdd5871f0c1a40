package drift

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

const testWAR = "webapps/idm.war"

// pair is two Tomcats in different directories. n1 owns the group.
type pair struct {
	*testing.T
	n1, n2 *node
}

func newTomcatPair(t *testing.T) pair {
	if runtime.GOOS == "windows" {
		t.Skip("installations are described only on Linux")
	}
	n1, n2 := newPair(t, Files{Except: []string{"idm.properties"}})
	for _, n := range []*node{n1, n2} {
		n.installed = []installation.Installation{{Resource: "tomcat", Kind: installation.Tomcat, Base: n.dir, Home: n.dir,
			Paths: []string{n.path("conf"), n.path("webapps/*.war")}, TLSFiles: []string{n.path("conf/key.pem")},
			AppBases: []installation.AppBase{{Dir: n.path("webapps")}}}}
	}
	return pair{t, n1, n2}
}

func (p pair) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// scan lets both members do what they do once a minute.
func (p pair) scan() {
	p.n1.detector.Scan(p.Context())
	p.n2.detector.Scan(p.Context())
}

// install writes a version of the WAR file with a fixed date, as `cp -p` does for a reproducible build.
func (p pair) install(version int, nodes ...*node) {
	for _, n := range nodes {
		n.write(p.T, testWAR, "PK\x00"+strings.Repeat("\x01", version))
		p.must(os.Chtimes(n.path(testWAR), time.Time{}, time.Unix(1, 0)))
	}
}

// snapshot returns a function that reverts the disk of a node and restarts its agent.
func (p pair) snapshot(n *node) (revert func()) {
	saved := p.TempDir()
	p.must(n.detector.saveHistory(false))
	p.must(os.CopyFS(saved, os.DirFS(n.dir)))
	return func() {
		p.must(os.RemoveAll(n.dir))
		p.must(os.CopyFS(n.dir, os.DirFS(saved)))
		n.start(p.T, cluster.State{})
	}
}

func (p pair) moveTo(n *node) {
	n.state.Groups["idm"] = cluster.GroupState{Owner: n.name, Epoch: n.state.Groups["idm"].Epoch + 1}
	p.n1.detector.Observe(n.state)
	p.n2.detector.Observe(n.state)
}

// startSync begins a sync of the WAR file from n1 to n2.
func (p pair) startSync() {
	source := *p.n1.state // The sync has no destinations on its source.
	p.n1.state = &source
	p.n2.state.Rolling = &cluster.RollingRun{Deployment: &cluster.Deployment{Upload: testWAR, Sync: &cluster.Sync{From: "n1"}}}
}

// expect checks the differences of n2 from n1, each as "FILE STATE".
func (p pair) expect(want ...string) {
	p.Helper()
	var got []string
	for _, d := range p.n2.detector.Compare(p.Context(), "idm", "n1").Differences {
		got = append(got, fmt.Sprint(filepath.Base(d.File), " ", d.State, d.Why))
	}
	if got = slices.Compact(got); !slices.Equal(got, want) {
		p.Errorf("differences = %q, want %q", got, want)
	}
}

func TestOrderOfChanges(t *testing.T) {
	for name, run := range map[string]func(pair){
		"changed on the owner a moment ago": func(p pair) {
			p.install(2, p.n1)
			p.expect("idm.war behind")
		},
		"changed on the standby first": func(p pair) {
			p.install(2, p.n2)
			p.expect("idm.war ahead")
		},
		"changed on one member after the other": func(p pair) {
			p.install(2, p.n1)
			p.scan()
			p.install(3, p.n2)
			p.expect("idm.war ahead")
			p.scan()
			p.install(4, p.n1)
			p.expect("idm.war behind")
		},
		"changed on both between two scans": func(p pair) {
			p.install(2, p.n2)
			p.install(3, p.n1)
			p.expect("idm.war undecided")
		},
		"each member has a newer file": func(p pair) {
			p.install(2, p.n1)
			p.n2.write(p.T, "conf/new.xml", "<a/>")
			p.expect("new.xml ahead", "idm.war behind")
		},
		"removed on the owner": func(p pair) {
			p.must(os.Remove(p.n1.path(testWAR)))
			p.expect("idm.war behind")
		},
		"an old file is restored on the owner": func(p pair) {
			p.install(2, p.n1, p.n2)
			p.scan()
			p.install(1, p.n1)
			p.expect("idm.war behind")
		},
		"the standby is reverted to a time when it was ahead": func(p pair) {
			p.install(2, p.n2)
			p.scan()
			revert := p.snapshot(p.n2)
			p.install(3, p.n1, p.n2)
			p.scan()
			revert()
			p.expect("idm.war behind")
		},
		"the snapshot has a change that was not recorded yet": func(p pair) {
			p.install(2, p.n2)
			revert := p.snapshot(p.n2)
			p.install(3, p.n1, p.n2)
			p.scan()
			revert()
			p.expect("idm.war undecided")
		},
		"the standby is rebuilt": func(p pair) {
			p.install(2, p.n2)
			p.n2.start(p.T, cluster.State{})
			p.expect("idm.war undecided")
		},
		"a rebuilt member takes over": func(p pair) {
			p.moveTo(p.n2)
			p.install(2, p.n2)
			p.scan()
			p.n1.start(p.T, cluster.State{})
			p.moveTo(p.n1)
			p.expect("idm.war diverged")
		},
		"changed while the agent was stopped": func(p pair) {
			p.must(p.n2.detector.saveHistory(false))
			p.install(2, p.n2)
			p.n2.start(p.T, *p.n2.state)
			p.expect("idm.war ahead")
		},
		"a failed deployment is undone on a standby that was behind": func(p pair) {
			p.install(2, p.n1)
			p.scan()
			p.n2.state.Rolling = &cluster.RollingRun{Deployment: &cluster.Deployment{Upload: testWAR}}
			p.scan()
			if behind := p.n2.detector.FileReport("idm").Peers["n1"].Behind; len(behind) > 0 {
				p.Errorf("%q blocks the deployment that replaces it", behind)
			}
			p.install(3, p.n2)
			p.scan()
			p.install(1, p.n2)
			p.n2.state.Rolling = nil
			p.expect("idm.war behind")
		},
		"changed on the owner again during a sync": func(p pair) {
			p.install(2, p.n1)
			p.scan()
			p.startSync()
			p.install(2, p.n2)
			p.install(3, p.n1)
			p.scan()
			p.n2.state.Rolling = nil
			p.expect("idm.war undecided")
		},
		"a sync is being undone while a drain waits": func(p pair) {
			p.install(2, p.n1)
			p.scan()
			p.startSync()
			p.scan()
			if len(p.n2.detector.FileReport("idm").Peers["n1"].Behind) == 0 {
				p.Error("the older file does not block a move")
			}
		},
		"a disk of the standby is mounted again": func(p pair) {
			p.install(2, p.n1)
			p.must(os.Rename(p.n2.path("webapps"), p.n2.path("away")))
			p.scan()
			p.must(os.Rename(p.n2.path("away"), p.n2.path("webapps")))
			p.expect("idm.war undecided")
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			p.scan()
			p.expect()
			run(p)
		})
	}
}

func TestDifferenceFromBeforeTheUpgradeOnlyWarns(t *testing.T) {
	p := newTomcatPair(t)
	p.install(2, p.n1)
	p.n1.start(t, *p.n1.state)
	p.n2.start(t, *p.n2.state)
	p.scan()
	p.expect("idm.war inherited")
	p.install(3, p.n1)
	p.expect("idm.war behind")
}

func TestNewClusterAcceptsOnlyOwnKeys(t *testing.T) {
	p := newTomcatPair(t)
	p.install(2, p.n1)
	p.n1.write(t, "conf/key.pem", "one")
	p.n2.write(t, "conf/key.pem", "two")
	p.expect("key.pem inherited", "idm.war undecided")
}

func TestPackageUpdateDoesNotSupersedeAnEdit(t *testing.T) {
	const key = "tomcat|web.xml"
	read := func(h *history, file File) *reading {
		r := &reading{Inventory: Inventory{Files: map[string]File{key: file}, Sources: []string{"tomcat"}}}
		h.update(r, false)
		return r
	}
	var owner, standby history
	original := File{Sum: "1", IsPackaged: true}
	before := read(&owner, original)
	edited := read(&owner, File{Sum: "edited"})
	standby.learn(read(&standby, original), &edited.Inventory, true)
	updated := read(&standby, File{Sum: "2", IsPackaged: true})

	if got := orderFiles(before.Files[key], updated.Files[key]); got != Packaged {
		t.Errorf("the file of the older package is %s", got)
	}
	if got := orderFiles(updated.Files[key], edited.Files[key]); !got.BlocksMove() {
		t.Errorf("the updated default is %s, although the owner has an edit", got)
	}
}

func TestNewDefaultDoesNotSupersedeAnEdit(t *testing.T) {
	const key = "tomcat|manager.xml"
	read := func(h *history, file File) *reading {
		file.changeTime = time.Unix(2, 0)
		r := &reading{began: time.Unix(1, 0), Inventory: Inventory{Files: map[string]File{key: file}, Sources: []string{"tomcat"}}}
		h.update(r, false)
		return r
	}
	for name, steps := range map[string][]File{
		"the package is installed later":          {{}, {Sum: "1", IsPackaged: true}},
		"the file is read before dpkg records it": {{Sum: "1", IsPackaged: true}, {Sum: "2"}, {Sum: "2", IsPackaged: true}},
	} {
		var owner, standby history
		edited := read(&owner, File{Sum: "edited"})
		var latest *reading
		for _, file := range steps {
			latest = read(&standby, file)
			standby.learn(latest, &edited.Inventory, true)
		}
		if got := orderFiles(latest.Files[key], edited.Files[key]); !got.BlocksMove() {
			t.Errorf("%s: the default is %s, although the owner has an edit", name, got)
		}
	}
}

// The service's user fills a new directory before each scan, and makes the earlier ones unreadable.
func TestSkippedDirectoriesDoNotGrowTheHistory(t *testing.T) {
	var h history
	skipped := map[string]bool{}
	for round := range 10 {
		dir := fmt.Sprint("tomcat|", strings.Repeat("a", 150), round)
		r := &reading{Inventory: Inventory{Files: map[string]File{}, Sources: []string{"tomcat"}, Skipped: skipped}}
		for i := range maxDirectoryEntries {
			r.Files[fmt.Sprintf("%s/%d.jsp", dir, i)] = File{Sum: "1"}
		}
		h.update(r, false)
		skipped[dir] = true
	}
	if len(h.Files) > maxFiles+maxDirectoryEntries {
		t.Errorf("the history has %d files", len(h.Files))
	}
}

func TestExpiredCertificateIsBehindWithItsKey(t *testing.T) {
	now := time.Now()
	member := func(sum string, expiry time.Time, revision Revision) *reading {
		return &reading{Inventory: Inventory{Files: map[string]File{
			"apache|cert": {Sum: sum, IsTLS: true, Revision: revision, Expiry: expiry},
			"apache|key":  {Sum: sum, IsTLS: true, Revision: revision},
		}}}
	}
	valid := member("a", now.Add(time.Hour), Revision{ID: 1})
	expired := member("b", now.Add(-time.Hour), Revision{ID: 2, Follows: []RevisionID{1}})
	for key := range valid.Files {
		toExpired := newComparison(expired, &valid.Inventory, nil, now).compareFile(key).State
		toValid := newComparison(valid, &expired.Inventory, nil, now).compareFile(key).State
		if toExpired != Expired || toValid != Ahead {
			t.Errorf("%s: the expired file is %s, and the valid file is %s", key, toExpired, toValid)
		}
	}
}

// packPage returns a WAR file with one entry.
func packPage(t *testing.T, name, page string) string {
	var content strings.Builder
	archive := zip.NewWriter(&content)
	entry, err := archive.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprint(entry, page)
	if err := archive.Close(); err != nil {
		t.Fatal(err)
	}
	return content.String()
}

func TestOnlyEditsCountInAnUnpackedApplication(t *testing.T) {
	p := newTomcatPair(t)
	pack := func(n *node, page string) {
		n.write(t, testWAR, packPage(t, "index.jsp", page))
		p.must(os.Chtimes(n.path(testWAR), time.Time{}, time.Unix(1, 0)))
		n.installed[0].Applications = []installation.Application{{Form: installation.FormWAR, Source: n.path(testWAR), Unpacked: n.path("webapps/idm")}}
	}
	pack(p.n1, "first")
	pack(p.n2, "first")
	for name, text := range map[string]string{"index.jsp": "first", "uploads/a.jsp": "x", "META-INF/war-tracker": ""} {
		p.n1.write(t, "webapps/idm/"+name, text)
		p.must(os.Chtimes(p.n1.path("webapps/idm/"+name), time.Time{}, time.Unix(1, 0)))
	}
	p.scan()
	p.expect()

	p.n1.write(t, "webapps/idm/index.jsp", "edited")
	p.expect("index.jsp behind")
	pack(p.n2, "the second version")
	p.expect("idm.war ahead", "index.jsp ahead")
}

func TestUploadsDoNotHideChangesOfAnApplicationDirectory(t *testing.T) {
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "webapps/wiki/WEB-INF/web.xml", "<a/>")
		n.installed[0].Applications = []installation.Application{{Form: installation.FormDirectory, Source: n.path("webapps/wiki")}}
	}
	p.scan()
	for i := range maxDirectoryEntries + 1 {
		p.n1.write(t, fmt.Sprintf("webapps/wiki/many/%d.jsp", i), "")
	}
	p.n1.write(t, "webapps/wiki/files/a.pdf", "x")
	p.n1.write(t, "webapps/wiki/WEB-INF/web.xml", "<a b='c'/>")
	p.expect("web.xml behind")
}

func TestHotStandbyMustHaveLoadedItsFiles(t *testing.T) {
	p := newTomcatPair(t)
	edit := func(n *node, value string) { n.write(t, "conf/catalina.properties", "self="+n.name+"\na="+value) }
	restart := func(n *node) { n.process = Process{PID: n.process.PID + 1, StartedAt: time.Now()} }
	expect := func(when, want string) {
		t.Helper()
		p.scan()
		if got := p.n2.detector.FileReport("idm").Peers["n1"]; got.NeedsRestart != want || (len(got.Behind) > 0) != (want != "") {
			t.Errorf("%s: %+v", when, got)
		}
	}
	for _, n := range []*node{p.n1, p.n2} {
		n.process = Process{PID: 1, StartedAt: time.Now().Add(-time.Hour)}
		edit(n, "1")
	}
	expect("at the beginning", "")

	edit(p.n2, "22")
	expect("after an edit on the standby", "")
	edit(p.n2, "1")
	expect("after that edit was undone", "")
	edit(p.n1, "333")
	edit(p.n2, "333")
	expect("before any restart", "")
	restart(p.n1)
	expect("after the restart of the owner", "tomcat")
	restart(p.n2)
	expect("after both restarts", "")
}

func TestPerNodeValuesAreMarked(t *testing.T) {
	for _, c := range []struct {
		file, owner, standby string
		want                 bool
	}{
		{"a.xml", `<E jvmRoute="a" port="1"/>`, `<E jvmRoute="b" port="2"/>`, true},
		{"setenv.sh", `O="-DjvmRoute=a -Xmx1g"`, `O="-DjvmRoute=b -Xmx2g"`, true},
		{"a.properties", "self=n1\npeer=n2\na=1", "self=n2\npeer=n1\na=2", true},
		{"a.properties", "db=192.0.2.1/new", "db=192.0.2.1/old", false},
		{"key.pem", "AA/n1+AA", "BB", false},
	} {
		owner, standby := newPair(t, Files{Paths: []string{"etc"}})
		owner.write(t, "etc/"+c.file, c.owner)
		standby.write(t, "etc/"+c.file, c.standby)
		if got := standby.detector.Scan(t.Context()).Differences; len(got) != 1 || got[0].HasPerNodeValues != c.want {
			t.Errorf("%q: %+v", c.owner, got)
		}
	}
}

func TestOwnerReportsOnlyChangesThatUsersHaveLost(t *testing.T) {
	p := newTomcatPair(t)
	p.scan()
	p.n2.write(t, "conf/prepared.xml", "<a/>")
	p.install(2, p.n1)
	p.scan()
	if got := p.n1.detector.Conditions(); len(got) > 0 {
		t.Errorf("a prepared standby raises %v", got)
	}

	p.n2.peers = nil
	p.moveTo(p.n2)
	p.n2.detector.Scan(t.Context())
	got := p.n2.detector.Conditions()
	if len(got) != 1 || got[0].Code != catalog.OwnerOutdated || got[0].Subject.Name != "n1" || got[0].Args["files"] != p.n2.path(testWAR) {
		t.Errorf("after the failover: %v", got)
	}
}

func TestOutdatedOwnerMayNeedItsOwnFile(t *testing.T) {
	p := newTomcatPair(t)
	p.n1.write(t, "conf/node.properties", "id=1")
	p.n2.write(t, "conf/node.properties", "id=2")
	p.scan()
	p.moveTo(p.n2)
	p.n2.detector.Scan(t.Context())
	if got := p.n2.detector.Conditions(); len(got) != 1 || got[0].Args["own_file"] != p.n2.path("conf/node.properties") {
		t.Errorf("after the failover: %v", got)
	}
}

func TestRequestIsAnsweredInBoundedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTomcatPair(t)
		go p.n2.detector.Loop(t.Context())
		time.Sleep(settleDelay) // The first comparison must have read the state before the test changes it.
		request := func(number uint64, wait time.Duration) cluster.FileComparison {
			synctest.Wait()
			p.n2.state.Groups["idm"] = cluster.GroupState{Owner: "n1", ConfirmationRequest: cluster.ConfirmationRequest{Number: number}}
			p.n2.detector.Observe(p.n2.state)
			time.Sleep(wait)
			synctest.Wait()
			return p.n2.detector.FileReport("idm").Peers["n1"]
		}

		p.install(2, p.n1)
		if got := request(1, 0); got.Request != 1 || len(got.Behind) != 1 {
			t.Errorf("first request: %+v", got)
		}
		p.n1.detector.findGroup("idm").reader.guard <- struct{}{}
		if got := request(2, cluster.FileComparisonTimeout+minPatience); got.Request != 2 || got.Error == "" {
			t.Errorf("with a hung file system: %+v", got)
		}
	})
}

func TestLocateAcceptsOnlyComparedFiles(t *testing.T) {
	p := newTomcatPair(t)
	for name, want := range map[string]string{
		"$CATALINA_BASE/conf/new/a.xml":       p.n2.path("conf/new/a.xml"),
		"$CATALINA_BASE/webapps/new.war":      p.n2.path("webapps/new.war"),
		"$CATALINA_BASE/webapps/new/a.jsp":    p.n2.path("webapps/new/a.jsp"),
		"$CATALINA_BASE/conf/idm.properties":  "",
		"$CATALINA_BASE/conf/../bin/start.sh": "",
		"/etc/shadow":                         "",
		"conf/server.xml":                     "",
	} {
		got, err := p.n2.detector.Locate(t.Context(), "idm", []FileID{{Resource: "tomcat", Name: name}})
		if err != nil || got[0].Path != want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func FuzzHistoryFile(f *testing.F) {
	f.Add(`{"groups":{"idm":{"files":{"tomcat|a":{"id":1,"sum":"x","known":[1]}},"sources":["tomcat"]},"other":null}}`)
	f.Fuzz(func(t *testing.T, content string) {
		p := newTomcatPair(t)
		p.n2.write(t, "history.json", content)
		p.n2.start(t, cluster.State{})
		p.expect()
	})
}

func TestEnablingAPackagedModuleIsAChange(t *testing.T) {
	enabled := File{Sum: "1", IsPackaged: true, IsOptional: true, Revision: Revision{ID: 1}}
	updated := enabled
	updated.Sum = "2"
	if missing, older := orderFiles(File{}, enabled), orderFiles(enabled, updated); missing != Behind || older != Packaged {
		t.Errorf("a missing module is %q, and an older one is %q", missing, older)
	}
}

func TestDataIsComparedOnlyIfATableNamesIt(t *testing.T) {
	if filepath.Separator != '/' {
		t.Skip("the patterns are Unix paths")
	}
	p := newTomcatPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "wiki/static/named.html", "1")
		n.installed[0].Applications = []installation.Application{{Form: installation.FormDirectory, Source: n.path("wiki")},
			{Form: installation.FormDirectory, Source: n.path("data/public"), IsStatic: true}}
		tables := []Files{n.table, {Paths: []string{n.path("wiki/static/named.html")}}}
		n.detector.Configure(1, map[string][]Files{"idm": WithoutData(tables, []string{n.path("wiki/static"), n.path("data")})})
	}
	p.scan()
	for _, name := range []string{"wiki/static/named.html", "wiki/static/page.html", "data/public/upload.html"} {
		p.n1.write(t, name, "22")
	}
	p.expect("named.html behind")
}

// restartAfterUpgrade restarts the agent of a node with the history as a lower InventoryVersion would have left it.
func (p pair) restartAfterUpgrade(n *node) {
	text, err := json.Marshal(map[string]any{"groups": n.detector.histories})
	p.must(err)
	n.write(p.T, "history.json", string(text))
	n.start(p.T, *n.state)
}

func TestFilesThatAreComparedForTheFirstTimeOnlyWarnUntilTheyChange(t *testing.T) {
	p := newTomcatPair(t)
	p.scan()
	p.n1.write(t, "extra/a.conf", "one")
	p.n1.write(t, "extra/b.conf", "one")
	p.n2.write(t, "extra/a.conf", "two")
	p.install(2, p.n1) // The previous version knew this file, so its change counts.
	for _, n := range []*node{p.n2, p.n1} {
		n.installed[0].Paths = append(n.installed[0].Paths, n.path("extra"))
		p.restartAfterUpgrade(n)
	}
	p.scan()
	p.expect("a.conf inherited", "b.conf inherited", "idm.war behind")

	// Only the first start is an upgrade.
	p.must(p.n1.detector.saveHistory(false))
	p.n1.write(t, "extra/a.conf", "three")
	p.n1.write(t, "extra/c.conf", "new")
	p.n1.start(t, *p.n1.state)
	p.expect("a.conf behind", "b.conf inherited", "c.conf behind", "idm.war behind")
}

func TestGroupThatIsComparedForTheFirstTimeOnlyWarns(t *testing.T) {
	p := newTomcatPair(t)
	p.install(2, p.n1)
	p.restartAfterUpgrade(p.n1)
	p.restartAfterUpgrade(p.n2)
	p.expect("idm.war inherited")
}
