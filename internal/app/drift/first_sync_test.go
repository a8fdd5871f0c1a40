package drift

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/proc"
)

func TestUneditedPackageFileIsBehindAnEdit(t *testing.T) {
	found := func(id RevisionID, wasServed bool) Revision {
		return Revision{ID: id, Origin: OriginFound, WasServed: wasServed}
	}
	packaged, edited := File{Sum: "default", IsPackaged: true, Revision: found(1, false)}, File{Sum: "edit", Revision: found(2, true)}
	enabled, upgraded, ownEdit := packaged, packaged, File{Sum: "other", Revision: found(3, false)}
	enabled.IsOptional, upgraded.Origin = true, OriginUpgraded

	for name, c := range map[string]struct {
		here, there File
		want        State
	}{
		"default on the standby":              {packaged, edited, Behind},
		"default site on the standby":         {enabled, File{}, Behind},
		"default on the owner that took over": {edited, packaged, Ahead},
		"edit that no user has had":           {ownEdit, packaged, Undecided},
		"two edits":                           {ownEdit, edited, Undecided},
		"two defaults":                        {packaged, File{Sum: "newer", IsPackaged: true, Revision: found(4, true)}, Packaged},
		"from before an upgrade":              {upgraded, edited, Inherited},
	} {
		if got := orderFiles(c.here, c.there); got != c.want {
			t.Errorf("%s: the file is %s, want %s", name, got, c.want)
		}
	}
}

func TestRootWARThatThePackageCanHideIsADifference(t *testing.T) {
	p := newTomcatPair(t)
	writeWelcomePage := func(n *node, dir string) {
		n.write(t, dir+"/index.html", "It works")
		n.write(t, dir+"/META-INF/context.xml", "<Context/>")
	}
	unpack := func(n *node) {
		p.must(os.RemoveAll(n.path("webapps/ROOT")))
		n.write(t, "webapps/ROOT/index.html", "shop")
		n.write(t, "webapps/ROOT/"+installation.WARTracker, "")
		p.must(os.Chtimes(n.path("webapps/ROOT/"+installation.WARTracker), time.Time{}, time.Unix(1, 0)))
	}
	expect := func(when string, want ...Kind) {
		t.Helper()
		var got []Kind
		for _, d := range p.n2.detector.Compare(t.Context(), "idm", "n1").Differences {
			if got = append(got, d.Kind); d.State.BlocksMove() || d.File != p.n2.path("webapps/ROOT.war") {
				t.Errorf("%s: %+v", when, d)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: the differences are %q, want %q", when, got, want)
		}
	}
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "webapps/ROOT.war", packPage(t, "index.html", "shop"))
		p.must(os.Chtimes(n.path("webapps/ROOT.war"), time.Time{}, time.Unix(1, 0)))
		n.installed[0].Applications = []installation.Application{{Name: "ROOT", Form: installation.FormWAR,
			Source: n.path("webapps/ROOT.war"), Unpacked: n.path("webapps/ROOT")}}
	}
	unpack(p.n1)
	expect("without Debian's package")

	for _, n := range []*node{p.n1, p.n2} {
		n.installed[0].Home = n.path("share/" + filepath.Base(n.dir))
		writeWelcomePage(n, "share/"+filepath.Base(n.dir)+"-root/default_root")
	}
	expect("before an update", NotUnpacked)
	p.n2.process = Process{PID: 1}
	expect("while Tomcat runs, and unpacks the file by itself")
	writeWelcomePage(p.n2, "webapps/ROOT")
	expect("after an update", NotUnpacked)
	unpack(p.n2)
	expect("after a sync")
}

func TestNameThatIsNotUTF8IsCompared(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems have no such names")
	}
	const name = "conf/gr\xfc\xdfe.properties"
	p := newTomcatPair(t)
	p.n1.write(t, name, "a=1")
	p.n2.write(t, name, "a=1")
	p.scan()
	p.expect()

	p.must(p.n2.detector.saveHistory(false))
	p.n2.start(t, *p.n2.state)
	p.n1.write(t, name, "a=22")
	p.expect("gr\xfc\xdfe.properties behind")
}

