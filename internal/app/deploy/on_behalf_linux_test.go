//go:build integration

package deploy

import (
	"os"
	"testing"
)

// newWebappsFixture gives webapps to the service on both members. The receiver has Debian's welcome page, which belongs to root.
func newWebappsFixture(t *testing.T) syncFixture {
	f := newSyncFixture(t)
	f.write("receiver/webapps/ROOT/index.html", "It works")
	f.write("receiver/webapps/ROOT/META-INF/context.xml", "<Context/>")
	f.must(os.Mkdir(f.at("source/webapps"), 0o755),
		os.Chown(f.at("source/webapps"), syncedServiceUID, 0), os.Chown(f.at("receiver/webapps"), syncedServiceUID, 0))
	return f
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
				if f.syncAsService(file, makeWAR("page.jsp")) == nil {
					t.Errorf("the sync of %s was not refused", file)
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
