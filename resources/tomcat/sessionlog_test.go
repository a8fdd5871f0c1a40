package tomcat

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

func TestSessionErrors(t *testing.T) {
	for _, c := range []struct {
		recording, message string
		code               catalog.Code
		why                string
	}{
		{"german", "StandardManager.startInternal", catalog.SessionLoadFailed, "java.io.StreamCorruptedException: invalid stream header: 6A756E6B"},
		{"requests-localhost", "doWriteObject", catalog.SessionSaveFailed, "java.io.NotSerializableException: Shop$Job"},
		{"japanese-localhost", "doReadObject", catalog.SessionLoadFailed, "セッション [(hidden)] のセッション属性 [cart] をデシリアライズできません"},
		{"replication-sender", "requestCompleted", catalog.SessionReplicationFailed, "java.io.NotSerializableException: Shop$Job"},
		{"french-no-state", "waitForSendAllSessions", catalog.SessionReplicationFailed, "Gestionnaire de session [localhost#/idm] : pas de statut"},
		{recording: "french", message: "waitForSendAllSessions"},
		{recording: "replication-works", message: "waitForSendAllSessions"},
		{recording: "german", message: "doUnload"},
		{recording: "replication-sender", message: "SimpleTcpCluster.send"},
	} {
		var l logReader
		now := time.Unix(1_000_000, 0)
		readAll(&l.parser, recorded(c.recording, c.message))
		l.parser.sessions.update(now)

		var code catalog.Code
		var why string
		for _, condition := range l.sessionConditions(now) {
			code, why = condition.Code, condition.Args["error"]
		}
		if code != c.code || !strings.HasPrefix(why, c.why) {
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
