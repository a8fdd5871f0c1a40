package proc

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	MaxLogSize = 10 << 20 // bytes; one old file of about the same size is kept

	followEvery = 100 * time.Millisecond
)

// OpenLog opens the file to which a resource prints. It must be a file: a pipe breaks when its reader ends, and a
// program that outlives the reader is killed by SIGPIPE at its next output.
func OpenLog(name string, log *slog.Logger) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return nil, fmt.Errorf("making the state directory: %w", err)
	}
	LimitLogSize(name, log)
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, fmt.Errorf("opening the log: %w", err)
	}
	return f, nil
}

// ReadTail is the end of a file, of most bytes.
func ReadTail(f *os.File, most int64) string {
	if at, err := f.Seek(0, io.SeekEnd); err == nil {
		_, _ = f.Seek(max(0, at-most), io.SeekStart)
	}
	text, _ := io.ReadAll(io.LimitReader(f, most))
	return string(text)
}

// FollowLog copies what is added to a log from now on. stop copies the rest and ends that.
func FollowLog(name string, to io.Writer) (stop func(), err error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	at, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("reading the log: %w", err)
	}
	end := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		defer f.Close()
		for last := false; ; {
			if st, err := f.Stat(); err == nil && st.Size() < at { // rotated
				at, _ = f.Seek(0, io.SeekStart)
			}
			n, _ := io.Copy(to, f)
			if at += n; last {
				return
			}
			select {
			case <-end:
				last = true
			case <-time.After(followEvery):
			}
		}
	})
	return func() { close(end); reader.Wait() }, nil
}

// LimitLogSize rotates a log that is larger than MaxLogSize. An error is only logged: it is no reason to stop the resource.
func LimitLogSize(name string, log *slog.Logger) {
	if err := rotateLog(name, MaxLogSize); err != nil {
		log.Warn("log cannot be rotated", "err", err)
	}
}

// rotateLog copies a log that is larger than limit to NAME.1 and empties it. The program keeps its descriptor, opened
// for append, and continues at the start of the file. A line that is written between copy and truncation can be lost.
func rotateLog(name string, limit int64) error {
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
	// Of a log far over the limit only the newest part is copied, to bound the use of the disk.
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
