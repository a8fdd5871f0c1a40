package diagnostics

import (
	"context"
	"os"
	"time"

	"hacluster/internal/proc"
	"hacluster/resources"
	"hacluster/resources/driver"
)

// logFile is a log file that a service has open.
type logFile struct {
	name    string // in the file system of the service
	file    *os.File
	changed time.Time
}

type logFiles []logFile

func (l logFiles) close() {
	for _, f := range l {
		f.file.Close()
	}
}

const logBytes = 32 << 10 // of the end of one file

func (l logFile) tail() string { return proc.ReadTail(l.file, logBytes) }

// latestLogLines are the last ones that a resource has written, without secrets.
func latestLogLines(ctx context.Context, s resources.Spec, lines int) string {
	if s.Unit != "" {
		return driver.MaskSecrets(unitLog(ctx, resources.UnitName(s.Unit), lines), s)
	}
	f, err := os.Open(driver.LogFile(s))
	if err != nil {
		return ""
	}
	defer f.Close()
	const length = 200 // of a line
	return driver.MaskSecrets(proc.ReadTail(f, int64(lines)*length), s)
}