func FuzzEscapeName(f *testing.F) {
	f.Add("gr\xfc\xdfe/ü\uFFFD")
	f.Fuzz(func(t *testing.T, name string) {
		unescapeName(name) // Another member can send any key.
		escaped := escapeName(name)
		if !utf8.ValidString(escaped) || !strings.Contains(name, escapeMark) && unescapeName(escaped) != name {
			t.Errorf("%q becomes %q", name, escaped)
		}
	})
}

func TestFileBelowAMountThatTheOwnerLacksIsMarked(t *testing.T) {
	for name, c := range map[string]struct {
		point, fsType       string
		isOnOwner, isMarked bool
	}{
		"inside":            {"conf/share", "ext4", false, true},
		"the directory":     {"conf", "ext4", false, true},
		"a share above":     {"", "nfs4", false, true},
		"a partition above": {"", "ext4", false, false},
		"mounted on both":   {"conf/share", "nfs4", true, false},
		"another directory": {"conf/shared", "nfs4", false, false},
	} {
		p := newTomcatPair(t)
		p.n1.write(t, "conf/share/a/upload.xml", "<a/>")
		p.n2.write(t, "conf/share/a/upload.xml", "<a/>")
		p.scan()
		p.must(os.RemoveAll(p.n1.path("conf/share/a")))
		p.n1.mounts = []proc.Mount{{Point: p.n1.path(c.point), FSType: "autofs"}}
		p.n2.mounts = []proc.Mount{{Point: p.n2.path(c.point), FSType: c.fsType}}
		if c.isOnOwner {
			p.n1.mounts[0].FSType = c.fsType
		}

		report := p.n2.detector.Compare(t.Context(), "idm", "n1")
		advice := report.Summarize().Advice
		if len(report.Differences) != 1 || (report.Differences[0].Remedy() == Mount) != c.isMarked {
			t.Errorf("%s: %+v", name, report.Differences)
		}
		if c.isMarked && (advice.Mount != p.n2.path(c.point) || !advice.HasNoCopy) {
			t.Errorf("%s: the advice is %+v", name, advice)
		}
	}
}

func TestChangedKeystorePasswordIsRecognized(t *testing.T) {
	for _, c := range []struct {
		file, owner, standby string
		want                 bool
	}{
		{"setenv.sh", "A=1\nO=\"-Xmx1g -Djavax.net.ssl.keyStorePassword=new\"", "A=2\nO=\"-Xmx1g -Djavax.net.ssl.keyStorePassword=old\"", true},
		{"setenv.sh", `O="-Xmx2g -DkeystorePass=same"`, `O="-Xmx1g -DkeystorePass=same"`, false},
		{"setenv.sh", `export KEYSTORE_PASSWORD="a new one"`, "", true},
		{"tomcat.env", "KEYSTORE_PASSWORD='a new one'", "KEYSTORE_PASSWORD='a new two'", true},
		{"override.conf", "[Service]\nEnvironment=tls.secret=new", "[Service]\nEnvironment=tls.secret=old", true},
		{"override.conf", "[Service]\nEnvironment=DB_PASSWORD=new", "[Service]\nEnvironment=DB_PASSWORD=old", false},
		{"catalina.properties", "tls.secret=new", "tls.secret=old", true},
	} {
		p := newTomcatPair(t)
		for n, content := range map[*node]string{p.n1: c.owner, p.n2: c.standby} {
			n.installed[0].ConfigFile = n.path("conf/server.xml")
			n.write(t, "conf/server.xml", `<Certificate certificateKeystorePassword="${tls.secret}"/>`)
			if content != "" {
				n.write(t, "conf/"+c.file, content)
			}
		}
		if got := p.n2.detector.Compare(t.Context(), "idm", "n1").Differences; len(got) != 1 || got[0].ChangesKeyPassword() != c.want {
			t.Errorf("%s: %+v", c.owner, got)
		}
	}
}
