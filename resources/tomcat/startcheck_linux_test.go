package tomcat

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/resources"
)

func TestMissingJavaIsReportedOnlyIfCertain(t *testing.T) {
	for name, c := range map[string]struct {
		launcher, unitHome, setenv string
		hasSystemJava, wantMissing bool
	}{
		"no Java at all":           {launcher: "startup.sh", wantMissing: true},
		"system Java":              {launcher: "startup.sh", hasSystemJava: true},
		"JAVA_HOME was removed":    {launcher: "catalina.sh", unitHome: "/removed", hasSystemJava: true, wantMissing: true},
		"setenv.sh overrides unit": {launcher: "catalina.sh", unitHome: "/removed", setenv: "JAVA_HOME=BASE/jdk"},
		"JAVA_HOME is computed":    {launcher: "catalina.sh", setenv: "export JAVA_HOME=$(find-java)"},
		"unknown start script":     {launcher: "custom.sh"},
	} {
		t.Run(name, func(t *testing.T) {
			base := t.TempDir()
			write := func(file, text string) string {
				file = filepath.Join(base, file)
				if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "BASE", base)), 0o755); err != nil {
					t.Fatal(err)
				}
				return file
			}
			write("bin/setenv.sh", c.setenv)
			java, serverXML := write("jdk/bin/java", ""), write("conf/server.xml", "")
			var system []string
			if c.hasSystemJava {
				system = []string{java}
			}
			check := new(driver).checkInstallation(t.Context(), resources.StartCheck{Command: []string{write("bin/"+c.launcher, "")},
				Env: map[string]string{"JAVA_HOME": c.unitHome, "CATALINA_BASE": base}}, system)
			if missing := check.Problem.Code == catalog.CheckJavaMissing; missing != c.wantMissing {
				t.Errorf("problem: %v", check.Problem)
			}
			if !slices.Contains(check.Files, serverXML) {
				t.Errorf("a change of server.xml would not be noticed: %q", check.Files)
			}
		})
	}
}

func TestBrokenServerXMLIsAProblem(t *testing.T) {
	base := t.TempDir()
	if err := os.Mkdir(filepath.Join(base, "conf"), 0o755); err != nil {
		t.Fatal(err)
	}
	for text, isBroken := range map[string]bool{"<Server><Service>": true, `<?xml version="1.1"?><Server/>`: false} {
		if err := os.WriteFile(filepath.Join(base, "conf/server.xml"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		check := new(driver).checkInstallation(t.Context(), resources.StartCheck{Command: []string{"java", "-Dcatalina.base=" + base,
			"org.apache.catalina.startup.Bootstrap"}, Env: map[string]string{"CATALINA_BASE": base}}, nil)
		if (check.Problem.Code == catalog.CheckConfigBroken) != isBroken {
			t.Errorf("%s: the problem is %q", text, check.Problem)
		}
	}
}

// The copy has the launcher of a real Java, and links to all its other files.
func TestJavaWithoutItsJVMIsAProblem(t *testing.T) {
	found, _ := filepath.Glob("/usr/lib/jvm/*/lib/server/libjvm.so")
	if len(found) == 0 {
		t.Skip("Java is not installed")
	}
	base := t.TempDir()
	run := func(script string) {
		t.Helper()
		shell := exec.Command("sh", "-ec", script)
		shell.Dir, shell.Env = base, append(os.Environ(), "J="+strings.TrimSuffix(found[0], "/lib/server/libjvm.so"))
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatal(err, string(out))
		}
	}
	run(`umask 022; chmod 755 . ..; mkdir -p conf jdk/bin; echo '<Server/>' >conf/server.xml; cp $J/bin/java jdk/bin
		cp -rs $J/lib/ jdk/lib; cp --remove-destination $J/lib/libjli.so jdk/lib`)

	var d driver
	check := func() catalog.Message {
		unit := resources.StartCheck{Command: []string{base + "/bin/startup.sh"}, Env: map[string]string{"JAVA_HOME": base + "/jdk"}}
		d.checkInstallation(t.Context(), unit, nil)
		<-d.java.latest.done
		return d.checkInstallation(t.Context(), unit, nil).Problem
	}
	if problem := check(); !problem.IsZero() {
		t.Fatalf("an intact Java: %s", problem)
	}
	first := d.java.latest
	if check(); d.java.latest != first {
		t.Error("an unchanged Java was run again")
	}

	run("mv jdk/lib/server/libjvm.so .")
	if problem := check(); problem.Code != catalog.CheckJavaFails || !strings.Contains(problem.String(), "libjvm.so") {
		t.Errorf("without libjvm.so: %q", problem)
	}

	run("chmod 777 jdk/bin/java")
	if problem := check(); !problem.IsZero() {
		t.Errorf("a program that the service can change was run: %s", problem)
	}

	run("chmod 755 jdk/bin/java; mv libjvm.so jdk/lib/server")
	if problem := check(); !problem.IsZero() {
		t.Errorf("after the repair: %s", problem)
	}
}
