package tomcat

import (
	_ "embed"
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

//go:embed testdata/catalina.log
var serverLog string // shortened from a real log

const deploysIdm = "22-Dez-2026 06:53:09.400 INFORMATION [main] " +
	`org.apache.catalina.startup.HostConfig.deployDirectory Verzeichnis [C:\Tomcat\webapps\idm] wird installiert
`

const startedLog = "22-Dec-2026 06:53:30.632 INFO [main] " +
	"org.apache.catalina.startup.Catalina.start Server startup in [9] ms\n"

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
	for line := range strings.Lines("22-Dec-2026 06:53:10.100 SEVERE [main] " +
		"org.apache.catalina.core.StandardContext.listenerStart Exception sending context initialized event to listener " +
		"instance of class [com.example.Init]\n" +
		"\tjava.lang.IllegalStateException: cannot start\n\t\tat com.example.Init.contextInitialized(Init.java:9)\n" +
		"\tCaused by: java.sql.SQLException: no such host: db\n") {
		p.parseAppLine(strings.TrimRight(line, "\n"))
	}
	readAll(&p,
		"22-Dec-2026 06:53:10.200 SEVERE [main] org.apache.catalina.core.StandardContext.startInternal One or more "+
			"listeners failed to start.\n22-Dec-2026 06:53:10.201 SEVERE [main] "+
			"org.apache.catalina.core.StandardContext.startInternal Context [/idm] startup failed due to previous errors\n")
	readAll(&p, startedLog)
	if idm := (failure{"idm", "java.sql.SQLException: no such host: db"}); !p.startupComplete || len(p.deploying) > 0 ||
		!reflect.DeepEqual(p.failed, []failure{broken, idm}) {
		t.Errorf("in the end: %+v", p)
	}
	readAll(&p, strings.ReplaceAll(deploysIdm, "wird installiert", "again"))
	readAll(&p, strings.ReplaceAll(deploysIdm, "wird installiert", "failed")+
		"\tjava.sql.SQLException: No suitable driver found for jdbc:db://db/idm?user=idm&password=geheim\n")
	if said := p.failed[len(p.failed)-1].why; !strings.Contains(said, "No suitable driver") ||
		strings.Contains(said, "geheim") {
		t.Errorf("the cause is %q", said)
	}
	readAll(&p, startedLog)
	readAll(&p, deploysIdm) // This is a redeployment in a running Tomcat.
	if !p.startupComplete || len(p.failed) != 1 {
		t.Errorf("deployed again: %+v", p)
	}
	readAll(&p, serverLog[:strings.Index(serverLog, "22-Dec-2026 06:53:04")])
	if p.startupComplete || len(p.failed) > 0 {
		t.Errorf("started again: %+v", p)
	}
}

