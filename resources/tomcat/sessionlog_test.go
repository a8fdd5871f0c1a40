package tomcat

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

func TestSessionErrors(t *testing.T) {
	const (
		cause = "java.io.NotSerializableException: Job"
		trace = " Fehler\n\tjava.io.WriteAbortedException: writing aborted\n\tCaused by: " + cause
	)
	for _, c := range []struct {
		level, message string
		code           catalog.Code
		why            string
	}{
		{"SCHWERWIEGEND", "session.StandardManager.startInternal" + trace, catalog.SessionLoadFailed, cause},
		{"SEVERE", "ha.session.DeltaManager.requestCompleted x\n\tjava.io.IOException: 0123456789ABCDEF0123456789ABCDEF",
			catalog.SessionReplicationFailed, "java.io.IOException: (hidden)"},
		{"SEVERE", "ha.session.DeltaManager.waitForSendAllSessions No state", catalog.SessionReplicationFailed, "No state"},
		{"WARNING", "session.StandardSession.doReadObject attribute [job]", catalog.SessionLoadFailed, "attribute [job]"},
		{"GRAVE", "ha.session.DeltaManager.waitForSendAllSessions pas de statut", catalog.SessionReplicationFailed, "pas de statut"},
		{"警告", "session.StandardSession.doReadObject 属性 [job]", catalog.SessionLoadFailed, "属性 [job]"},
		{level: "INFOS", message: "ha.session.DeltaManager.waitForSendAllSessions reçu"},
		{level: "INFO", message: "ha.session.DeltaManager.waitForSendAllSessions received"},
		{level: "FINE", message: "session.StandardManager.stopInternal Stopping"},
		{level: "SEVERE", message: "ha.tcp.SimpleTcpCluster.send" + trace},
	} {
		var l logReader
		now := time.Unix(1_000_000, 0)
		readAll(&l.parser, "22-Dec-2026 06:53:10.200 "+c.level+" [main] org.apache.catalina."+c.message)
		l.parser.sessions.update(now)

		var code catalog.Code
		var why string
		for _, condition := range l.sessionConditions(now) {
			code, why = condition.Code, condition.Args["error"]
		}
		if code != c.code || why != c.why {
			t.Errorf("%s: got %q, %q", c.message, code, why)
		}
		if left := l.sessionConditions(now.Add(sessionErrorShownFor)); len(left) > 0 {
			t.Errorf("%s: the error does not expire", c.message)
		}
	}
}

func TestRecordedSessionErrors(t *testing.T) {
	var l logReader
	now := time.Unix(1_000_000, 0)
	readAll(&l.parser, readRecording("sessions-catalina"))
	got := l.sessionConditions(now)
	if len(got) != 2 || got[0].Code != catalog.SessionSaveFailed || got[1].Args["error"] != "java.io.StreamCorruptedException: invalid stream header: 6A756E6B" {
		t.Errorf("got %+v", got)
	}
}
