package installation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
)

var shop = tree{"WEB-INF/classes/A.class": "1", "WEB-INF/web.xml": "1", "a.jsp": "1", "z.jsp": "1"}

func TestUnpackedDirectory(t *testing.T) {
	const untrack = "rm -r META-INF; touch -d @1 .; "
	for script, want := range map[string]struct {
		edits   string // A removed file has the prefix "-", and an added one "+".
		problem catalog.Code
	}{
		"true":                                  {},
		"touch a.jsp upload.png":                {},
		"rm -r ../a":                            {},
		"printf 2 >a.jsp; touch -d @1 ../a.war": {},

		"cd WEB-INF; touch db.properties classes/app.yml state.dat web.bak.log": {edits: "+WEB-INF/classes/app.yml +WEB-INF/db.properties"},

		"rm a.jsp; echo 2 >z.jsp":                          {edits: "-a.jsp z.jsp"},
		"cp -p a.jsp t; printf 2 >a.jsp; touch -r t a.jsp": {edits: "a.jsp"},

		untrack + "printf 2 >a.jsp":                        {edits: "a.jsp"},
		untrack + "printf 2 >a.jsp; touch -d @1 a.jsp":     {"a.jsp", catalog.CheckWARHidden},
		untrack + "printf 2 >WEB-INF/classes/A.class":      {"WEB-INF/classes/A.class", catalog.CheckWARHidden},
		"rm -r *; echo welcome >index.html; touch -d @1 .": {problem: catalog.CheckWARHidden},
		"rm " + WARTracker + " z.jsp":                      {problem: catalog.CheckPartlyUnpacked},
	} {
		base := tree{"conf/server.xml": serverWithHost("", ""), "webapps/a.war": shop.pack()}.writeTo(t, t.TempDir())
		dir := shop.writeTo(t, base+"/webapps/a")
		runScript(t, dir, "mkdir META-INF; touch -r ../a.war "+WARTracker)
		in := describeCommand(base, startTomcat)

		fillCache(t, in)
		const awaitNewTimestamp = `until touch ../t; [ -n "$(find ../t -newer META-INF)" ]; do :; done; `
		runScript(t, dir, awaitNewTimestamp+script)

		edits, _, err := FindEdits(t.Context(), in.Files, in.Applications[0])
		var names []string
		for _, edit := range edits {
			name := strings.TrimPrefix(edit.Path, dir+"/")
			if edit.IsRemoved {
				name = "-" + name
			} else if edit.IsAdded {
				name = "+" + name
			}
			names = append(names, name)
		}
		problem := new(UnpackChecker).Check(t.Context(), in)
		if err != nil || strings.Join(names, " ") != want.edits || problem.Code != want.problem {
			t.Errorf("%s: got %q, %q, %v; want %+v", script, names, problem.Code, err, want)
		}
	}
}

// fillCache reads an unedited application with a fake clock, by which no file has just been changed.
func fillCache(t *testing.T, in Installation) {
	t.Helper()
	app := in.Applications[0]
	for _, path := range []string{app.Source, app.Unpacked} { // A channel from the bubble could not be used outside.
		p, _, _ := checksums.acquire(t.Context(), path)
		p.release()
		defer func() { p.usedAt = time.Now() }()
	}
	synctest.Test(t, func(t *testing.T) {
		_, sumErr := Checksum(t.Context(), in.Files, app.Source)
		edits, checked, err := FindEdits(t.Context(), in.Files, app)
		if len(edits) > 0 || checked == 0 || err != nil || sumErr != nil || slices.Contains(checksums.paths[app.Unpacked].Checked, 0) {
			t.Fatalf("got %v, %v, %v and the marks %v", edits, err, sumErr, checksums.paths[app.Unpacked].Checked)
		}
	})
}

func TestUnchangedFilesAreNotReadAfterARestart(t *testing.T) {
	content := tree{"WEB-INF/web.xml": "1", "a.js": strings.Repeat("a", 50_000), "b.js": strings.Repeat("b", 500)}
	base := tree{"conf/server.xml": serverWithHost("", ""), "webapps/a.war": content.pack()}.writeTo(t, t.TempDir())
	dir := content.writeTo(t, base+"/webapps/a")
	runScript(t, dir, "mkdir META-INF; touch -r ../a.war "+WARTracker)
	in := describeCommand(base, startTomcat)
	fillCache(t, in)
	if err := SaveChecksums(base + "/cache"); err != nil {
		t.Fatal(err)
	}

	clear(checksums.paths)
	runScript(t, dir, `until touch ../t; [ -n "$(find ../t -newer META-INF)" ]; do :; done; printf c | dd of=b.js conv=notrunc`)
	LoadChecksums(base + "/cache")
	before := ReadBytes()
	_, sumErr := Checksum(t.Context(), in.Files, in.Applications[0].Source)
	edits, _, err := FindEdits(t.Context(), in.Files, in.Applications[0])
	if read := ReadBytes() - before; len(edits) != 1 || err != nil || sumErr != nil || read < 500 || read > 510 {
		t.Errorf("got %v, %v, %v after reading %d bytes, want only those of b.js", edits, err, sumErr, read)
	}
}

func FuzzLoadChecksums(f *testing.F) {
	f.Add(`{"/a":{"stamp":{"size":1},"checked":[1,2]}}`)
	f.Fuzz(func(t *testing.T, content string) {
		LoadChecksums(tree{"cache": content}.writeTo(t, t.TempDir()) + "/cache")
	})
}

func TestRPMIsStartedOncePerChangeOfItsDatabase(t *testing.T) {
	queries := 0
	x := &rpmIndex{dir: tree{"rpmdb.sqlite": "1"}.writeTo(t, t.TempDir()), query: func(...string) string {
		queries++
		return fmt.Sprintf("tomcat %d /etc/tomcat/server.xml\n", queries)
	}}
	for i := range 1000 {
		x.lookUp(fmt.Sprint("/var/lib/tomcat/webapps/ROOT/", i))
	}
	runScript(t, x.dir, "echo update >>rpmdb.sqlite")
	if got := x.lookUp("/etc/tomcat/server.xml"); !slices.Equal(got, []string{"2"}) {
		t.Errorf("got the digests %q after %d queries", got, queries)
	}
}

func TestFailedQueryOfRPMIsRepeated(t *testing.T) {
	output := ""
	x := &rpmIndex{dir: tree{"rpmdb.sqlite": "1"}.writeTo(t, t.TempDir()), query: func(...string) string { return output }}
	x.lookUp(sharedJarDir + "postgresql.jar")
	output, x.readAt = "tomcat 1 /etc/tomcat/web.xml\n", x.readAt.Add(-time.Hour)
	if x.lookUp("/etc/tomcat/web.xml") == nil {
		t.Error("the file of the package is still unknown")
	}
}
