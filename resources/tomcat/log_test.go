package tomcat

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"
	"time"
	"unicode/utf8"

	"hacluster/internal/base/clock"
	"hacluster/resources"
)

var (
	serverLog  = readRecording("catalina") // It ends during the startup.
	startedLog = recorded("replication-works", "Server startup in")

	// deploysIdm is a translation, which only the class, the method and the brackets identify, with a path of Windows.
	deploysIdm = strings.Replace(recorded("french", "Déploiement du répertoire"), "/var/lib/tomcat10/webapps/", `C:\Tomcat\webapps\`, 1)
)

func readAll(p *logParser, text string) {
	for line := range strings.Lines(text) {
		p.parseServerLine(strings.TrimRight(line, "\n"))
	}
}

func TestParserTracksDeployments(t *testing.T) {
	broken := failure{"broken", "java.util.zip.ZipException: zip END header not found"}
	p := logParser{}
	readAll(&p, serverLog)
	if !p.sawStartup || p.startupComplete || len(p.deploying) > 0 || !reflect.DeepEqual(p.failed, []failure{broken}) {
		t.Errorf("after the first: %+v", p)
	}
	readAll(&p, deploysIdm)
	if !reflect.DeepEqual(p.deploying, []string{"idm"}) {
		t.Errorf("in another language, on Windows: %+v", p)
	}
	readAppLog(&p, readRecording("failures-localhost"))
	readAll(&p, recorded("failures-catalina", "One or more listeners")+recorded("failures-catalina", "Context [/idm] startup failed"))
	readAll(&p, startedLog)
	if idm := (failure{"idm", "java.lang.ClassNotFoundException: com.example.Init"}); !p.startupComplete || len(p.deploying) > 0 ||
		!reflect.DeepEqual(p.failed, []failure{broken, idm}) {
		t.Errorf("in the end: %+v", p)
	}
	readAppLog(&p, readRecording("sessions-localhost"))
	readAll(&p, deploysIdm+recorded("sessions-catalina", "Context [/idm] startup failed"))
	if said := p.failed[len(p.failed)-1].why; !strings.Contains(said, "No suitable driver") ||
		strings.Contains(said, "geheim") {
		t.Errorf("the cause is %q", said)
	}
	readAll(&p, startedLog)
	readAll(&p, deploysIdm) // This is a redeployment in a running Tomcat.
	if !p.startupComplete || len(p.failed) != 1 {
		t.Errorf("deployed again: %+v", p)
	}
	readAll(&p, recorded("catalina", "VersionLoggerListener")+recorded("catalina", "Server initialization"))
	if p.startupComplete || len(p.failed) > 0 {
		t.Errorf("started again: %+v", p)
	}
}

func TestOnlyUnresolvedErrorsAreFailures(t *testing.T) {
	gone := func(text string) string { return recorded("sessions-catalina", text) }
	shop := func(text string) string { return recorded("redeployment", text) }
	fails := gone("Deploying deployment descriptor") + gone("Error deploying")
	shopFails := shop("Deploying web application archive") + shop("startup failed")
	for name, c := range map[string]struct {
		log    string
		failed int
	}{
		"an error": {fails, 1},
		"a warning": {gone("descriptor [/var/lib/tomcat10/conf/Catalina/localhost/a#b.xml]") + gone("A docBase") +
			recorded("failures-catalina", "Failed to decrypt"), 0},
		"reloaded":         {shopFails + shop("Reloading context"), 0},
		"undeployed":       {fails + gone("Undeploying context"), 0},
		"reloaded in vain": {shopFails + shop("Reloading context") + shop("startup failed"), 1},
	} {
		var p logParser
		readAll(&p, c.log)
		if len(p.failed) != c.failed {
			t.Errorf("%s: %v", name, p.failed)
		}
	}
}

func TestFailureListIsBounded(t *testing.T) {
	var p logParser
	for i := range 1000 {
		p.parseServerLine(fmt.Sprintf("x 06:53:10.201 X [main] %s.startInternal [/%d%s]", contextClass, i, strings.Repeat("<", 1000)))
	}
	if size := len(fmt.Sprint(p.failed)); size == 0 || size > 10_000 {
		t.Errorf("%d bytes", size)
	}
}

func FuzzLog(f *testing.F) {
	f.Add(serverLog + deploysIdm + startedLog)
	f.Add("a 06:53:04.608 I [m] org.apache.catalina.core.StandardContext.startInternal [/\xff\x00]\n\tx.Y: \x1b\n")
	f.Fuzz(func(t *testing.T, text string) {
		p := logParser{}
		for line := range strings.Lines(text) {
			p.parseServerLine(line)
			p.parseAppLine(line)
		}
		for _, x := range append(p.failed, failure{why: p.takeException(nil)}) {
			if s := x.app + x.why; strings.ContainsAny(s, "\n\x00\x1b") || !utf8.ValidString(s) {
				t.Errorf("%q", s)
			}
		}
	})
}

// One file contains all runs of a day, and an agent that starts during Tomcat's startup reads all of it.
func TestParserIgnoresPreviousRun(t *testing.T) {
	p := logParser{}
	readAll(&p, serverLog+startedLog+serverLog[:strings.Index(serverLog, "\n")+1])
	if p.startupComplete || !p.sawBeginning || len(p.failed) > 0 {
		t.Errorf("as soon as it logs: %+v", p)
	}
	readAll(&p, startedLog[:strings.Index(startedLog, "Server startup")]+"The required Server component failed to start so Tomcat is unable to start.")
	if p.startupComplete {
		t.Error("a start that failed counts as complete")
	}
}

// An administrator runs catalina.sh while the unit is running.
func TestSecondTomcatInSameLogIsIgnored(t *testing.T) {
	l := logReader{pid: 1, base: t.TempDir(), offsets: map[string]int64{}}
	st, text := resources.Status{PID: 1, Since: clock.Now().Add(-time.Second)}, ""
	if err := os.Mkdir(filepath.Join(l.base, "logs"), 0o700); err != nil {
		t.Fatal(err)
	}
	for i, more := range []string{serverLog, startedLog, serverLog} {
		text += more
		if err := os.WriteFile(filepath.Join(l.base, "logs", "catalina.1.log"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		l.poll(st)
		if l.isStarting(st, time.Minute, time.Hour) != (i == 0) {
			t.Errorf("part %d: %+v", i+1, l.parser)
		}
	}
}

// A restarted agent does not know that the first Tomcat had completed its startup.
func TestNewDriverConfirmsStartupWithJVM(t *testing.T) {
	for _, up := range []bool{true, false} {
		l := logReader{pid: 1, base: t.TempDir(), offsets: map[string]int64{}}
		st := resources.Status{PID: 1, Since: clock.Now().Add(-2 * firstLogTimeout)}
		if err := os.CopyFS(l.base, fstest.MapFS{"logs/catalina.1.log": {
			Data: []byte(serverLog + startedLog + serverLog)}}); err != nil {
			t.Fatal(err)
		}
		asked := 0
		for range 2 {
			l.poll(st)
			l.confirmWithJVM(st, func() (bool, error) { asked++; return up, nil })
			if l.isStarting(st, time.Minute, time.Hour) == up || asked != 1 {
				t.Errorf("up: %v; asked %d times: %+v", up, asked, l.parser)
			}
		}
	}
}

// The disk filled up after the first lines.
func TestTruncatedLogDoesNotProlongStartup(t *testing.T) {
	l := logReader{pid: 1, base: t.TempDir(), offsets: map[string]int64{}}
	st := resources.Status{PID: 1, Since: clock.Now().Add(-5 * time.Second)}
	if err := os.CopyFS(l.base, fstest.MapFS{"logs/catalina.1.log": {Data: []byte(serverLog)}}); err != nil {
		t.Fatal(err)
	}
	l.poll(st)
	l.confirmWithJVM(st, func() (bool, error) { t.Error("it is asked while it logs"); return false, nil })
	l.lastActivity = l.lastActivity.Add(-logIdleDelay)
	for _, up := range []bool{false, true} {
		l.confirmWithJVM(st, func() (bool, error) { return up, nil })
		if l.isStarting(st, time.Minute, time.Hour) == up {
			t.Errorf("up: %v: %+v", up, l.parser)
		}
		l.nextJVMQuery = l.nextJVMQuery.Add(-2 * logIdleDelay)
	}
}

// Tomcat logs a failed initialization before the message that marks a new startup, and a failed start after it.
func TestParserTracksFailedConnectors(t *testing.T) {
	loaded := recorded("failures-catalina", "Server initialization in")
	var p logParser
	readAll(&p, recorded("failures-catalina", "Failed to initialize component")+loaded+recorded("failures-catalina", "Failed to start component")+startedLog)
	if len(p.failedConnectors) != 2 {
		t.Errorf("got %+v", p.failedConnectors)
	}
	readAll(&p, loaded+startedLog)
	if len(p.failedConnectors) > 0 {
		t.Errorf("after a successful startup: %+v", p.failedConnectors)
	}
}

func TestCauseKeepsTheNameOfTheServer(t *testing.T) {
	drivers := readRecording("jdbc-drivers")
	mariaDB := strings.Index(drivers, "java.sql.SQLNonTransientConnectionException")
	for trace, want := range map[string]string{
		drivers[:mariaDB]: "localhost:5432 refused. Check that the hostname and port are correct and that the postmaster is accepting TCP/IP connections.",
		drivers[mariaDB:]: "host:localhost, port:3306",
		recorded("sessions-localhost", "cannot start"): "java.sql.SQLException: No suitable driver",
	} {
		var got string
		p := logParser{traceTarget: &got}
		for line := range strings.Lines(trace) {
			p.parseTraceLine(line)
		}
		if latest := p.takeException(nil); !strings.Contains(got, want) || latest != got {
			t.Errorf("the cause is %q and the latest exception is %q, want %q", got, latest, want)
		}
	}
}

func TestReaderFindsLatestException(t *testing.T) {
	const noTable = `org.postgresql.util.PSQLException: ERROR: relation "carts" does not exist`
	l := logReader{pid: 1, base: t.TempDir(), offsets: map[string]int64{}}
	if err := os.Mkdir(filepath.Join(l.base, "logs"), 0o755); err != nil {
		t.Fatal(err)
	}

	var log string
	for _, c := range []struct{ message, want string }{
		{"Connection refused", ""}, // The reader takes what it finds at first for an earlier run.
		{"carts", noTable},
		{"mail.example.com", noTable},
		{"no user in session", "java.lang.IllegalStateException: no user in session (hidden)"},
	} {
		log += recorded("requests-localhost", c.message)
		if err := os.WriteFile(filepath.Join(l.base, "logs", "localhost.log"), []byte(log), 0o644); err != nil {
			t.Fatal(err)
		}
		l.poll(resources.Status{PID: 1, Since: clock.Now().Add(-time.Hour)})
		if l.exception.Text != c.want {
			t.Errorf("after %q: got %q, want %q", c.message, l.exception.Text, c.want)
		}
	}
}

func TestAbbreviatedExceptionKeepsNoPartOfSecret(t *testing.T) {
	key := strings.Repeat("k3y", maxExceptionLength)
	p := logParser{unreadException: "a.LoginException: unknown client " + key}
	if got := p.takeException(map[string]string{"page.X-Api": key}); strings.Contains(got, "k3y") {
		t.Errorf("got %q", got)
	}
}
