package deploy

import (
	"archive/zip"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/core/cluster"
)

var oldWAR = makeWAR("WEB-INF/web.xml", "old.png")

// newShop returns a fixture whose Tomcat has unpacked oldWAR under each of the names.
func newShop(t *testing.T, names ...string) *fixture {
	f := newFixture(t)
	host := Host{AppBase: f.at("base/webapps"), WorkDir: f.at("cache"), UnpackWARs: true, IsScanned: true}
	f.job = Job{Upload: testUpload, Target: Target{Base: f.at("base"), Hosts: []Host{host}}}
	for _, name := range names {
		dir := filepath.Join(host.AppBase, name)
		f.must(os.WriteFile(dir+".war", []byte(oldWAR), 0o644), unpack(dir+".war", dir, account{UID: -1, GID: -1}, 0o750))
		f.job.Target.Applications = append(f.job.Target.Applications, Application{Name: name, Source: dir + ".war",
			Form: installation.FormWAR, AppBase: host.AppBase, Unpacked: dir, WorkDir: f.at("cache/" + name)})
	}
	return f
}

// declare gives the first application a docBase that the service's user may have chosen.
func (f *fixture) declare(docBase string) {
	app := &f.job.Target.Applications[0]
	f.must(os.Rename(app.Source, f.at(docBase)))
	app.Source, app.DeclaredIn = f.at(docBase), "shop.xml"
	f.job.Target.Paths = []string{app.Source}
}

func (f *fixture) wantRefusal(action Action, text string) {
	f.Helper()
	if err := f.run(action); err == nil || !strings.Contains(err.Error(), text) {
		f.Fatalf("got %v, want %q", err, text)
	}
}

func (f *fixture) isKept(name string) bool {
	found, _ := filepath.Glob(f.store.keptPath(testUpload) + "/*" + f.at(name))
	return len(found) > 0
}

func (f *fixture) wantWARs(names ...string) {
	f.Helper()
	found, _ := filepath.Glob(f.at("base/webapps/shop*.war"))
	for i := range found {
		found[i] = filepath.Base(found[i])
	}
	if !slices.Equal(found, names) {
		f.Fatalf("the appBase has %q, want %q", found, names)
	}
}

func TestDocBaseIsReplacedOnlyIfAssigned(t *testing.T) {
	f := newShop(t, "shop")
	f.declare("outside/release.war")
	f.upload("shop.war", "", newWAR)
	f.wantRefusal(Seal, "outside the directories")

	const page = "cache/shop/org/apache/jsp/index_jsp.class"
	f.write(page)
	f.job.Target.Dirs = []string{f.at("outside")}
	f.must(f.run(Seal), f.run(Install))
	f.wantWARs()
	if f.read("outside/release.war") != newWAR || f.read("base/webapps/shop/index.jsp") != "content" || exists(f.at(page)) {
		t.Errorf("after the installation: %q", f.snapshot(""))
	}
	if !f.stat("base/webapps/shop/" + installation.WARTracker).ModTime().Equal(f.stat("outside/release.war").ModTime()) {
		t.Error("Tomcat would unpack the file again")
	}
}

func TestServiceCannotDirectRootToCompiledPages(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	const foreignPage = "outside/other/org/apache/jsp/index_jsp.class"
	for _, workDir := range []string{"outside/other", "cache/shop"} {
		f := newShop(t, "shop")
		f.write(foreignPage)
		f.must(os.MkdirAll(f.at("cache"), 0o755), os.Symlink(f.at("outside/other"), f.at("cache/shop")))
		f.must(os.Chown(f.at("cache"), 65534, 65534))

		host := installation.AppBase{Dir: f.at("base/webapps"), WorkDir: f.at("cache"), UnpackWARs: true, IsScanned: true}
		app := installation.Application{Name: "shop", Source: host.Dir + "/shop.war", Form: installation.FormWAR,
			AppBase: host, Unpacked: host.Dir + "/shop", WorkDir: f.at(workDir)}
		f.job.Target = NewTarget(installation.Installation{Kind: installation.Tomcat, Base: f.at("base"),
			AppBases: []installation.AppBase{host}, Applications: []installation.Application{app}}, nil)

		f.upload("shop.war", "", newWAR)
		f.must(f.run(Seal), f.run(Install))
		if !exists(f.at(foreignPage)) {
			t.Errorf("with the work directory %s, root removed a class of another program", workDir)
		}
	}
}

