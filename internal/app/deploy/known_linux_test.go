package deploy

import (
	"os"
	"slices"
	"testing"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

const (
	comparedBytes = 256 << 10 // A larger file would be read by a helper process.
	comparedJar   = "base/webapps/shop/WEB-INF/lib/shop.jar"
)

// newComparedShop returns a shop whose files the comparison of the members has read.
func newComparedShop(t *testing.T) *fixture {
	f := newShop(t, "shop")
	dir := f.at("base/webapps/shop")
	f.must(os.RemoveAll(dir), os.WriteFile(dir+".war", []byte(makeLargeWAR(t, comparedBytes)), 0o644),
		unpack(dir+".war", dir, account{UID: -1, GID: -1}, 0o750))
	for !fsutil.StampOf(f.stat(comparedJar)).IsSettled(time.Now()) {
		time.Sleep(100 * time.Millisecond)
	}

	app := installation.Application{Name: "shop", Source: dir + ".war", Form: installation.FormWAR, Unpacked: dir}
	_, err := installation.Checksum(t.Context(), servicefs.FS{}, app.Source)
	_, _, editsErr := installation.FindEdits(t.Context(), servicefs.FS{}, app)
	f.must(err, editsErr)
	f.job.Target.Known = NewTarget(installation.Installation{Applications: []installation.Application{app}}, nil).Known
	return f
}

func TestKnownChecksumsSpareReading(t *testing.T) {
	f := newComparedShop(t)
	previous := f.snapshot("base/webapps")
	f.upload("shop.war", "", makeLargeWAR(t, comparedBytes))

	// Seal reads the upload twice and the previous WAR file once. Install copies, unpacks, and looks for files to keep.
	for _, step := range []struct {
		action Action
		times  float64
	}{{Preview, 0}, {Seal, 3}, {Install, 3}} {
		before := f.countBytes()
		f.must(f.run(step.action))
		if read := float64(f.countBytes().RChar-before.RChar) / comparedBytes; read > step.times+0.5 {
			t.Errorf("%s has read the application %.1f times, want %.0f", step.action, read, step.times)
		}
	}

	f.must(f.run(Restore))
	f.want("base/webapps", previous)
}

func TestKnownChecksumsHideNoChange(t *testing.T) {
	f := newComparedShop(t)
	const war = "base/webapps/shop.war"
	installed, known := f.read(war), &f.job.Target.Known[0]
	installedSum := known.SHA256
	f.upload("shop.war", "", newWAR)

	// The service's user can keep the inode, the size and the modification time.
	overwrite := func(name, content string) {
		modified := f.stat(name).ModTime()
		f.must(os.WriteFile(f.at(name), []byte(content), 0), os.Chtimes(f.at(name), time.Time{}, modified))
	}
	overwrite(comparedJar, string(make([]byte, comparedBytes)))
	if f.must(f.run(Preview)); !slices.Contains(f.result.Details[0].Lost, f.at(comparedJar)) {
		t.Errorf("the edit is not reported: %+v", f.result.Details)
	}

	// A failing disk changes the content without the stamp. That must mislead neither a rollback nor a repeated deployment.
	for action, wrongSum := range map[Action]string{Seal: "another checksum", Preview: f.job.Files[0].SHA256} {
		known.SHA256 = wrongSum
		if f.must(f.run(action)); f.result.Details[0].Earlier.SHA256 != installedSum {
			t.Errorf("%s has not read the installed file", action)
		}
	}

	known.SHA256 = installedSum
	overwrite(war, "x"+installed[1:])
	if f.must(f.run(Preview)); f.result.Details[0].Earlier.SHA256 == installedSum {
		t.Error("the changed WAR file has its former checksum")
	}
}

func TestRepeatedInstallationVerifiesTheUpload(t *testing.T) {
	f := newShop(t, "shop")
	f.upload("shop.war", "", newWAR)
	f.must(f.run(Seal), f.run(Install), f.run(Restore), os.WriteFile(f.store.path(testUpload, "0"), []byte(oldWAR), 0))
	f.wantRefusal(Install, "checksum")
}
