package systemd

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// wordsTimeout bounds the reading of the journal, which may be large.
const wordsTimeout = 5 * time.Second

// LastLines reads the end of the journal of the newest run of a unit that ended unexpectedly. It may have secrets.
func LastLines(ctx context.Context, unit string) string {
	ctx, cancel := context.WithTimeout(ctx, wordsTimeout)
	defer cancel()
	s, p, err := showUnit(ctx, unit)
	if err != nil || p.Result != "exit-code" {
		return ""
	}
	run, err := s.GetUnitPropertyContext(ctx, unit, "InvocationID")
	if err != nil {
		return ""
	}
	id, _ := run.Value.Value().([]byte)
	proc.Output(ctx, 0, "journalctl", "--sync") // may fail: then the newest lines are missing
	return proc.Output(ctx, 64<<10, "journalctl", "--quiet", "--no-pager", "--output=cat",
		fmt.Sprint("--lines=", proc.ErrorSearchLines), "_SYSTEMD_INVOCATION_ID="+hex.EncodeToString(id))
}

// how returns in words how the unit ended; empty: systemd does not say more than its state.
func (p unitProps) how() string {
	switch p.Result {
	case "exit-code":
		if p.ExitStatus == 0 { // it is that of the main process
			return "bad " + proc.ExitStatus + " of a command such as ExecStartPre"
		}
		return fmt.Sprintf(proc.ExitStatus+" %d", p.ExitStatus)
	case "signal", "core-dump":
		name := unix.SignalName(unix.Signal(p.ExitStatus))
		if name == "" {
			return ""
		}
		return "killed by " + name
	case "oom-kill":
		return "killed by the kernel, which had no memory left"
	case "watchdog":
		return "killed by systemd, because it did not report to it (WatchdogSec)"
	}
	return ""
}
