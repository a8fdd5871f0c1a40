package systemd

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/base/proc"
)

// journalTimeout limits reading the journal, which may be large.
const journalTimeout = 5 * time.Second

// maxJournalBytes leaves room for proc.LogTailLimit of messages. Each entry also has about 300 bytes of addresses and times.
const maxJournalBytes = 512 << 10

// JournalTail returns the last lines that the latest run of a unit has written to the journal since the given time.
// An error or a warning begins with its priority, as in "<3>" (sd-daemon(3)), because its text may not show that. JournalTail
// does not mask secrets.
func JournalTail(ctx context.Context, unit string, since time.Time) string {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	conn, p, err := showUnit(ctx, unit)
	if err != nil {
		return ""
	}
	run, err := conn.GetUnitPropertyContext(ctx, unit, "InvocationID")
	if err != nil {
		return ""
	}
	id, _ := run.Value.Value().([]byte)
	if len(id) == 0 {
		return ""
	}

	if p.Result != "success" { // The last lines before an exit may still be on their way to the journal.
		proc.Output(ctx, 0, "journalctl", "--sync")
	}

	// With --since, some versions of journalctl count --lines from the beginning. Without --all, long messages are null.
	entries := proc.Output(ctx, maxJournalBytes, "journalctl", "--quiet", "--no-pager", "--all", "--lines=1000", "--output=json",
		"--output-fields=MESSAGE,PRIORITY", "_SYSTEMD_INVOCATION_ID="+hex.EncodeToString(id))
	log := formatJournal(entries, since)
	return proc.DropPartialLine(log[max(0, len(log)-proc.LogTailLimit):], proc.LogTailLimit)
}

// formatJournal converts the JSON output of journalctl to the result of JournalTail.
func formatJournal(entries string, since time.Time) string {
	const warning = 4
	var log strings.Builder
	for line := range strings.Lines(entries) {
		var entry struct {
			Micros   int64           `json:"__REALTIME_TIMESTAMP,string"`
			Priority *int            `json:"PRIORITY,string"`
			Message  json.RawMessage `json:"MESSAGE"`
		}
		if json.Unmarshal([]byte(line), &entry) != nil || time.UnixMicro(entry.Micros).Before(since) {
			continue // The first line may be incomplete.
		}

		// A message with control characters or invalid UTF-8 is an array of bytes.
		var message string
		var raw []byte
		if json.Unmarshal(entry.Message, &message) != nil && json.Unmarshal(entry.Message, &raw) == nil {
			message = string(raw)
		}
		if entry.Priority != nil && *entry.Priority <= warning {
			fmt.Fprintf(&log, "<%d>", *entry.Priority)
		}
		log.WriteString(message + "\n")
	}
	return log.String()
}