func TestWARThatUsersWouldNotGet(t *testing.T) {
	f := newShop(t, "shop")
	f.upload("shop-3.0.war", "", newWAR)
	f.wantRefusal(Preview, "second application")
	f.job.Files[0].To = "shop-3.0.war"
	f.must(f.run(Preview))
	f.job.Files[0].Name, f.job.Files[0].To = "shop-admin.war", ""
	f.must(f.run(Preview))

	f.declare("outside/shop.war")
	f.job.Files[0].To = "webapps/shop.war"
	f.wantRefusal(Preview, f.at("outside/shop.war"))
	f.job.Allow.Unused = true
	f.must(f.run(Preview))
}

// Tomcat converts only what is in webapps-javaee, so the new version would run with the classes of Java EE.
func TestWARThatTomcatConvertsIsRefused(t *testing.T) {
	f := newShop(t, "shop")
	f.write("base/webapps-javaee/shop.war")
	f.job.Target.Hosts[0].LegacyAppBase = f.at("base/webapps-javaee")
	f.upload("shop.war", "", newWAR)
	f.wantRefusal(Preview, "webapps-javaee")
	f.job.Files[0].Name = "other.war"
	f.must(f.run(Preview))
}

func TestNumberedWARsDoNotPileUp(t *testing.T) {
	f := newShop(t, "shop##001", "shop##002", "shop#admin")
	before := f.snapshot("")
	f.upload("shop##003.war", "", newWAR)
	f.must(f.run(Seal), f.run(Install))
	f.wantWARs("shop##003.war", "shop#admin.war")

	f.write("base/webapps/shop##004.war")
	f.must(f.run(CheckRestore), f.run(Revert))
	f.want("", before)
	if !f.isKept("base/webapps/shop##001.war") || !f.isKept("base/webapps/shop##004.war") {
		t.Error("a removed version was not kept")
	}
}

func TestAddedAndEditedFilesAreNamedAndKept(t *testing.T) {
	const app = "base/webapps/shop/"
	f := newShop(t, "shop")
	changed := []string{"WEB-INF/web.xml", "upload/a.png", "WEB-INF/logs/x", "app.log.1", "cache/x", "thumbs/a/b.png"}
	for _, name := range changed {
		f.write(app + name)
	}
	f.must(os.WriteFile(f.at(app+"index.jsp"), []byte("content"), 0o644)) // as in the new WAR file
	f.job.Target.Compared = []drift.Files{{Except: []string{"thumbs"}}}
	f.upload("shop.war", "", newWAR)
	f.must(f.run(Seal))
	if lost := slices.Sorted(slices.Values(f.result.Details[0].Lost)); !slices.Equal(lost, []string{f.at(app + changed[0]), f.at(app + changed[1])}) {
		t.Errorf("the lost files are %q", lost)
	}

	f.must(f.run(Install))
	f.write(app + "later.png")
	f.must(f.run(CheckRestore), f.run(Revert))
	for _, days := range []time.Duration{KeptDays - 1, KeptDays + 1} {
		f.must(f.store.Prune(cluster.State{}, time.Now().Add(days*24*time.Hour)))
		for _, name := range append(changed, "later.png") {
			if f.isKept(app+name) != (days < KeptDays) {
				t.Errorf("after %d days, %s is kept: %v", days, name, f.isKept(app+name))
			}
		}
	}
}

