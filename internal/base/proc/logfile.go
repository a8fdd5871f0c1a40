package proc

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

const (
	MaxLogSize = 10 << 20 // in bytes; one rotated file of about the same size is kept

	followInterval = 100 * time.Millisecond
)

// OpenLog opens the log file of a resource for appending, and rotates it first if necessary. Resources write
// to a file instead of a pipe, because SIGPIPE would kill them after the agent has exited.
func OpenLog(name string, log *slog.Logger) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, fmt.Errorf("creating the state directory: %w", err)
	}
	LimitLogSize(name, log)
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, fmt.Errorf("opening the log: %w", err)
	}
	return f, nil
}

// ReadTail returns the last limit bytes of a file, or as much as it could read.
func ReadTail(f *os.File, limit int64) string {
	if at, err := f.Seek(0, io.SeekEnd); err == nil {
		_, _ = f.Seek(max(0, at-limit), io.SeekStart)
	}
	text, _ := io.ReadAll(io.LimitReader(f, limit))
	return string(text)
}

// LogTailLimit is how many bytes at the end of a log can explain a failure. It allows for a few Java stack traces.
const LogTailLimit = 64 << 10

// DropPartialLine removes the first line from the end of a log that was cut to limit bytes. That line may begin within a
// secret, which could then no longer be recognized.
func DropPartialLine(tail string, limit int) string {
	if len(tail) >= limit {
		_, tail, _ = strings.Cut(tail, "\n")
	}
	return tail
}

// FollowLog copies everything that is appended to a log file from now on to w. The stop function copies the
// remaining output and waits for the copying to finish.
func FollowLog(name string, w io.Writer) (stop func(), err error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	offset, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	stopped := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		defer f.Close()
		for last := false; ; {
			if st, err := f.Stat(); err == nil && st.Size() < offset { // The log was rotated.
				offset, _ = f.Seek(0, io.SeekStart)
			}
			n, _ := io.Copy(w, f)
			offset += n
			if last {
				return
			}
			select {
			case <-stopped:
				last = true
			case <-time.After(followInterval):
			}
		}
	})
	return func() { close(stopped); reader.Wait() }, nil
}

// LimitLogSize rotates a log that is larger than MaxLogSize. It only logs errors, because they are no reason
// to stop the resource.
func LimitLogSize(name string, log *slog.Logger) {
	if err := rotateLog(name, MaxLogSize); err != nil {
		log.Warn("failed to rotate the log", "err", err)
	}
}

// rotateLog copies a log that is larger than limit bytes to NAME.1 and truncates it. The program has the file
// open for appending, so it continues at the start. Output that is written between the copy and the
// truncation is lost.
func rotateLog(name string, limit int64) error {
	if st, err := os.Stat(name); err == nil && st.Size() <= limit {
		return nil // Opening the file would fail on a read-only disk.
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("rotating the log: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return fmt.Errorf("rotating the log: %w", err)
	}
	if st.Size() <= limit {
		return nil
	}
	// If the log is far over the limit, copy only its end to bound disk usage.
	if _, err := f.Seek(max(0, st.Size()-2*limit), io.SeekStart); err != nil {
		return fmt.Errorf("rotating the log: %w", err)
	}
	old, err := os.OpenFile(name+".1", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o640)
	if err != nil {
		return fmt.Errorf("rotating the log: %w", err)
	}
	_, err = io.Copy(old, io.LimitReader(f, 2*limit))
	// The log is emptied even when the copy failed on a full disk, because that frees space.
	return errors.Join(err, old.Close(), f.Truncate(0))
}
