package installation

import (
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"hacluster/internal/base/servicefs"
)

func TestLongNameInArchiveIsAbbreviated(t *testing.T) {
	war := tree{"missing/\x1b" + strings.Repeat("</", 1500) + "A.class": "1"}
	base := tree{"conf/server.xml": serverWithHost("", ""), "webapps/a.war": war.pack(), "webapps/a/x": ""}.writeTo(t, t.TempDir())
	file := new(UnpackChecker).Check(t.Context(), describeCommand(base, startTomcat)).Args["file"]
	if !strings.HasPrefix(file, "missing/") || len(file) > 300 || strings.Contains(file, "\x1b") {
		t.Errorf("the problem names %.20q, with %d bytes", file, len(file))
	}
}

func expectAllocationBelow(t *testing.T, mebibytes uint64, work func()) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	if got := (after.TotalAlloc - before.TotalAlloc) >> 20; got >= mebibytes {
		t.Errorf("allocated %d MiB", got)
	}
}

func TestSparseArchiveClaimsMillionsOfEntries(t *testing.T) {
	const offset, entries = 2_000_000_000, 60_000_000
	var end []byte
	for _, field := range []any{
		[]byte("PK\x06\x06"), uint64(44), [12]byte{}, []uint64{entries, entries, 0, offset},
		[]byte("PK\x06\x07"), uint32(0), uint64(offset), uint32(1),
		[]byte("PK\x05\x06"), []int32{0, -1, -1, -1}, uint16(0),
	} {
		end, _ = binary.Append(end, binary.LittleEndian, field)
	}
	file, err := os.Create(t.TempDir() + "/a.war")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt(end, offset); err != nil {
		t.Fatal(err)
	}

	expectAllocationBelow(t, 10, func() {
		if _, _, err := OpenArchive(servicefs.FS{}, file.Name()); err == nil {
			t.Error("the archive was accepted")
		}
	})
}

func TestLongDirectoryIsNotRepeatedForEachEntry(t *testing.T) {
	war := tree{}
	for i := range 30_000 {
		war[fmt.Sprint(i)] = ""
	}
	base := tree{"a.war": war.pack()}.writeTo(t, t.TempDir())
	app := Application{Source: base + "/a.war", Unpacked: base + strings.Repeat("/"+strings.Repeat("d", 200), 5)}
	expectAllocationBelow(t, 30, func() { _, _, _ = compareUnpacked(t.Context(), servicefs.FS{}, app) })
}

func TestLongHostNameIsNotRepeatedForEachApplication(t *testing.T) {
	server := strings.Replace(serverWithHost("", ""), `"h"`, `"`+strings.Repeat("h", 500_000)+`"`, 1)
	base := tree{"conf/server.xml": server, "webapps/a/x": "", "webapps/b/x": ""}.writeTo(t, t.TempDir())
	if size := len(fmt.Sprint(describeCommand(base, startTomcat).Applications)); size > 10_000 {
		t.Errorf("two applications take %d bytes", size)
	}
}

func TestConfigurationHasTotalLimit(t *testing.T) {
	base := tree{"a.xml": strings.Repeat(" ", maxFileBytes)}.writeTo(t, t.TempDir())
	var r serverReader
	for i := range maxApps {
		if _, err := r.readFile(base + "/a.xml"); err != nil && i > 0 {
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
	t.Errorf("%d descriptors of the maximum size were read", maxApps)
}
