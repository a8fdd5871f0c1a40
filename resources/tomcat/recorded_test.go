package tomcat

import (
	"embed"
	"io/fs"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/java"
	"hacluster/internal/core/catalog"
)

// Debian's Tomcat 10.1.60 has written these logs, except for the one that names another version. jdbc-drivers.log is from Debian's
// drivers for PostgreSQL and MariaDB. Only the base directory was renamed. Stack traces were shortened, and some routine
// messages were removed, such as those about the JVM and its leak detection.
//
//go:embed testdata/*.log
var recordings embed.FS

func readRecording(name string) string {
	text, err := fs.ReadFile(recordings, "testdata/"+name+".log")
	if err != nil {
		panic(err)
	}
	return string(text)
}

// messagePattern matches a line with the lines that follow it, up to the next line with a date.
var messagePattern = regexp.MustCompile(`(?m)^\d.*\n(\D.*\n)*`)

// recorded returns the first message of a recording that contains a text, with its stack trace.
func recorded(name, text string) string {
	for _, message := range messagePattern.FindAllString(readRecording(name), -1) {
		if strings.Contains(message, text) {
			return message
		}
	}
	panic(name + " has no message with " + text)
}

func TestRecordedStartups(t *testing.T) {
	for name, c := range map[string]struct {
		appLog     string
		failed     []failure
		connectors []connectorFailure
	}{
		"replication-works": {},
		"failures-catalina": {appLog: "failures-localhost",
			failed: []failure{{"broken", "java.util.zip.ZipException: zip END header not found"}, {"idm", "java.lang.ClassNotFoundException: com.example.Init"}},
			connectors: []connectorFailure{{"http-nio-198.18.0.100-8080", "java.net.BindException: Cannot assign requested address"},
				{"ajp-nio-127.0.0.1-8009", `java.lang.IllegalArgumentException: The AJP Connector is configured with secretRequired="true" but the ` +
					`secret attribute is either null or "". This combination is not valid.`}}},
		"redeployment": {connectors: []connectorFailure{{"https-jsse-nio-8443", "java.io.IOException: keystore password was incorrect"}}},
	} {
		var p logParser
		if c.appLog != "" {
			readAppLog(&p, readRecording(c.appLog))
		}
		readAll(&p, readRecording(name))
		if !p.startupComplete || len(p.deploying) > 0 || len(p.failed)+len(c.failed) > 0 && !reflect.DeepEqual(p.failed, c.failed) {
			t.Errorf("%s: %+v", name, p)
		}
		if len(p.failedConnectors) != len(c.connectors) {
			t.Fatalf("%s: %+v", name, p.failedConnectors)
		}
		for i, want := range c.connectors {
			if got := p.failedConnectors[i]; got.name != want.name || got.why[:min(80, len(got.why))] != want.why[:min(80, len(want.why))] {
				t.Errorf("%s: got %q, want %q", name, got, want)
			}
		}
	}
}

func readAppLog(p *logParser, text string) {
	for line := range strings.Lines(text) {
		p.parseAppLine(strings.TrimRight(line, "\n"))
	}
}

func TestFailedDecryptionIsFound(t *testing.T) {
	for name, want := range map[string]bool{"failures-catalina": true, "replication-10.1.55": true, "replication-works": false} {
		var l logReader
		now := time.Unix(1_000_000, 0)
		readAll(&l.parser, readRecording(name))
		l.parser.sessions.update(now)
		if got := l.parser.sessions.failsToDecrypt(now); got != want {
			t.Errorf("%s: got %t", name, got)
		}
		if l.parser.sessions.failsToDecrypt(now.Add(time.Minute)) {
			t.Errorf("%s: the failure outlasts an update of the other Tomcat", name)
		}
		for _, c := range l.sessionConditions(now) {
			if c.Code == catalog.SessionReplicationFailed {
				t.Errorf("%s: a member cannot know the cause, but reports %v", name, c)
			}
		}
	}
}

func TestOtherFormatterIsRecognized(t *testing.T) {
	usual, other := readRecording("sessions-catalina"), strings.Repeat(readRecording("json-formatter"), 2)
	for name, c := range map[string]struct {
		log  string
		want bool
	}{"usual": {usual, false}, "empty": {"", false}, "JSON": {other, true}, "changed": {usual + other, true}, "changed back": {other + usual, false}} {
		if got := java.HasOtherLogFormat(c.log); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
