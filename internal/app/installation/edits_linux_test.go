package installation

import (
	"strings"
	"testing"
	"testing/synctest"

	"hacluster/internal/core/catalog"
)

var shop = tree{"WEB-INF/classes/A.class": "1", "WEB-INF/web.xml": "1", "a.jsp": "1", "z.jsp": "1"}

func TestUnpackedDirectory(t *testing.T) {
	const untrack = "rm -r META-INF; touch -d @1 .; "
	for script, want := range map[string]struct {
		edits   string // A removed file has the prefix "-".
		problem catalog.Code
	}{
		"true":                                  {},
		"touch a.jsp upload.png":                {},
		"rm -r ../a":                            {},
		"printf 2 >a.jsp; touch -d @1 ../a.war": {},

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

		// With the fake clock, no file has just been changed, so the scanner caches every checksum.
		var scanner EditScanner
		synctest.Test(t, func(t *testing.T) {
			if edits, err := scanner.Edits(t.Context(), in.Files, in.Applications[0]); len(edits) > 0 || len(scanner.checksums) != len(shop) {
				t.Fatalf("got %v, %v and %d checksums", edits, err, len(scanner.checksums))
			}
		})
		const awaitNewTimestamp = `until touch ../t; [ -n "$(find ../t -newer META-INF)" ]; do :; done; `
		runScript(t, dir, awaitNewTimestamp+script)

		edits, err := scanner.Edits(t.Context(), in.Files, in.Applications[0])
		var names []string
		for _, edit := range edits {
			name := strings.TrimPrefix(edit.Path, dir+"/")
			if edit.IsRemoved {
				name = "-" + name
			}
			names = append(names, name)
		}
		problem := new(UnpackChecker).Check(t.Context(), in)
		if err != nil || strings.Join(names, " ") != want.edits || problem.Code != want.problem {
			t.Errorf("%s: got %q, %q, %v; want %+v", script, names, problem.Code, err, want)
		}
	}
}
