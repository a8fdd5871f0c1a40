package tomcat

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

func zipFiles(t testing.TB, files fstest.MapFS) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	if err := errors.Join(w.AddFS(files), w.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

const serverWithTLS = `<Server><Service><Connector SSLEnabled="true"><SSLHostConfig><Certificate certificateKeyFile="conf/key"/>
</SSLHostConfig></Connector><Engine><Host/></Engine></Service></Server>`

var initScript = resources.StartCheck{Command: []string{"/etc/init.d/app", "start"}}

// newInstallation creates an intact Tomcat with an unpacked application, and then runs a script in its directory.
func newInstallation(t testing.TB, script string) resources.Spec {
	base := t.TempDir()
	app := fstest.MapFS{"WEB-INF/lib/a.jar": {Data: []byte("code")}, "META-INF/a.properties": {Data: []byte("a=example")}}
	info := fstest.MapFS{"org/apache/catalina/util/ServerInfo.properties": {Data: []byte("server.number=10.1.6.0")}}
	err := os.CopyFS(base, fstest.MapFS{"conf/server.xml": {Data: []byte(serverWithTLS)}, "conf/key": {},
		"webapps/app.war": {Data: zipFiles(t, app)}, "lib/catalina.jar": {Data: zipFiles(t, info)},
		"bin/setenv.sh": {Data: []byte("JAVA_HOME='" + base + "/jdk'")}, "jdk/bin/java": {},
		"jdk/release": {Data: []byte(`JAVA_VERSION="17.0.9"`)}})
	shell := exec.Command("sh", "-ec", "T=webapps/app/"+installation.WARTracker+" JAR=webapps/app/WEB-INF/lib/a.jar; touch -r webapps/app.war $T; "+script)
	shell.Dir = base
	if err := errors.Join(err, os.CopyFS(filepath.Join(base, "webapps/app"), app), shell.Run()); err != nil {
		t.Fatal(err)
	}
	return resources.Spec{Name: "app", CatalinaBase: base}
}

func TestDamageIsReportedOnlyIfTomcatWouldSuffer(t *testing.T) {
	for script, want := range map[string]catalog.Code{
		"true":        "",
		"rm conf/key": catalog.CheckTLSFileUnreadable,
		`sed -i 's|SSLEnabled|keystoreFile="${catalina.base}/old" &|' conf/server.xml`: catalog.CheckTLSFileUnreadable,

		"rm conf/key; sed -i s/true/false/ conf/server.xml":       "",
		"sed -i 's|conf/key|${unknown}/key|' conf/server.xml":     "",
		"sed -i 's|conf/key|${unknown:-key}|' conf/server.xml":    "",
		"sed -i 's|conf/key|classpath:key|' conf/server.xml":      "",
		"sed -i 's|conf/key|/run/credentials/k|' conf/server.xml": "",

		"rm $T $JAR":          catalog.CheckPartlyUnpacked,
		"rm $T; echo c >$JAR": catalog.CheckWARHidden,
		": >$JAR":             catalog.CheckPartlyUnpacked,
		"rm $JAR":             "", // An administrator has removed a library.
		"rm -r webapps/app":   "",

		": >$JAR; touch -d @1 webapps/app.war":                               "", // Tomcat unpacks the other version.
		"rm $T; echo a=b >webapps/app/META-INF/a.properties":                 "",
		`rm $T $JAR; sed -i 's|<Host|& unpackWARs="false"|' conf/server.xml`: "",
	} {
		d := &driver{spec: newInstallation(t, script)}
		for range 2 { // The second check uses the cache.
			if got := d.checkInstallation(t.Context(), initScript, nil).Problem; got.Code != want {
				t.Errorf("%s: got %q, want %q", script, got, want)
			}
		}
	}
}

func TestVersionsAreReadFromFiles(t *testing.T) {
	got := installation.Describe(initScript, newInstallation(t, "true")).Versions
	if !maps.Equal(got, map[string]string{"Java of app": "17.0.9", "Tomcat of app": "10.1.6.0"}) {
		t.Errorf("got %q", got)
	}
}

// An init script starts as root, but the user to which it switches may own server.xml.
func TestServerXMLCannotSelectFilesOfRoot(t *testing.T) {
	spec := newInstallation(t, `sed -i 's|SSLEnabled|keystoreFile="/etc/shadow" &|' conf/server.xml; chmod g+w conf`)
	got := installation.Describe(initScript, spec).Paths
	if slices.Contains(got, "/etc/shadow") || !slices.Contains(got, filepath.Join(spec.CatalinaBase, "conf/key")) {
		t.Errorf("got %q", got)
	}
}

func FuzzInstallation(f *testing.F) {
	spec := newInstallation(f, "rm $T; chmod g+w conf")
	f.Add([]byte(serverWithTLS), zipFiles(f, fstest.MapFS{"a.jar": {Data: []byte("x")}}))
	f.Fuzz(func(t *testing.T, server, archive []byte) {
		for name, data := range map[string][]byte{"conf/server.xml": server, "webapps/app.war": archive, "lib/catalina.jar": archive} {
			if err := os.WriteFile(filepath.Join(spec.CatalinaBase, name), data, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		(&driver{spec: spec}).checkInstallation(t.Context(), initScript, nil)
		for _, path := range installation.Describe(initScript, spec).Paths {
			if rest, _ := filepath.Rel(spec.CatalinaBase, path); !filepath.IsLocal(rest) {
				t.Errorf("%s is outside the installation", path)
			}
		}
	})
}

// scriptedUnit is a running Tomcat that starts with initScript.
type scriptedUnit struct{ flakyUnit }

func (*scriptedUnit) CheckStart(context.Context) (resources.StartCheck, error) {
	return initScript, nil
}

// Tomcat writes its tracker last.
func TestDirectoryThatTomcatIsUnpackingIsNoProblem(t *testing.T) {
	for log, want := range map[string]catalog.Code{
		startedLog: catalog.CheckPartlyUnpacked,
		startedLog + logDeploying("/srv/webapps/app.war"): "",
	} {
		d := newLimitedDriver(&scriptedUnit{flakyUnit{queries: 1}}, time.Minute)
		d.spec = newInstallation(t, "rm $T $JAR")
		readAll(&d.logs.parser, log)
		if got := d.CheckRunning(t.Context()); got.Code != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
