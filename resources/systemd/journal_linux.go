package systemd

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"hacluster/internal/base/proc"
)

// journalTimeout limits reading the journal, which may be large.
const journalTimeout = 5 * time.Second

// JournalTail returns the last lines that the latest run of a unit has written to the journal, or "" if it has written
// nothing since the given time. It does not mask secrets.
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

	read := func(selection ...string) string {
		args := append(selection, "--quiet", "--no-pager", "--output=cat", "_SYSTEMD_INVOCATION_ID="+hex.EncodeToString(id))
		return proc.Output(ctx, proc.LogTailLimit, "journalctl", args...)
	}
	// With --since, some versions of journalctl count --lines from the beginning.
	if read("--lines=1", fmt.Sprint("--since=@", since.Unix())) == "" {
		return ""
	}
	return proc.DropPartialLine(read("--lines=1000"), proc.LogTailLimit)
}