func TestOnlyUnresolvedErrorsAreFailures(t *testing.T) {
	const host, trace = "22-Dec-2026 06:53:09.400 X [main] org.apache.catalina.startup.HostConfig.", "\tjava.io.E: x\n"
	const begins = host + "deployDescriptor Deploying deployment descriptor [/etc/tomcat10/a#b.xml]\n"
	const fails = begins + host + "deployDescriptor Error deploying deployment descriptor [/etc/a#b.xml]\n" + trace
	for name, c := range map[string]struct {
		log    string
		failed int
	}{
		"an error": {fails, 1},
		"a warning": {begins + host + "deployDescriptor A docBase [/var/lib/tomcat10/webapps/a#b] inside the host " +
			"appBase has been specified, and will be ignored\n" + startedLog + trace, 0},
		"reloaded":   {fails + host + "reload Reloading context [/a/b]\n", 0},
		"undeployed": {fails + host + "undeploy Undeploying context [/a/b]\n", 0},
		"reloaded in vain": {fails + host + "reload Reloading context [/a/b]\n" +
			host + "reload Error during context [/a/b] restart\n" + trace, 1},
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
	readAll(&p, strings.Replace(startedLog, "Server startup in [9] ms",
		"The required Server component failed to start so Tomcat is unable to start.", 1))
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
	const (
		header = "31-Dec-2026 10:49:09.536 SEVERE [main] org.apache.catalina."
		failed = header + "util.LifecycleBase.handleSubClassException Failed "
		loaded = header + "startup.Catalina.load Server initialization in [1057] milliseconds\n"
	)
	var p logParser
	readAll(&p, failed+`to initialize component [Connector["http-nio-198.18.0.100-8080"]]`+"\n"+
		"\torg.apache.catalina.LifecycleException: Protocol handler initialization failed\n"+
		"\tCaused by: java.net.BindException: Cannot assign requested address\n"+
		loaded+failed+"to start component [Connector[AJP/1.3-8009]]\n"+startedLog)
	want := []connectorFailure{{"http-nio-198.18.0.100-8080", "java.net.BindException: Cannot assign requested address"},
		{"AJP/1.3-8009", ""}}
	if !reflect.DeepEqual(p.failedConnectors, want) {
		t.Errorf("got %+v", p.failedConnectors)
	}
	readAll(&p, loaded+startedLog)
	if len(p.failedConnectors) > 0 {
		t.Errorf("after a successful startup: %+v", p.failedConnectors)
	}
}

func TestCauseKeepsTheNameOfTheServer(t *testing.T) {
	const refused = "java.net.ConnectException: Connection refused"
	for outer, isKept := range map[string]bool{
		"org.postgresql.util.PSQLException: Connection to db1:5432 refused.":                                            true,
		"com.microsoft.sqlserver.jdbc.SQLServerException: The TCP/IP connection to the host db1, port 1433 has failed.": true,
		"java.lang.IllegalStateException: cannot start":                                                                 false,
	} {
		var got string
		p := logParser{traceTarget: &got}
		p.parseTraceLine(outer)
		p.parseTraceLine("Caused by: " + refused)
		if isKept && got != outer || !isKept && got != refused {
			t.Errorf("%s: got %q", outer, got)
		}
	}
}

func TestReaderFindsLatestException(t *testing.T) {
	const header = "22-Dec-2026 06:53:10.100 SEVERE [exec-1] org.apache.catalina.core.StandardWrapperValve.invoke threw exception\n"
	l := logReader{pid: 1, base: t.TempDir(), offsets: map[string]int64{}}
	if err := os.Mkdir(filepath.Join(l.base, "logs"), 0o755); err != nil {
		t.Fatal(err)
	}

	var log string
	for _, c := range []struct{ trace, want string }{
		{"a.EarlierRunException", ""},
		{"a.ServletException: failed\n\t\tat a.B.c(B.java:1)\n\tCaused by: a.SQLException: no table", "a.SQLException: no table"},
		{"db.example.com", "a.SQLException: no table"},
		{"a.LoginException: session 0123456789ABCDEF0123456789ABCDEF", "a.LoginException: session (hidden)"},
	} {
		log += header + "\t" + c.trace + "\n"
		if err := os.WriteFile(filepath.Join(l.base, "logs", "localhost.log"), []byte(log), 0o644); err != nil {
			t.Fatal(err)
		}
		l.poll(resources.Status{PID: 1, Since: clock.Now().Add(-time.Hour)})
		if l.exception.Text != c.want {
			t.Errorf("after %q: got %q, want %q", c.trace, l.exception.Text, c.want)
		}
	}
}

func TestMessageOfJDBCDriverIsNotCutOff(t *testing.T) {
	const exception = "org.postgresql.util.PSQLException: Connection to db.example.com:5432 refused. Check that the hostname and " +
		"port are correct and that the postmaster is accepting TCP/IP connections."
	p := logParser{unreadException: exception}
	if got := p.takeException(nil); got != exception {
		t.Errorf("got %q", got)
	}
}

func TestAbbreviatedExceptionKeepsNoPartOfSecret(t *testing.T) {
	key := strings.Repeat("k3y", maxExceptionLength)
	p := logParser{unreadException: "a.LoginException: unknown client " + key}
	if got := p.takeException(map[string]string{"page.X-Api": key}); strings.Contains(got, "k3y") {
		t.Errorf("got %q", got)
	}
}

func TestWrongKeystorePasswordIsTheCauseOfAFailedConnector(t *testing.T) {
	var p logParser
	readAll(&p, `05-Jan-2027 09:52:01.165 SEVERE [main] `+lifecycleClass+`.handleSubClassException Failed to initialize component [Connector["https-jsse-nio-8443"]]
	org.apache.catalina.LifecycleException: Protocol handler initialization failed
	Caused by: java.lang.IllegalArgumentException: Error creating SSLContext
	Caused by: java.io.IOException: keystore password was incorrect
	Caused by: java.security.UnrecoverableKeyException: failed to decrypt safe contents entry: javax.crypto.BadPaddingException: Given final block not properly padded.
`)
	if len(p.failedConnectors) != 1 || p.failedConnectors[0].why != "java.io.IOException: keystore password was incorrect" {
		t.Errorf("got %+v", p.failedConnectors)
	}
}
