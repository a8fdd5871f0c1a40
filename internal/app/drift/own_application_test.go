package drift

import (
	"os"
	"testing"
	"time"

	"hacluster/internal/app/installation"
)

func TestWARReplacesTheOwnApplicationOfAStandbyOnlyByName(t *testing.T) {
	const page = "webapps/ROOT/index.jsp"
	serveDirectory := func(n *node) {
		n.write(t, page, "directory")
		n.installed[0].Applications = []installation.Application{{Name: "ROOT", Form: installation.FormDirectory, Source: n.path("webapps/ROOT")}}
	}
	serveWAR := func(p pair) {
		p.must(os.RemoveAll(p.n1.path("webapps/ROOT")))
		p.n1.write(t, "webapps/ROOT.war", packPage(t, "index.html", "shop"))
		p.must(os.Chtimes(p.n1.path("webapps/ROOT.war"), time.Time{}, time.Unix(1, 0)))
		p.n1.installed[0].Applications = []installation.Application{{Name: "ROOT", Form: installation.FormWAR,
			Source: p.n1.path("webapps/ROOT.war"), Unpacked: p.n1.path("webapps/ROOT")}}
	}
	expect := func(p pair, when string, needsName bool) {
		t.Helper()
		p.scan()
		got := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences
		if len(got) != 1 || got[0].MayBeIntended() != needsName || got[0].NeedsOnlySync() == needsName {
			t.Errorf("%s: %+v", when, got)
		}
	}

	p := newTomcatPair(t)
	serveDirectory(p.n2)
	serveWAR(p)
	expect(p, "only the standby has had the directory", true)
	p.n2.write(t, page, "edited on the standby")
	expect(p, "the standby has edited its own directory", true)

	p = newTomcatPair(t)
	serveDirectory(p.n1)
	serveDirectory(p.n2)
	p.scan()
	p.scan()
	serveWAR(p)
	expect(p, "the owner has replaced the common directory", false)
	p.n2.write(t, page, "edited on the standby")
	expect(p, "the standby has edited the common directory", true)
}

func TestWARReplacesTheWelcomePage(t *testing.T) {
	const war, root = "tomcat|$CATALINA_BASE/webapps/ROOT.war", "tomcat|$CATALINA_BASE/webapps/ROOT"
	here, there := &reading{}, &Inventory{Files: map[string]File{war: {Sum: "shop", Unpacked: root, Revision: Revision{ID: 1, Origin: OriginFound}}}}
	here.Files = map[string]File{root + "/index.html": {Sum: "welcome", IsPackaged: true, isOwn: true, Revision: Revision{ID: 2, Origin: OriginFound}}}
	if d := newComparison(here, there, perNodePattern(nil), time.Time{}).compareFile(war); !d.NeedsOnlySync() {
		t.Errorf("%+v", d)
	}
}
