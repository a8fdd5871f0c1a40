package diagnostics

import (
	"context"
	"os"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// logFile is a log file that a service has open.
type logFile struct {
	name    string // path as the service sees it
	file    *os.File
	changed time.Time
}

type logFiles []logFile

func (l logFiles) close() {
	for _, f := range l {
		f.file.Close()
	}
}

const logBytes = 32 << 10 // how much of the end of each file is read

func (l logFile) tail() string { return proc.ReadTail(l.file, logBytes) }

// latestLogLines returns about the given number of lines from the end of a resource's output, with secrets
// masked.
func latestLogLines(ctx context.Context, s resources.Spec, lines int) string {
	if s.Unit != "" {
		return driver.MaskSecrets(unitLog(ctx, resources.UnitName(s.Unit), lines), s)
	}
	f, err := os.Open(driver.LogFile(s))
	if err != nil {
		return ""
	}
	defer f.Close()
	const length = 200 // assumed bytes per line
	return driver.MaskSecrets(proc.ReadTail(f, int64(lines)*length), s)
}
