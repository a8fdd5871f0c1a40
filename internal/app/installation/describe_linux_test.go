package installation

import (
	"archive/zip"
	"crypto/ed25519"
	"crypto/md5"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

// tree holds the contents of files by their names. In a text file, "@" stands for the directory of the tree.
type tree map[string]string

func (files tree) writeTo(t testing.TB, dir string) string {
	t.Helper()
	for name, text := range files {
		if !strings.HasPrefix(text, "PK") {
			text = strings.ReplaceAll(text, "@", dir)
		}
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

var buildTime = time.Unix(1_700_000_000, 0)

// pack returns an archive whose entries are sorted by name.
func (files tree) pack() string {
	var out strings.Builder
	archive := zip.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		entry, _ := archive.CreateHeader(&zip.FileHeader{Name: name, Modified: buildTime})
		_, _ = io.WriteString(entry, files[name])
	}
	archive.Close()
	return out.String()
}

// newProtectedDir returns a directory that no other user can modify, whatever the umask is.
func newProtectedDir(t testing.TB) string {
	dir := t.TempDir()
	runScript(t, dir, "chmod 700 .")
	return dir
}

func runScript(t testing.TB, dir, script string) {
	t.Helper()
	shell := exec.Command("sh", "-ec", script)
	shell.Dir = dir
	if out, err := shell.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func describeCommand(dir, command string) Installation {
	unit := resources.StartCheck{Command: splitWords(strings.ReplaceAll(command, "@", dir)), Dir: dir}
	return Describe(unit, resources.Spec{Name: "app"})
}

const startTomcat, startApache, startJar = "@/bin/startup.sh", "@/bin/apachectl start", "/usr/bin/java -jar shop.jar"

func serverWithHost(attributes, content string) string {
	return `<Server><Service><Engine><Host name="h" ` + attributes + ">" + content + "</Host></Engine></Service></Server>"
}

func TestApplicationsAreFoundWhereTomcatLoadsThem(t *testing.T) {
	const descriptor = "conf/Catalina/h/a.xml"
	for name, c := range map[string]struct {
		host, contexts string
		files          tree
		want           string // For each application: its source, unpacked directory and work directory.
	}{
		"WAR file":     {want: "[webapps/a.war webapps/a work/Catalina/h/a]"},
		"unpacked":     {files: tree{"webapps/a/x": ""}, want: "[webapps/a.war webapps/a work/Catalina/h/a]"},
		"stays packed": {host: `unpackWARs="false" workDir="w"`, want: "[webapps/a.war  w/a]"},
		"directory":    {host: `appBase="apps" workDir="w"`, files: tree{"apps/docs/x": "", "apps/README": ""}, want: "[apps/docs  w/docs]"},
		"bundled":      {host: `appBase="apps"`, files: tree{"apps/docs/cluster-howto.html": ""}},
		"ignored":      {host: `deployIgnore="a.*"`},
		"numbered": {host: `workDir="w"`, files: tree{"webapps/a##2.war": ""},
			want: "[webapps/a##2.war webapps/a##2 w/a##2][webapps/a.war webapps/a w/a]"},
		"descriptor": {files: tree{descriptor: `<Context docBase="${wars}/b.war" workDir="w"/>`, "bin/setenv.sh": `JAVA_OPTS="-Dwars=@/opt"`},
			want: "[opt/b.war webapps/a w]"},
		"docBase in appBase": {files: tree{descriptor: `<Context docBase="b.war" workDir="w"/>`}, want: "[webapps/a.war webapps/a w]"},
		"server.xml": {host: `autoDeploy="false" deployOnStartup="false"`, contexts: `<Context path="" docBase="a"/>`,
			want: "[webapps/a.war webapps/ROOT work/Catalina/h/ROOT]"},
		"context in the WAR file": {files: tree{"webapps/a.war": tree{"META-INF/context.xml": `<Context workDir="w"/>`}.pack()},
			want: "[webapps/a.war webapps/a w]"},
	} {
		dir := tree{"conf/server.xml": serverWithHost(c.host, c.contexts), "webapps/a.war": ""}.writeTo(t, t.TempDir())
		in := describeCommand(c.files.writeTo(t, dir), startTomcat)

		got := ""
		for _, app := range in.Applications {
			got += strings.ReplaceAll(fmt.Sprint([]string{app.Source, app.Unpacked, app.WorkDir}), dir+"/", "")
			if app.Form == FormWAR && !isCompared(in, app.Source) {
				t.Errorf("%s: %s is not among %q", name, app.Source, in.Paths)
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestChangesThatTomcatDoesNotDeployNeedARestart(t *testing.T) {
	const declared = `<Context path="/a" docBase="a.war"/>`
	for _, c := range []struct {
		host, contexts, file string
		want                 bool
	}{
		{"", "", "webapps/a.war", false},
		{"", declared, "webapps/a.war", true},
		{`autoDeploy="false"`, "", "webapps/a.war", true},
		{`autoDeploy="false"`, "", "webapps/b/WEB-INF/lib/b.jar", true},
		{`autoDeploy="false"`, "", "webapps/b/index.jsp", false},
	} {
		dir := tree{"conf/server.xml": serverWithHost(c.host, c.contexts), "webapps/a.war": "", "webapps/b/WEB-INF/web.xml": ""}.writeTo(t, t.TempDir())
		if got := describeCommand(dir, startTomcat).NeedsRestartAfterChange(filepath.Join(dir, c.file)); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func isCompared(in Installation, path string) bool {
	return slices.ContainsFunc(in.Paths, func(pattern string) bool {
		isMatch, _ := filepath.Match(pattern, path)
		return isMatch
	})
}

func expectCompared(t *testing.T, in Installation, dir string, want map[string]bool) {
	t.Helper()
	for name, isWanted := range want {
		if isCompared(in, filepath.Join(dir, name)) != isWanted {
			t.Errorf("%s: compared is not %t: %q", name, isWanted, in.Paths)
		}
	}
}

func TestApache(t *testing.T) {
	dir := tree{"envvars": "export TLS=@/live", "conf/httpd.conf": "Define SITE shop\nIncludeOptional sites\n# Include old.conf",
		"sites/a/shop.conf": "\ufeff  sslcertificatefile \\\r\n \"${TLS}/${SITE}/fullchain.pem\"\r\nInclude conf/*.conf"}.writeTo(t, newProtectedDir(t))
	expectCompared(t, describeCommand(dir, startApache), dir, map[string]bool{"conf/httpd.conf": true, "envvars": true, "sites": true,
		"live/shop/fullchain.pem": true, "live/shop/cert.pem": true, "old.conf": false})
}

func TestUserHomeIsThatOfTheAccount(t *testing.T) {
	account, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	dir := tree{"conf/server.xml": `<Server><Service><Connector SSLEnabled="true" keystoreFile="${user.home}/.keystore"/></Service></Server>`}.
		writeTo(t, newProtectedDir(t))
	unit := resources.StartCheck{Command: []string{dir + "/bin/startup.sh"}, User: servicefs.User{Name: account.Username}}
	keystore := filepath.Join(account.HomeDir, ".keystore")
	if in := Describe(unit, resources.Spec{Name: "app"}); !slices.Equal(in.TLSFiles, []string{keystore}) {
		t.Errorf("got %q, and omitted %q", in.TLSFiles, in.Omitted)
	}

	// daemon.sh changes to another user, so a guess could make the member not ready.
	if in := describeCommand(dir, "@/bin/daemon.sh"); len(in.TLSFiles) > 0 || in.Omitted["the files that are named in keystoreFile"] == "" {
		t.Errorf("got %q, and omitted %q", in.TLSFiles, in.Omitted)
	}
}

func TestSetenvSeesTheVariablesOfTheStartScript(t *testing.T) {
	dir := tree{"conf/server.xml": serverWithHost("", ""), "bin/local.sh": "A=local",
		"bin/setenv.sh": `. "$PRGDIR/local.sh"; [ -z "$JAVA_HOME" ] && JAVA_HOME=/no/java`}.writeTo(t, newProtectedDir(t))
	if in := describeCommand(dir, startTomcat); in.Env["A"] != "local" || in.Env["JAVA_HOME"] != "/no/java" {
		t.Errorf("got %q", in.Env)
	}

	// Debian's script has searched for Java by then, so the standby does not lack /no/java.
	if in := describeCommand(dir, "@/bin/"+debianLauncher); IsLiteralPath(in.Env["JAVA_HOME"]) {
		t.Errorf("got %q", in.Env)
	}
}

func TestExecutableJar(t *testing.T) {
	dir := tree{"config/application-prod.yml": "server:\n  ssl:\n    key-store: file:tls.p12"}.writeTo(t, t.TempDir())
	for _, command := range []string{startJar, "@/shop.jar", "/bin/sh -c 'exec java -jar @/shop.jar'"} {
		expectCompared(t, describeCommand(dir, command), dir, map[string]bool{"shop.jar": true, "application.properties": true,
			"config/application-prod.yml": true, "tls.p12": true, "application.log": false})
	}
	if in := describeCommand(dir, "@/bin/server"); in.Kind != "" {
		t.Errorf("another program is described as %+v", in)
	}
}

func TestOnlyProtectedFilesSelectFilesOfRoot(t *testing.T) {
	const secret = "/root/secret.war"
	for _, c := range []struct{ command, file, text string }{
		{startTomcat, "conf/server.xml", `<Server><Service><Connector SSLEnabled="true" keystoreFile="` + secret + `"/></Service></Server>`},
		{startTomcat, "conf/server.xml", serverWithHost(`appBase="/root"`, "")},
		{startTomcat, "conf/Catalina/h/a.xml", `<Context docBase="` + secret + `"/>`},
		{startTomcat, "conf/catalina.properties", "apps=/root"},
		{startTomcat, "bin/setenv.sh", "JAVA_OPTS=-Dapps=/root"},
		{startApache, "sites/a.conf", "SSLCertificateKeyFile " + secret},
		{startJar, "application.properties", "server.ssl.key-store=" + secret},
	} {
		for script, want := range map[string]bool{"true": true, "chmod g+w " + c.file: false, "chmod g+w " + filepath.Dir(c.file): false} {
			files := tree{"conf/server.xml": serverWithHost(`appBase="${apps:-webapps}"`, ""), "conf/httpd.conf": "Include sites/*"}
			files[c.file] = c.text
			dir := files.writeTo(t, newProtectedDir(t))
			runScript(t, dir, script)
			if in := describeCommand(dir, c.command); isCompared(in, secret) != want {
				t.Errorf("%s after %q: got %q", c.text, script, in.Paths)
			}
		}
	}
}

func TestNamesAreEqualOnAllMembers(t *testing.T) {
	a := Installation{Kind: Tomcat, Base: "/srv/a", Home: "/srv/a/10.1"}
	b := Installation{Kind: Tomcat, Base: "/srv/b", Home: "/opt/10.2"}
	for path, want := range map[string]string{"/srv/a/conf/x": "/srv/b/conf/x", "/srv/a/10.1/lib": "/opt/10.2/lib", "/srv/ab": "/srv/ab"} {
		if got := b.Path(a.Name(path)); got != want {
			t.Errorf("%s becomes %s, want %s", path, got, want)
		}
	}
}

func TestIsProgramFile(t *testing.T) {
	for name, want := range map[string]bool{"WEB-INF/web.xml": true, "WEB-INF/classes/a/cache/B.class": true, "a/b.jsp": true,
		"js/app.js": true, "WEB-INF/classes/app.log": false, "WEB-INF/data/users.xml": false, "static/uploads/a.html": false, "a.png": false,
		"assets/.cache/app.js": true, "assets/cache/app.js": false} {
		if IsProgramFile(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

func TestCertificateExpiry(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	text := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY"}))
	for _, expiry := range []time.Time{buildTime, buildTime.Add(-time.Hour)} {
		template := &x509.Certificate{NotAfter: expiry}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		if err != nil {
			t.Fatal(err)
		}
		text += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	dir := tree{"conf/httpd.conf": "SSLCertificateFile own\nSSLCACertificateFile ca", "own": text, "ca": text}.writeTo(t, newProtectedDir(t))

	in := describeCommand(dir, startApache)
	if own, ca := in.CertificateExpiry(dir+"/own"), in.CertificateExpiry(dir+"/ca"); !own.Equal(buildTime) || !ca.IsZero() {
		t.Errorf("got %v and %v", own, ca)
	}
}

func TestIsPackaged(t *testing.T) {
	want := map[string]bool{"conf/ucf": true, "conf/dpkg": true, "conf/updating": true, "conf/upstream": true, "lib/ecj-4.27.jar": true,
		"conf/edited": false, "conf/of-application": false, "lib/tomcat-redis.jar": false}
	sum := fmt.Sprintf("%x", md5.Sum([]byte("original")))
	files := tree{"conf/server.xml": "", "lib/catalina.jar": tree{"a": ""}.pack(),
		"ucf/hashfile":      sum + "  @/conf/ucf\n" + sum + "  @/conf/edited",
		"dpkg/updates/0001": "Package: apache2\nConffiles:\n @/conf/updating " + sum,
		"dpkg/status":       "Package: tomcat10\nConffiles:\n @/conf/dpkg " + sum + "\n\nPackage: shop\n @/conf/of-application " + sum}
	for name := range want {
		files[name] = "original"
	}
	dir := files.writeTo(t, t.TempDir())
	runScript(t, dir, fmt.Sprintf("echo >>conf/edited; touch -d @%d lib/catalina.jar conf/upstream; ln -s . link", buildTime.Unix()))
	system := debianPackages
	debianPackages = &debianIndex{dir: dir}
	defer func() { debianPackages = system }()

	in := describeCommand(dir+"/link", startTomcat)
	for name, isPackaged := range want {
		if in.IsPackaged(filepath.Join(in.Base, name)) != isPackaged {
			t.Errorf("%s: want %t", name, isPackaged)
		}
	}
	if got := parseRPMFiles("tomcat  /etc\ntomcat 1 /etc/a\ntomcat 2 /etc/b\nshop 3 /etc/b\n")["/etc/b"]; !slices.Equal(got, []string{"2"}) {
		t.Errorf("digests from RPM: %q", got)
	}
}

func FuzzDescribe(f *testing.F) {
	for _, seed := range []string{serverWithHost("", `<Context docBase="/a.war"/>`), `<Context docBase="../../a.war"/>`, "Include conf", "A=/etc/a.xml; . /etc/b; JAVA_OPTS=-Dc=$A",
		"<IfDefine !A>\nDefine A b\n</IfDefine>\n<Macro M %n>\nAuthUserFile ${A}%n",
		"server.ssl.certificate=/a", "JAVA_OPTS=-Dcatalina.home=/\n_JAVA_OPTIONS=-Dcatalina.base=/", shop.pack()} {
		f.Add(seed, serverWithHost("", ""))
		f.Add("", seed)
	}
	dir, apacheDir := f.TempDir(), newProtectedDir(f)
	runScript(f, dir, "chmod 770 .")
	f.Fuzz(func(t *testing.T, text, server string) {
		parseExpiry([]byte(text))
		describeCommand(tree{"conf/httpd.conf": strings.NewReplacer("/", "", "..", "", "@", "").Replace(text)}.writeTo(t, apacheDir), startApache)

		tree{"conf/server.xml": server, "conf/Catalina/h/b.xml": text, "conf/catalina.properties": text, "bin/setenv.sh": text,
			"application.yml": text, "webapps/a.war": text, "webapps/a/x": "", "webapps/c.war": text}.writeTo(t, dir)
		for _, command := range []string{startTomcat, startJar} {
			in := describeCommand(dir, command)
			new(UnpackChecker).Check(t.Context(), in)
			for _, path := range slices.AppendSeq(in.Paths, maps.Keys(in.NamedFiles)) {
				if _, isInside := relativeTo(dir, path); !isInside {
					t.Errorf("%s is outside the installation", path)
				}
			}
		}
	})
}

func TestApacheReadsFilesOfItsWorkersAsTheirUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := tree{"envvars": "export RUN_USER=nobody", "conf/httpd.conf": "User ${RUN_USER}\nGroup #1", "conf/key.pem": "key",
		"www/secret": "moved here", "www/page": "text"}.writeTo(t, newProtectedDir(t))
	runScript(t, dir, "chmod 755 . ..; chmod 600 conf/key.pem www/secret; chgrp 1 www/page; chmod 640 www/page; chown nobody www; "+
		"cp -p conf/key.pem www/own.pem; ln www/secret conf/secret")

	in := describeCommand(dir, startApache)
	for name, isReadable := range map[string]bool{"conf/key.pem": true, "www/page": true, "www/own.pem": true, "www/secret": false} {
		if _, err := in.Files.ReadFile(filepath.Join(dir, name), 1); (err == nil) != isReadable {
			t.Errorf("%s with the user %+v: got %v", name, in.User, err)
		}
	}
}

func TestFilesThatOnlySystemdReadsNeedAPathOfRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := tree{"root.env": "", "open/root.env": "", "open/a.d/x.conf": ""}.writeTo(t, newProtectedDir(t))
	runScript(t, dir, "chmod 600 root.env open/root.env && chmod 755 . .. && chown nobody open")

	unit := resources.StartCheck{Command: []string{"java", "-jar", dir + "/shop.jar"}, User: servicefs.User{Name: "nobody"},
		EnvFiles: []string{dir + "/root.env", dir + "/open/root.env"}, AdminUnits: []string{dir + "/a", dir + "/open/a"}}
	if got := Describe(unit, resources.Spec{Name: "shop"}).UnitFiles; !slices.Equal(got, []string{dir + "/root.env", dir + "/a", dir + "/a.d/*.conf"}) {
		t.Errorf("the files are %q", got)
	}
}

// A wrapper script hides CATALINA_HOME, but a base that holds Tomcat's own libraries is the home too.
func TestHomeOfTomcatBehindWrapper(t *testing.T) {
	const libraries = "${catalina.home}/lib/*.jar"
	for name, c := range map[string]struct {
		files     tree
		home      string
		isOmitted bool
	}{
		"one directory":   {files: tree{"lib/catalina.jar": ""}},
		"declared home":   {files: tree{"home/lib/catalina.jar": ""}, home: "home"},
		"undeclared home": {files: tree{"home/lib/catalina.jar": ""}, isOmitted: true},
	} {
		dir := tree{"conf/server.xml": serverWithHost("", ""), "conf/catalina.properties": "common.loader=" + libraries}.writeTo(t, newProtectedDir(t))
		unit := resources.StartCheck{Command: []string{c.files.writeTo(t, dir) + "/start"}, Env: map[string]string{"CATALINA_BASE": dir}}
		if c.home != "" {
			unit.Env["CATALINA_HOME"] = filepath.Join(dir, c.home)
		}
		in := Describe(unit, resources.Spec{Name: "app"})
		if _, isOmitted := in.Omitted["the files that are named in common.loader or shared.loader"]; isOmitted != c.isOmitted || !slices.Contains(in.Paths, filepath.Join(dir, c.home, "lib")) {
			t.Errorf("%s: compares %v and omits %v", name, in.Paths, in.Omitted)
		}
	}
}