// The application chooses the names of the kept files, and must not be able to block its rollback with them.
func TestKeptFileBecomesDirectory(t *testing.T) {
	f := newShop(t, "shop")
	f.write("base/webapps/shop/data")
	f.must(os.Symlink("data", f.at("base/webapps/shop/"+strings.Repeat("x", 255))))
	f.upload("shop.war", "", newWAR)
	f.must(f.run(Seal), f.run(Install))
	f.write("base/webapps/shop/data/a")
	f.must(f.run(Restore))
	if !f.isKept("base/webapps/shop/data") || !f.isKept("base/webapps/shop/data/a") {
		t.Error("a file was not kept")
	}
}

func TestIsCurrent(t *testing.T) {
	const app = "base/webapps/shop/"
	for name, c := range map[string]struct {
		prepare func(*fixture)
		want    bool
	}{
		"upload":       {func(f *fixture) { f.write(app + "a.png") }, true},
		"cold standby": {func(f *fixture) { f.must(os.RemoveAll(f.at(app))) }, true},
		"edited":       {func(f *fixture) { f.write(app + "old.png") }, false},
		"incomplete":   {func(f *fixture) { f.must(os.Remove(f.at(app + "old.png"))) }, false},
		"hidden":       {func(f *fixture) { f.must(os.Remove(f.at(app + installation.WARTracker))) }, false},
		"other number": {func(f *fixture) { f.write("base/webapps/shop##2.war") }, false},
		"copied after the start": {func(f *fixture) {
			f.must(os.RemoveAll(f.at(app)))
			f.job.Target.StartedAt = time.Now().Add(-time.Hour)
		}, false},
	} {
		f := newShop(t, "shop")
		f.upload("shop.war", "", oldWAR)
		c.prepare(f)
		f.must(f.run(Preview))
		if got := f.result.Details[0].IsCurrent; got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestOnlyRequestedRollbackInstallsVersionOfOwner(t *testing.T) {
	const temporary = "temporary" + testUpload
	owner, standby := newShop(t, "shop##2"), newShop(t, "shop##1")
	for _, f := range []*fixture{owner, standby} {
		f.upload("shop##3.war", "", newWAR)
		f.job.Transfer.Upload = temporary
		f.must(f.run(Seal))
	}
	owner.must(owner.run(Export), os.Rename(owner.store.path(temporary, ""), standby.store.path(temporary, "")))
	standby.job.Transfer.Version = owner.result.Exported

	standby.must(standby.run(Adopt), standby.run(Install), standby.run(Restore))
	standby.wantWARs("shop##1.war")
	standby.must(standby.run(Install), standby.run(Revert))
	standby.wantWARs("shop##2.war")
}

func TestRollbackRepeatsEditsOfOwner(t *testing.T) {
	const temporary, app = "temporary" + testUpload, "base/webapps/shop/"
	owner, standby := newShop(t, "shop"), newShop(t, "shop")
	owner.write(app + "WEB-INF/web.xml")
	owner.must(os.Remove(owner.at(app + "old.png")))
	want := owner.snapshot(app)
	for _, f := range []*fixture{owner, standby} {
		f.upload("shop.war", "", newWAR)
		f.job.Transfer.Upload = temporary
		f.must(f.run(Seal))
	}
	if owner.result.Details[0].Earlier == standby.result.Details[0].Earlier {
		t.Error("the edits do not count as another version")
	}

	owner.must(owner.run(Export), os.Rename(owner.store.path(temporary, ""), standby.store.path(temporary, "")))
	standby.job.Transfer.Version = owner.result.Exported
	standby.must(standby.run(Adopt))
	for _, f := range []*fixture{owner, standby} {
		f.must(f.run(Install), f.run(Revert), f.run(CheckRestore))
		f.want(app, want)
	}
	if owner.result.Details[0].Earlier != standby.result.Details[0].Earlier {
		t.Error("the members report different versions")
	}
}

func TestRollbackFollowsChangedLinks(t *testing.T) {
	f := newShop(t, "shop")
	f.write("outside/cert1.pem")
	f.link("etc/cert.pem", "outside/cert1.pem")
	f.upload("cert.pem", "conf/", "new")
	f.upload("shop.war", "", newWAR)
	f.must(f.run(Seal), f.run(Install))

	f.must(os.Rename(f.at("base"), f.at("upgraded")), os.WriteFile(f.at("outside/cert2.pem"), []byte("renewed"), 0o644))
	f.link("base", "upgraded")
	f.link("etc/cert.pem", "outside/cert2.pem")
	f.must(f.run(CheckRestore), f.run(Revert))
	if f.read("etc/cert.pem") != "old" || f.read("upgraded/webapps/shop.war") != oldWAR || !f.isKept("outside/cert2.pem") {
		t.Errorf("after the rollback: %q", f.snapshot(""))
	}
}

func TestVersion20HasNotSavedOtherNumbers(t *testing.T) {
	f := newShop(t, "shop##1", "shop##2")
	f.upload("shop##2.war", "", oldWAR)
	manifest := fmt.Appendf(nil, `{"files":[{"path":%q,"is_application":true}]}`, f.at("base/webapps/shop##2.war"))
	f.must(os.MkdirAll(f.store.savedPath(testUpload, 0), 0o700), os.WriteFile(f.store.path(testUpload, manifestFile), manifest, 0o600))
	f.must(f.run(CheckRestore), f.run(CheckRestore), f.run(Revert))
	f.wantWARs("shop##1.war")
}

func TestUploadOfVersion20IsRolledBack(t *testing.T) {
	const page = "cache/shop/org/apache/jsp/index_jsp.class"
	f := newShop(t, "shop")
	f.write(page)
	f.upload("shop.war", "", oldWAR)
	saved := f.store.path(testUpload, "previous/0")
	manifest := fmt.Appendf(nil, `{"base":%q,"gid":-1,"files":[{"path":%q,"is_application":true,"existed":true,"sha256":%q}]}`,
		f.at("base"), f.at("base/webapps/shop.war"), f.job.Files[0].SHA256)
	f.must(os.MkdirAll(saved, 0o700), os.WriteFile(saved+"/shop.war", []byte(newWAR), 0o644),
		os.WriteFile(f.store.path(testUpload, manifestFile), manifest, 0o600))

	f.job.WasInstalled = true
	f.must(f.run(CheckRestore), f.run(Revert))
	if f.read("base/webapps/shop.war") != newWAR || exists(f.at("base/webapps/shop/old.png")) || exists(f.at(page)) {
		t.Errorf("after the rollback: %q", f.snapshot(""))
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add("WEB-INF/web.xml", "/index.jsp")
	f.Add("a/", "a/../../b")
	f.Add("", ".")
	f.Fuzz(func(t *testing.T, first, second string) {
		var war strings.Builder
		archive := zip.NewWriter(&war)
		_, _ = archive.Create(first)
		_, _ = archive.Create(second)
		archive.Close()

		dir := t.TempDir()
		if err := os.WriteFile(dir+"/app.war", []byte(war.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		_ = unpack(dir+"/app.war", dir+"/app", account{UID: -1, GID: -1}, 0o750)
		_ = os.RemoveAll(dir + "/app")
		if entries, _ := os.ReadDir(dir); len(entries) != 1 {
			t.Errorf("files were created outside the application: %v", entries)
		}
	})
}

func TestCheckFindsTheJavaThatAnUploadNeeds(t *testing.T) {
	var war strings.Builder
	archive := zip.NewWriter(&war)
	entry, _ := archive.Create("WEB-INF/classes/Shop.class")
	entry.Write([]byte("\xca\xfe\xba\xbe\x00\x00\x00\x45"))
	archive.Close()

	f := newShop(t, "shop")
	f.upload("shop.war", "", war.String())
	f.must(f.run(Seal))
	if got := f.result.Details[0].NeedsJava; got != 25 {
		t.Errorf("got Java %d", got)
	}
}
