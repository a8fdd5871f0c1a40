package drift

import (
	"archive/zip"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"

	"hacluster/internal/app/installation"
	"hacluster/resources"
)

const windowsServerXML = `<Server><Service>
<Connector SSLEnabled="true" keystoreFile="${data}/keys/site.pfx" truststoreFile="${data}/My Apps/secret.xml"/>
<Engine><Host name="localhost" appBase="${data}/My Apps"/><Host name="remote" appBase="\\server\share\apps"/></Engine>
</Service></Server>`

// windowsPair has two Tomcat services in different directories. Their applications are outside these directories.
type windowsPair struct {
	*testing.T
	owner, standby *node
	service        string
	options        map[*node][]string
}

func newWindowsPair(t *testing.T) *windowsPair {
	p := &windowsPair{T: t, service: "had test " + rand.Text(), options: map[*node][]string{}}
	p.owner, p.standby = newPair(t, Files{Except: []string{"CONF/own.*"}})
	for _, n := range []*node{p.owner, p.standby} {
		n.write(t, "Tomcat 10/conf/server.xml", windowsServerXML)
		n.write(t, "Tomcat 10/conf/own.txt", rand.Text())
		n.write(t, "My Apps/shop.war", "PK\x00 1")
		n.write(t, "keys/site.pfx", "\x00 1")
	}
	t.Cleanup(func() {
		key := `HKLM\` + filepath.Dir(installation.ProcrunKey(p.service))
		p.check(exec.Command("reg", "delete", strings.Replace(key, `\Apache`, `\WOW6432Node\Apache`, 1), "/f").Run())
	})
	p.expect()
	return p
}

func (p *windowsPair) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// describe reads the installation of a node. The nodes take turns with one registry key.
func (p *windowsPair) describe(n *node) {
	key, _, err := registry.CreateKey(registry.LOCAL_MACHINE, installation.ProcrunKey(p.service)+`\Java`,
		registry.SET_VALUE|registry.WOW64_32KEY)
	p.check(err)
	defer key.Close()
	base := n.path("Tomcat 10")
	options := []string{"-Dcatalina.home=" + base, "-Djava.io.tmpdir=" + strings.ToUpper(base) + `\temp`, "-Ddata=..", "-DjvmRoute=" + n.name}
	p.check(key.SetStringsValue("Options", append(options, p.options[n]...)))

	in, err := installation.DescribeService(p.service, resources.Spec{Name: "tomcat"})
	p.check(err)
	if len(in.AppBases) != 1 {
		p.Fatalf("got %+v, want only the local appBase", in.AppBases)
	}
	n.installed = []installation.Installation{in}
}

// expect checks how the standby differs from the owner.
func (p *windowsPair) expect(want ...string) {
	p.Helper()
	p.describe(p.owner)
	p.describe(p.standby)
	p.owner.detector.Scan(p.Context())

	var got []string
	all := p.standby.detector.Scan(p.Context()).Differences
	for _, d := range all {
		_, name := filepath.Split(d.File)
		got = append(got, strings.TrimSpace(name+" "+string(d.Kind)+" "+string(d.State)))
	}
	if !slices.Equal(got, want) {
		p.Fatalf("got %q, want %q: %+v", got, want, all)
	}
}

func TestWindowsTomcatsAreCompared(t *testing.T) {
	for _, c := range []struct{ file, content, want string }{
		{"My Apps/shop.war", "PK\x00 22", "shop.war changed behind"},
		{"My Apps/NEW.WAR", "PK\x00", "NEW.WAR missing behind"},
		{"My Apps/pages/index.jsp", "page", "index.jsp missing behind"},
		{"keys/site.pfx", "\x00 22", "site.pfx changed behind"},
		{"Tomcat 10/lib/driver.jar", "PK\x00", "driver.jar missing behind"},
		{"Tomcat 10/lib/catalina.jar", "PK\x00", "catalina.jar missing packaged"},
	} {
		p := newWindowsPair(t)
		p.owner.write(t, c.file, c.content)
		p.expect(c.want)
		p.standby.write(t, c.file, c.content)
		p.expect()
	}
}

func TestWindowsHabitsAreNoDifference(t *testing.T) {
	p := newWindowsPair(t)
	p.owner.write(t, "Tomcat 10/conf/server.xml", strings.ReplaceAll(windowsServerXML, "\n", "\r\n"))
	p.owner.write(t, "Tomcat 10/conf/server - Copy.xml", windowsServerXML)
	p.owner.write(t, "Tomcat 10/conf/server - Kopie (2).xml", windowsServerXML)
	p.owner.write(t, "Tomcat 10/conf/server — копия.xml", windowsServerXML)
	p.owner.write(t, "Tomcat 10/lib/Driver.JAR", "PK\x00")
	p.standby.write(t, "Tomcat 10/lib/driver.jar", "PK\x00")
	p.expect()

	// The name of a WAR file is part of the URL.
	p.owner.write(t, "My Apps/Admin.war", "PK\x00")
	p.standby.write(t, "My Apps/admin.war", "PK\x00")
	p.expect("Admin.war missing behind", "admin.war extra ahead")
}

func TestServerXMLSelectsNoForeignTextFile(t *testing.T) {
	p := newWindowsPair(t)
	p.owner.write(t, "My Apps/secret.xml", "<secret/>")
	p.expect()
}

// writeWAR gives both members a WAR file in which the content of each entry is its name.
func (p *windowsPair) writeWAR(path string, entries ...string) {
	var content strings.Builder
	archive := zip.NewWriter(&content)
	for _, name := range entries {
		entry, err := archive.Create(name)
		p.check(err)
		fmt.Fprint(entry, name)
	}
	p.check(archive.Close())
	p.owner.write(p.T, path, content.String())
	p.standby.write(p.T, path, content.String())
}

// backdate makes a directory too old for Tomcat to be unpacking into it.
func (p *windowsPair) backdate(dir string) {
	p.check(os.Chtimes(dir, time.Time{}, time.Now().Add(-time.Hour)))
}

func TestEntriesThatDifferOnlyInCaseAreNoEdit(t *testing.T) {
	p := newWindowsPair(t)
	p.writeWAR("My Apps/shop.war", "Images/Logo.png", "images/logo.png")
	p.owner.write(t, "My Apps/shop/Images/Logo.png", "images/logo.png")
	p.backdate(p.owner.path("My Apps/shop"))
	p.expect()

	p.owner.write(t, "My Apps/shop/Images/Logo.png", "edited")
	p.expect("logo.png changed behind")
}

// The service can declare any directory to be the unpacked form of its own WAR file.
func TestForgedWARShowsNoValuesOfForeignFile(t *testing.T) {
	p := newWindowsPair(t)
	p.writeWAR("Tomcat 10/temp/forged.war", "unattend.xml", "WEB-INF/web.xml")
	for _, n := range []*node{p.owner, p.standby} {
		n.write(t, "Tomcat 10/conf/Catalina/localhost/Panther.xml", `<Context docBase="${catalina.base}/temp/forged.war"/>`)
		n.write(t, "My Apps/Panther/unattend.xml", `<account name="foreign`+n.name+`"/>`)
		n.write(t, "My Apps/Panther/WEB-INF/web.xml", `<servlet name="setting`+n.name+`"/>`)
		p.backdate(n.path("My Apps/Panther"))
		p.describe(n)
	}

	shown := strings.Join(p.standby.scan(t), "\n")
	if strings.Contains(shown, "foreignn1") || !strings.Contains(shown, "settingn1") {
		t.Errorf("want only the values of web.xml, got:\n%s", shown)
	}
}

func TestServerXMLStartsNoSearchOfTheDisk(t *testing.T) {
	p := newWindowsPair(t)
	search := strings.NewReplacer("keys/site.pfx", "My Apps/*/*.key", `\\server\share\apps`, "${data}/My Apps/*")
	for _, n := range []*node{p.owner, p.standby} {
		n.write(t, "Tomcat 10/conf/server.xml", search.Replace(windowsServerXML))
	}
	p.owner.write(t, "My Apps/private/other.key", "key")
	p.expect()
}

func TestJavaOptionMayNameItsNode(t *testing.T) {
	p := newWindowsPair(t)
	p.options[p.owner], p.options[p.standby] = []string{`-Xloggc:D:\logs\n1.log`}, []string{`-Xloggc:D:\logs\n2.log`}
	p.expect()
}

func TestJavaOptionsInRegistryAreCompared(t *testing.T) {
	p := newWindowsPair(t)
	p.options[p.owner] = []string{"-Ddb.url=new"}
	p.expect("Parameters changed behind")
	p.options[p.standby] = p.options[p.owner]
	p.expect()
}

func TestFileCanBeReplacedWhileItIsRead(t *testing.T) {
	p := newWindowsPair(t)
	war := p.owner.path("My Apps/shop.war")
	file, err := p.owner.installed[0].Files.Open(war)
	p.check(err)
	defer file.Close()

	p.check(exec.Command("cmd", "/c", "copy", "/y", p.standby.path("My Apps/shop.war"), war).Run())
	p.check(errors.Join(os.WriteFile(war, nil, 0o644), os.Rename(war, war+".old"), os.Remove(war+".old")))
}

func TestChangeThatKeepsSizeAndDateIsFound(t *testing.T) {
	p := newWindowsPair(t)
	war := p.owner.path("My Apps/shop.war")
	before, err := os.Stat(war)
	p.check(err)

	const clockResolution = 50 * time.Millisecond
	time.Sleep(time.Until(before.ModTime().Add(clockResolution)))
	p.owner.write(t, "My Apps/shop.war", "PK\x00 2")
	p.check(os.Chtimes(war, time.Time{}, before.ModTime()))
	p.expect("shop.war changed behind")
}

func TestAppBaseBehindJunctionIsReported(t *testing.T) {
	if windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil {
		t.Skip("Wine has no junctions")
	}
	p := newWindowsPair(t)
	p.check(os.Rename(p.owner.path("My Apps"), p.owner.path("moved")))
	p.check(exec.Command("cmd", "/c", "mklink", "/J", p.owner.path("My Apps"), p.owner.path("moved")).Run())
	p.expect("not-compared")
}
