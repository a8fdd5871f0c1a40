package tomcat

import (
	"strings"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// sessionErrorShownFor is how long an error is reported after Tomcat has logged it. Tomcat never logs a recovery.
const sessionErrorShownFor = 10 * time.Minute

// decryptionErrorShownFor covers two rounds of the static membership, each of which repeats the error after 8 seconds.
const decryptionErrorShownFor = 20 * time.Second

// sessionErrors holds what one run of Tomcat has logged about its sessions.
type sessionErrors struct{ save, load, replicate, decrypt sessionError }

// sessionError describes the failures of one operation.
type sessionError struct {
	unread string    // The parser writes the root cause of a stack trace here.
	why    string    // The first cause of a series. It stays, because each change is written to the Raft log.
	seenAt time.Time // The latest failure, by the boot-time clock.
}

// recordSessionError handles the first line of a message, and reports whether the message is about sessions. A failed send
// is not included, because it is normal while the other Tomcat stops.
func (p *logParser) recordSessionError(line, class, method, message string) bool {
	p.traceTarget, p.suspect = nil, ""
	record := func(err *sessionError) { err.unread = text.Abbreviate(secret.Redact(message), 160) }

	switch strings.TrimPrefix(class, "org.apache.catalina.") + "." + method {
	// These methods also log progress, so only a message with a stack trace is a failure.
	case "session.StandardManager.stopInternal", "session.StandardSession.doWriteObject",
		"session.PersistentManagerBase.writeSession":
		p.traceTarget = &p.sessions.save.unread
	case "session.StandardManager.startInternal", "session.PersistentManagerBase.load",
		"session.PersistentManagerBase.loadSessionFromStore":
		p.traceTarget = &p.sessions.load.unread
	case "ha.session.DeltaManager.requestCompleted", "ha.session.DeltaManager.messageReceived",
		"ha.session.DeltaManager.serializeSessions", "ha.session.DeltaManager.deserializeSessions",
		"ha.session.DeltaSession.doWriteObject", "ha.tcp.ReplicationValve.sendReplicationMessage":
		p.traceTarget = &p.sessions.replicate.unread

	// These failures may lack a stack trace.
	case "tribes.group.interceptors.EncryptInterceptor.messageReceived":
		record(&p.sessions.decrypt)
	case "ha.session.DeltaManager.waitForSendAllSessions":
		if hasLevel(line, levelSevere) {
			record(&p.sessions.replicate)
		}
	case "session.StandardSession.doReadObject":
		if hasLevel(line, levelWarning) {
			record(&p.sessions.load)
		}
	default:
		return false
	}
	return true
}

// update dates the errors that the parser has found since the previous call, and forgets old errors.
func (e *sessionErrors) update(now time.Time) {
	for _, err := range []*sessionError{&e.save, &e.load, &e.replicate, &e.decrypt} {
		if now.Sub(err.seenAt) >= sessionErrorShownFor {
			err.why = ""
		}
		if err.unread == "" {
			continue
		}
		if err.why == "" {
			err.why = strings.TrimRight(secret.RedactJavaLog(err.unread), ".")
		}
		err.unread, err.seenAt = "", now
	}
}

// failsToDecrypt reports whether Tomcat rejects the messages of another member now. Only the leader can tell why.
func (e *sessionErrors) failsToDecrypt(now time.Time) bool {
	return e.decrypt.why != "" && now.Sub(e.decrypt.seenAt) < decryptionErrorShownFor
}

// conditions returns one condition for each operation that has failed recently.
func (e *sessionErrors) conditions() (all []incident.Condition) {
	add := func(code catalog.Code, err sessionError) {
		if err.why != "" {
			all = append(all, incident.New(code, incident.Subject{}, "error", err.why))
		}
	}
	add(catalog.SessionSaveFailed, e.save)
	add(catalog.SessionLoadFailed, e.load)
	add(catalog.SessionReplicationFailed, e.replicate)
	return all
}
