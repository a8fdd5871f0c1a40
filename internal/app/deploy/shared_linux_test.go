package deploy

import (
	"os"
	"testing"
	"time"

	"hacluster/internal/app/drift"
)

func TestSharedDirectoryInApplicationIsNotRemoved(t *testing.T) {
	const uploads = "base/webapps/shop/uploads"
	for name, c := range map[string]struct{ shared, target string }{
		"link":                  {"outside", "../../../outside"},
		"link to subdirectory":  {"outside", "../../../outside/org/"},
		"link to parent":        {"outside/org", "../../../outside"},
		"path of link declared": {uploads, "../../../outside"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newShop(t, "shop")
			f.job.Target.SharedData = []string{f.at(c.shared)}
			f.job.Target.Compared = []drift.Files{{Except: []string{"uploads"}}}
			share := f.snapshot("outside")
			f.upload("shop.war", "", newWAR)

			f.must(os.Symlink(c.target, f.at(uploads)))
			f.wantRefusal(Preview, "shared directory")
			f.wantRefusal(Seal, "shared directory")

			// Without the declaration, only the link is removed.
			f.job.Target.SharedData = []string{f.at("outside2")}
			f.must(f.run(Seal), f.run(Install))

			f.job.Target.SharedData = []string{f.at(c.shared)}
			f.must(os.Symlink(c.target, f.at(uploads)))
			f.wantRefusal(CheckRestore, "shared directory")

			// A failed version cannot block its automatic rollback with a link.
			f.must(f.run(Restore))
			f.want("outside", share)
		})
	}
}

func TestSyncLeavesSharedDirectoryAlone(t *testing.T) {
	f := newShop(t, "shop")
	f.job.Target.SharedData = []string{f.at("outside")}
	syncFile := func(name string) {
		item := SyncItem{Target: "tomcat", Destination: f.at(name)}
		item.IsListed, item.IsRemoved = true, true
		f.job.Sync = &SyncJob{Targets: map[string]Target{"tomcat": f.job.Target}, Items: []SyncItem{item}}
	}
	syncFile("outside/secret")
	f.wantRefusal(PreviewSync, "shared directory")

	// The link is in the way only if the application must be unpacked again.
	f.link("base/webapps/shop/uploads", "outside")
	syncFile("base/webapps/shop/old.png")
	f.must(f.run(PreviewSync))
	f.must(os.Chtimes(f.at("base/webapps/shop.war"), time.Time{}, time.Unix(1, 0)))
	f.wantRefusal(PreviewSync, "shared directory")
}
