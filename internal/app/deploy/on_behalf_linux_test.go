//go:build integration

package deploy

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// newWebappsFixture gives webapps to the service on both members. The receiver has Debian's welcome page, which belongs to root.
func newWebappsFixture(t *testing.T) syncFixture {
	f := newSyncFixture(t)
	f.installWelcomePage()
	f.must(os.Mkdir(f.at("source/webapps"), 0o755),
		os.Chown(f.at("source/webapps"), syncedServiceUID, 0), os.Chown(f.at("receiver/webapps"), syncedServiceUID, 0))
	return f
}

// installWelcomePage does on the receiver what Debian's package does.
func (f syncFixture) installWelcomePage() {
	original := packageDirs
	packageDirs = []string{f.at("share")}
	f.Cleanup(func() { packageDirs = original })
	for _, dir := range []string{"share/receiver-root/default_root", "receiver/webapps/ROOT"} {
		f.write(dir+"/index.html", "It works")
		f.write(dir+"/META-INF/context.xml", "<Context/>")
	}
}

// syncAsService syncs a file that the service has created in webapps.
func (f syncFixture) syncAsService(name, content string) error {
	f.write("source/webapps/"+name, content)
	f.must(os.Chown(f.at("source/webapps/"+name), syncedServiceUID, 0))
	return f.sync("webapps/" + name)
}

// mount mounts a directory of root that only this goroutine sees, and that has room for a sync.
func (f syncFixture) mount(name string) {
	f.must(os.MkdirAll(f.at(name), 0o755))
	mountPrivately(f.T, f.at(name), "size=1g,mode=755")
}

func TestRootActsForTheServiceOnlyInTheWelcomePage(t *testing.T) {
	const root = "receiver/webapps/ROOT"
	for name, prepare := range map[string]func(f syncFixture){
		"private directory": func(f syncFixture) { f.must(os.Chmod(f.at(root), 0o700)) },
		"program":           func(f syncFixture) { f.must(os.Chmod(f.at(root+"/index.html"), 0o755)) },
		"file of root":      func(f syncFixture) { f.write(root+"/2026.pdf", "only copy") },
		"mount":             func(f syncFixture) { f.mount(root); f.write(root+"/index.html", "It works") },
		"mount below":       func(f syncFixture) { f.mount(root + "/META-INF") },
	} {
		t.Run(name, func(t *testing.T) {
			f := newWebappsFixture(t)
			prepare(f)
			for _, file := range []string{"ROOT/index.html", "ROOT/META-INF/new.sh", "ROOT.war"} {
				err := f.syncAsService(file, makeWAR("page.jsp"))
				if why, _ := errors.AsType[refusal](err); err == nil || strings.Contains(why.remedy, "deploy_dirs") {
					t.Errorf("the sync of %s: %v, with the remedy %q", file, err, why.remedy)
				}
			}
			f.expect(root+"/index.html", "It works")
		})
	}
}

func TestWelcomePageCanBeSyncedRepeatedly(t *testing.T) {
	f := newWebappsFixture(t)
	for _, content := range []string{"1", "2"} {
		for _, file := range []string{"ROOT/index.html", "ROOT/images/logo.png"} {
			f.must(f.syncAsService(file, content))
			f.expect("receiver/webapps/"+file, content)
		}
	}
	f.must(f.syncAsService("ROOT.war", makeWAR("page.jsp")))
}

func TestWAROfTheServiceRemovesNoOtherDirectoryOfRoot(t *testing.T) {
	f := newWebappsFixture(t)
	f.write("receiver/webapps/records/index.html", "only copy")
	if f.syncAsService("records.war", makeWAR("page.jsp")) == nil {
		t.Error("the sync was not refused")
	}
	f.expect("receiver/webapps/records/index.html", "only copy")
}

// On the source, the service can rename a file of root into place, or out of it.
func TestRootDoesNotActForTheServiceAcrossAMount(t *testing.T) {
	f := newWebappsFixture(t)
	f.write("source/webapps/app/sub/job.sh", "chosen")
	fill := func() {
		f.write("receiver/webapps/app/sub/job.sh", "of root")
		f.write("receiver/webapps/app/sub/gone.sh", "of root")
	}
	fill()
	f.must(f.sync("webapps/app/sub/job.sh"), f.sync("webapps/app/sub/gone.sh"))

	f.mount("receiver/webapps/app")
	fill()
	for _, file := range []string{"webapps/app/sub/job.sh", "webapps/app/sub/gone.sh"} {
		if err := f.sync(file); err == nil || !strings.Contains(err.Error(), "but not on this member") {
			t.Errorf("%s: got %v", file, err)
		}
		f.expect("receiver/"+file, "of root")
	}

	f.must(os.Chown(f.at("receiver/webapps/app"), syncedServiceUID, 0), f.sync("webapps/app/sub/gone.sh"))
	f.expect("receiver/webapps/app/sub/gone.sh", "")
}

// After the check, the service can rename a directory that contains a mount.
func TestMountThatAppearsAfterTheCheckIsNotWritten(t *testing.T) {
	f := newWebappsFixture(t)
	const file = "receiver/webapps/app/sub/job.sh"
	f.write(file, "checked")
	job := Job{Action: SealSync, Upload: testUpload, Sync: &SyncJob{
		Targets: map[string]Target{"service": {Base: f.at("receiver"), User: "nobody"}},
		Items:   []SyncItem{{SyncedFile: SyncedFile{IsRemoved: true, ChangeableBy: "service"}, Destination: f.at(file), Target: "service"}}}}
	_, err := f.store.run(job)
	f.must(err)

	f.mount("receiver/webapps/app/sub")
	f.write(file, "of root")
	job.Action = InstallSync
	if _, err := f.store.run(job); err == nil {
		t.Error("the installation has succeeded")
	}
	f.expect(file, "of root")
}

// After the check, the service can give the name ROOT to any other directory in webapps.
func TestDirectoryThatBecomesROOTAfterTheCheckIsNotChanged(t *testing.T) {
	for _, name := range []string{"ROOT/index.html", "ROOT.war"} {
		f := newWebappsFixture(t)
		f.write("receiver/webapps/records/index.html", "of root")
		f.write("receiver/webapps/records/2026.pdf", "only copy")
		f.beforeInstall = func() {
			webapps := f.at("receiver/webapps")
			f.must(os.Rename(webapps+"/ROOT", webapps+"/welcome"), os.Rename(webapps+"/records", webapps+"/ROOT"))
		}
		if f.syncAsService(name, makeWAR("page.jsp")) == nil {
			t.Errorf("the sync of %s has succeeded", name)
		}
		f.expect("receiver/webapps/ROOT/index.html", "of root")
		f.expect("receiver/webapps/ROOT/2026.pdf", "only copy")
	}
}

func TestOtherPageOfRootIsNotGivenToTheService(t *testing.T) {
	f := newWebappsFixture(t)
	f.write("receiver/webapps/ROOT/index.html", "Be back!")
	if f.syncAsService("ROOT.war", makeWAR("page.jsp")) == nil {
		t.Error("the sync was not refused")
	}
	if root, _ := statEntry(f.at("receiver/webapps/ROOT")); root.Uid != 0 {
		t.Errorf("the directory belongs to user %d", root.Uid)
	}
}
