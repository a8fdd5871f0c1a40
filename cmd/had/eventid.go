package main

import (
	"regexp"
	"strconv"

	"hacluster/internal/manage/notify"
)

// defaultEventID is the ID in the Windows event log of every line that is not about an incident.
const defaultEventID = 1

// eventIDPattern matches the event ID as the first attribute of a log line, in text or JSON format. It is anchored so
// that the output of a service, which other lines quote, cannot choose an ID.
var eventIDPattern = regexp.MustCompile(`^(?:time=\S+ level=\w+ msg="[^"\\]*" |\{"time":"[^"]*","level":"\w+","msg":"[^"\\]*",")` +
	notify.EventIDKey + `(?:=|":)(\d+)`)

// eventID returns the ID under which a log line is written to the Windows event log.
func eventID(line []byte) uint32 {
	m := eventIDPattern.FindSubmatch(line)
	if m == nil {
		return defaultEventID
	}
	id, err := strconv.ParseUint(string(m[1]), 10, 16)
	if err != nil {
		return defaultEventID
	}
	return uint32(id)
}
