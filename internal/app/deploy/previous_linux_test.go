package deploy

import (
	"archive/zip"
	"crypto/rand"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
)

// makeLargeWAR returns an archive with one library that cannot be compressed.
func makeLargeWAR(t *testing.T, size int64) string {
	var war strings.Builder
	archive := zip.NewWriter(&war)
	jar, err := archive.CreateHeader(&zip.FileHeader{Name: "WEB-INF/lib/shop.jar"})
	if err == nil {
		_, err = io.CopyN(jar, rand.Reader, size)
	}
	if err != nil || archive.Close() != nil {
		t.Fatal(err)
	}
	return war.String()
}

// countBytes returns how much this process has read and written.
func (f *fixture) countBytes() procfs.ProcIO {
	self, err := procfs.Self()
	f.must(err)
	counters, err := self.IO()
	if err != nil {
		f.Skip("the kernel does not count the bytes:", err)
	}
	return counters
}

// A single server writes a WAR file twice: as the file, and unpacked. A member also stores the upload.
func TestDeploymentWritesAnApplicationThreeTimes(t *testing.T) {
	const size = 8 << 20
	f, war := newShop(t, "shop"), makeLargeWAR(t, size)
	app := f.at("base/webapps/shop")
	f.must(os.RemoveAll(app), os.WriteFile(app+".war", []byte(makeLargeWAR(t, size)), 0o644), unpack(app+".war", app, account{UID: -1, GID: -1}, 0o750))
	previous := f.snapshot("base/webapps")

	before := f.countBytes()
	f.upload("shop.war", "", war)
	f.must(f.run(Preview), f.run(Seal), f.run(Install))
	after := f.countBytes()
	written := float64(after.WChar-before.WChar) / size
	t.Logf("written %.1f times", written)
	if written > 3.1 || !exists(app+"/WEB-INF/lib/shop.jar") {
		t.Error("the application is not unpacked, or was written too often")
	}

	f.must(f.run(Restore))
	f.want("base/webapps", previous)
}

func TestSavedVersionSharesNoContentWithAFileOutsideTheStore(t *testing.T) {
	f := newShop(t, "shop")
	war := f.at("base/webapps/shop.war")
	f.must(os.Link(war, f.at("outside/release.war")))
	f.upload("shop.war", "", newWAR)
	f.must(f.run(Seal), f.run(Install))

	// An administrator overwrites first the other name of the previous file, and then the restored file.
	for _, overwritten := range []string{f.at("outside/release.war"), war} {
		f.must(os.WriteFile(overwritten, []byte("a later build"), 0o644), f.run(Restore))
		if got := f.read("base/webapps/shop.war"); got != oldWAR {
			t.Errorf("after a write to %s, the restored file is %.20q", overwritten, got)
		}
	}
}
