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

// JournalTail returns the last journal lines of a unit's latest run if that run failed with an exit code, and
// "" otherwise. It does not mask secrets.
func JournalTail(ctx context.Context, unit string) string {
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	conn, p, err := showUnit(ctx, unit)
	if err != nil || p.Result != "exit-code" {
		return ""
	}
	run, err := conn.GetUnitPropertyContext(ctx, unit, "InvocationID")
	if err != nil {
		return ""
	}
	id, _ := run.Value.Value().([]byte)
	proc.Output(ctx, 0, "journalctl", "--sync") // If this fails, the latest lines may be missing.
	return proc.Output(ctx, 64<<10, "journalctl", "--quiet", "--no-pager", "--output=cat",
		fmt.Sprint("--lines=", proc.RunSearchLines), "_SYSTEMD_INVOCATION_ID="+hex.EncodeToString(id))
}
